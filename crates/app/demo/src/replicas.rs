//! How many pods an app has under a load, as a HorizontalPodAutoscaler sees it. It knows nothing of nodes.

use std::collections::VecDeque;

/// Requests per second that use one pod fully.
const EACH: u32 = 100;
/// The use of a pod to aim for, in percent.
const TARGET: u32 = 70;
/// Uses this near to the target change nothing.
const TOLERANCE: u32 = 7;
/// An overloaded pod does not look busier than this.
const BUSIEST: u32 = 200;
/// Fewer pods only if so many steps in a row want fewer.
const PATIENCE: usize = 4;
const MAX: usize = 36;

/// Decides on the number of pods.
#[derive(Debug, Default)]
pub(crate) struct Replicas(VecDeque<usize>);

impl Replicas {
    /// How many pods there should be while `running` of the `wanted` ones share this load.
    pub(crate) fn next(&mut self, load: u32, running: usize, wanted: usize) -> usize {
        let pods = u32::try_from(running).unwrap_or(u32::MAX).max(1);
        let used = (load * 100 / (pods * EACH)).min(BUSIEST);
        let fits = used.abs_diff(TARGET) <= TOLERANCE;
        let now = if fits { wanted } else { (pods * used).div_ceil(TARGET) as usize };
        self.0.push_back(now.clamp(1, MAX));
        if self.0.len() > PATIENCE {
            self.0.pop_front();
        }
        self.0.iter().copied().max().unwrap_or(1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pods_follow_the_load() {
        let (mut replicas, mut pods) = (Replicas::default(), 1);
        let mut after = |load, steps| {
            (0..steps).for_each(|_| pods = replicas.next(load, pods, pods));
            pods
        };
        assert_eq!((after(700, 1), after(700, 5)), (3, 9), "an overloaded pod says little about the load");
        assert_eq!((after(70, 3), after(70, 3)), (9, 1), "fewer only after some patience");
    }
}
