//! Ostler with Karpenter's real provider for AWS, in front of moto.

mod account;
mod eks;
mod instance_types;
mod switch;
mod system_nodes;
