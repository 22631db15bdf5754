//! What the migrations from all autoscalers share.

pub mod convert;
pub mod handover;
pub mod survey;
