//! How often tasks that no node took have been tried again. Each retry may cost machines, so the wait grows.

use alloc::vec::Vec;
use ostler_model::{Backoff, Millis, Shape};
use serde::{Deserialize, Serialize};

const BACKOFF: Backoff = Backoff { first: Millis::secs(3600), most: Millis::secs(24 * 3600) };

/// A count for each shape. It is a list because the keys of a stored map must be text.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Retries(Vec<(Shape, u32)>);

impl Retries {
    pub(crate) const fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn retain(&mut self, is_pending: impl Fn(&Shape) -> bool) {
        self.0.retain(|(shape, _)| is_pending(shape));
    }

    pub(crate) fn wait(&self, shape: &Shape) -> Millis {
        let retries = self.0.iter().find(|(known, _)| known == shape).map_or(0, |(_, count)| *count);
        BACKOFF.after(retries.saturating_add(1))
    }

    pub(crate) fn count(&mut self, shape: Shape) {
        match self.0.iter_mut().find(|(known, _)| *known == shape) {
            Some((_, count)) => *count = count.saturating_add(1),
            None => self.0.push((shape, 1)),
        }
    }
}
