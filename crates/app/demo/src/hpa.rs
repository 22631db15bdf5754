//! A simplified HorizontalPodAutoscaler for the demo: computes an app's replica count from its load. Like the real one,
//! it does not consider nodes.

use std::collections::VecDeque;

/// The requests per second at which one pod is 100 % utilized.
const POD_CAPACITY: u32 = 100;
/// The utilization to aim for, in percent.
const TARGET_UTILIZATION: u32 = 70;
/// A utilization within this many percentage points of the target leaves the replica count unchanged.
const TOLERANCE: u32 = 7;
/// The highest utilization that an overloaded pod reports, in percent.
const UTILIZATION_MAX: u32 = 200;
/// The stabilization window: the app is scaled down only after this many steps in a row have recommended it.
const STABILIZATION_STEPS: usize = 4;
/// The equivalent of `maxReplicas`.
const REPLICAS_MAX: usize = 36;

/// Scales one app. Keeps its recent recommendations for the stabilization window.
#[derive(Debug, Default)]
pub(crate) struct HorizontalPodAutoscaler {
    /// The replica counts that the last [`STABILIZATION_STEPS`] steps recommended, oldest first.
    recommendations: VecDeque<usize>,
}

impl HorizontalPodAutoscaler {
    /// Returns the replica count for the next step. `load` is in requests per second, and is shared by the `running`
    /// pods. `desired` is the current replica count, which includes pending pods.
    pub(crate) fn next(&mut self, load: u32, running: usize, desired: usize) -> usize {
        let pods = u32::try_from(running).unwrap_or(u32::MAX).max(1);
        let utilization = (load * 100 / (pods * POD_CAPACITY)).min(UTILIZATION_MAX);
        let recommendation = if utilization.abs_diff(TARGET_UTILIZATION) <= TOLERANCE {
            desired
        } else {
            (pods * utilization).div_ceil(TARGET_UTILIZATION) as usize
        };

        // Taking the highest recent recommendation scales up at once, and scales down with a delay.
        self.recommendations.push_back(recommendation.clamp(1, REPLICAS_MAX));
        if self.recommendations.len() > STABILIZATION_STEPS {
            self.recommendations.pop_front();
        }
        self.recommendations.iter().copied().max().unwrap_or(1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pods_follow_the_load() {
        let mut autoscaler = HorizontalPodAutoscaler::default();
        let mut pods = 1;
        let mut after = |load, steps| {
            for _ in 0..steps {
                pods = autoscaler.next(load, pods, pods);
            }
            pods
        };
        assert_eq!((after(700, 1), after(700, 5)), (3, 9), "an overloaded pod says little about the load");
        assert_eq!((after(70, 3), after(70, 3)), (9, 1), "fewer only after some patience");
    }
}
