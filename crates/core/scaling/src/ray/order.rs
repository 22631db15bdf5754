//! In which order requests are placed: the hard ones first.

use super::fit::Item;
use super::world::World;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::cmp::{Ordering, Reverse};

/// Equal requests added up and put in order.
pub(super) fn sorted(world: &World<'_>, wanted: impl IntoIterator<Item = Item>) -> Vec<Item> {
    let (mut items, mut at): (Vec<Item>, BTreeMap<_, usize>) = Default::default();
    for new in wanted.into_iter().filter(|item| item.left > 0) {
        let position = *at.entry((new.request, new.cause, new.apart)).or_insert(items.len());
        match items.get_mut(position) {
            Some(item) => item.left = item.left.saturating_add(new.left),
            None => items.push(new),
        }
    }
    items.sort_by(|a, b| hardest_first(world, a.request, b.request));
    items
}

/// Most labels asked for, then GPUs, then most resources, then the largest share of a machine.
fn hardest_first(world: &World<'_>, a: usize, b: usize) -> Ordering {
    let key = |n: usize| {
        let r = &world.requests.all[n];
        (r.terms, r.wants_gpu, r.need.len(), r.size, &r.need, Reverse(selectors(world, n)))
    };
    key(b).cmp(&key(a))
}

fn selectors<'w>(world: &'w World<'_>, request: usize) -> Vec<&'w [ostler_model::Selector]> {
    let lists = &world.requests.all[request].lists;
    lists.iter().map(|&list| &*world.requests.lists[list].selectors).collect()
}
