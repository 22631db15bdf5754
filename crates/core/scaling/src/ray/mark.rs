//! What is known of a machine from the requests that are placed on it.

use super::fit::{Ask, Takes};
use super::ledger::Slot;
use super::world::{Spec, World};

/// What is known of a machine from the requests that were placed on it.
#[derive(Clone, Copy)]
pub(super) struct Mark {
    /// Resources that something here asks for.
    pub(super) touched: u128,
    /// Something here wants a GPU.
    pub(super) gpu: bool,
    /// All of it could go to machines that have nothing special.
    pub(super) elsewhere: bool,
    /// The preference of the first request with selectors that was placed here.
    pub(super) label: i32,
}

impl Mark {
    /// Nothing was placed here.
    pub(super) const NONE: Self = Self { touched: 0, gpu: false, elsewhere: true, label: 0 };

    pub(super) fn with(world: &World<'_>, slot: &Slot, spec: &Spec, ask: &Ask, takes: &Takes) -> Self {
        let mut mark = slot.mark;
        for &(item, _) in takes {
            let number = ask.items[item].request;
            let request = &world.requests.all[number];
            mark.touched |= request.mask;
            mark.gpu |= request.wants_gpu;
            mark.elsewhere &= world.elsewhere[number];
            if mark.label == 0 {
                mark.label = preference(world, number, spec.class);
            }
        }
        mark
    }
}

/// How well a machine suits the selectors of a request: all of them for the first, one for the last. A selector
/// that says nothing is no preference, unless it stands behind one that does (Ray counts it always).
fn preference(world: &World<'_>, request: usize, class: usize) -> i32 {
    let lists = world.requests.all[request].lists.iter().map(|&list| &world.requests.lists[list]);
    let length = lists.filter(|list| list.named).map(|list| list.selectors.len()).max().unwrap_or(0);
    match world.rank(request, class) {
        Some(rank) if length > 0 => {
            i32::try_from(length).unwrap_or(i32::MAX) - i32::try_from(rank).unwrap_or(0)
        }
        _ => 0,
    }
}
