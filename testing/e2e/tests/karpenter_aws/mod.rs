//! Ostler with Karpenter's real provider for AWS, in front of moto.

mod account;
mod eks;
mod switch;
mod system_nodes;
mod types;
