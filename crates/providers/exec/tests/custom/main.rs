//! The templates keep the provider contract, and a command or webhook that misbehaves does no harm.

mod command;
mod launches;
mod place;
mod webhook;
