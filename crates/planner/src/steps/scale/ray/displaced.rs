//! Work on machines that will be taken away. Ray asks for room for it only once the machine is gone, which is too late.

use crate::draft::Draft;
use alloc::vec::Vec;
use ostler_lifecycle::Instance;
use ostler_model::{NodeStatus, Resources, Shape, Task};

/// One request for each machine: as much as is in use on it.
pub(super) fn displaced(draft: &Draft<'_>) -> Vec<Task> {
    let request = |instance: &Instance| {
        draft.notices.get(instance)?;
        let node = draft.node_of(instance).filter(|node| node.status != NodeStatus::Dead)?;
        let offering = draft.offering(instance.offering())?;
        // Placement groups and Ray itself add resources that no new node has.
        let used = offering.resources.iter().map(|(name, most)| {
            let used = node.total.get(name).saturating_sub(node.available.get(name));
            (name.clone(), used.min(most))
        });
        let resources: Resources = used.filter(|(_, used)| !used.is_zero()).collect();
        let shape = Shape { resources, selectors: Vec::new() };
        (!shape.resources.0.is_empty()).then_some(Task { shape, count: 1 })
    };
    draft.instances.values().filter_map(request).collect()
}
