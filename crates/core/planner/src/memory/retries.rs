//! The backoff for Ray tasks that did not start on nodes on which they fit. Each retry may launch machines in vain, so
//! the wait doubles from an hour up to a day.

use alloc::vec::Vec;
use ostler_model::{Backoff, Millis, Shape};
use serde::{Deserialize, Serialize};

const BACKOFF: Backoff = Backoff { initial: Millis::secs(3600), max: Millis::secs(24 * 3600) };

/// The number of retries for each shape of task. This is a list and not a map, because JSON keys must be strings.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Retries(Vec<(Shape, u32)>);

impl Retries {
    pub(crate) const fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Forgets the retries of the shapes that are no longer pending.
    pub(crate) fn retain(&mut self, is_pending: impl Fn(&Shape) -> bool) {
        self.0.retain(|(shape, _)| is_pending(shape));
    }

    /// How long tasks of the shape must wait for their next retry.
    pub(crate) fn backoff(&self, shape: &Shape) -> Millis {
        let retries = self.0.iter().find(|(known, _)| known == shape).map_or(0, |(_, count)| *count);
        BACKOFF.delay_after(retries.saturating_add(1))
    }

    pub(crate) fn record_retry(&mut self, shape: Shape) {
        match self.0.iter_mut().find(|(known, _)| *known == shape) {
            Some((_, count)) => *count = count.saturating_add(1),
            None => self.0.push((shape, 1)),
        }
    }
}
