//! What the evictor remembers of one drain, and when that drain has run out of time.

use crate::attempt::Attempt;
use crate::facts::{DrainPod, Marks};
use crate::survey::Survey;
use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use ostler_model::{Millis, Timestamp};

#[derive(Debug, Clone, Default)]
pub(crate) struct Progress {
    /// The marks that the node should have.
    pub(crate) marks: Marks,
    /// The marks that were last sent.
    pub(crate) sent: Option<Marks>,
    pub(crate) marking: Attempt,
    pub(crate) cancelling: Attempt,
    /// By the unique id of the pod.
    pub(crate) evictions: BTreeMap<Arc<str>, Attempt>,
    /// When the timeout last began anew.
    pub(crate) renewed_at: Option<Timestamp>,
}

impl Progress {
    /// Takes over what the node shows. The roster is ahead of that until it has been written.
    pub(crate) fn observe(&mut self, shown: &Marks, pods: &[DrainPod]) {
        let roster = core::mem::take(&mut self.marks.roster);
        self.marks =
            Marks { roster, excluded_at: shown.excluded_at.or(self.marks.excluded_at), ..shown.clone() };
        self.marks.roster.add_arrivals(pods);
        self.evictions.retain(|uid, _| pods.iter().any(|pod| pod.pod.uid == *uid));
    }

    /// The timeout is for pods that do not leave, so it does not run while the drain only waits for pods to stop.
    pub(crate) fn only_waits(node: &Survey<'_>) -> bool {
        node.drain.marks.machine_ends_at().is_none()
            && node.stopping.iter().any(|pod| node.drain.marks.roster.had_at_first(pod))
            && node.leaving.iter().all(|pod| node.is_held_up(pod))
    }

    pub(crate) fn is_out_of_time(&self, timeout: Millis, now: Timestamp) -> bool {
        now >= self.marks.until && self.renewed_at.is_none_or(|at| now.since(at) >= timeout)
    }

    pub(crate) fn may_have_evicted(&self, uid: &str, now: Timestamp) -> bool {
        self.evictions.get(uid).is_some_and(|attempt| attempt.may_be_accepted(now))
    }

    /// Returns the marks to write now, if the node shows other ones.
    pub(crate) fn begin_marking(&mut self, shown: &Marks, now: Timestamp) -> Option<Marks> {
        if *shown == self.marks || self.marking.is_under_way {
            return None;
        }
        let has_news = self.marking.was_accepted() && self.sent.as_ref() != Some(&self.marks);
        if self.marking.is_resting(now) && !has_news {
            return None;
        }

        self.marking.is_under_way = true;
        self.sent = Some(self.marks.clone());
        self.sent.clone()
    }
}
