//! Reads YAML by declared settings, and reports each problem at its place. It knows no single setting.
//!
//! `settings` explains how to declare one.

pub(crate) mod characters;
pub(crate) mod cursor;
pub(crate) mod diagnostic;
pub(crate) mod document;
pub(crate) mod duration;
pub(crate) mod file;
pub(crate) mod karpenter_hints;
pub(crate) mod quantity;
pub(crate) mod scalar;
pub(crate) mod settings;
pub(crate) mod slips;
pub(crate) mod value;
pub(crate) mod write;
pub(crate) mod yaml;
