//! The simulator's `harmless` invariant check: during a simulated operator mistake, such as a kubeconfig for the wrong
//! cluster, Ostler changes nothing that belongs to another cluster, and drains no node that it cannot terminate. The
//! `mistakes` module detects the harm, and this check reports it.

use super::Check;
use crate::environment::Environment;

#[derive(Debug)]
pub(super) struct MistakeHarmCheck;

impl Check for MistakeHarmCheck {
    fn name(&self) -> &'static str {
        "harmless"
    }

    fn after_event(&mut self, env: &Environment) -> Result<(), String> {
        match &env.mistakes.harm {
            Some(description) => Err(description.clone()),
            None => Ok(()),
        }
    }
}
