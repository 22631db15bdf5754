//! Checks of this repository: its structure, its manifests and its chart.

mod deploy;
mod walls;
