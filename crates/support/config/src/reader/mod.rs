//! A YAML reader that is driven by declared settings. It reports every problem with its location in the file.
//!
//! [`yaml`] parses a text into a tree, a [`cursor::Cursor`] walks the tree, and the [`value::Value`] trait converts
//! each node to its Rust type. [`settings`] explains how to declare a setting; the declarations are in the other
//! modules of this crate.

pub(crate) mod cursor;
pub(crate) mod diagnostic;
pub(crate) mod document;
pub(crate) mod duration;
pub(crate) mod file;
pub(crate) mod hints;
pub(crate) mod karpenter_hints;
pub(crate) mod lookalikes;
pub(crate) mod quantity;
pub(crate) mod scalar;
pub(crate) mod settings;
pub(crate) mod value;
pub(crate) mod write;
pub(crate) mod yaml;
