//! Resource names become small numbers, so that fitting compares arrays and no text.

use super::problem::Problem;
use super::request::bit;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use ostler_model::demand::{ACCELERATORS, is_custom};
use ostler_model::{Resources, Shape, Want};

/// Every machine has one of whatever carries this prefix (Ray: `IMPLICIT_RESOURCE_PREFIX`).
const IMPLICIT: &str = "node:__internal_implicit_resource_";

/// The amount of an implicit resource: one unit, in ten-thousandths.
const ONE: i128 = 10_000;

/// The names that some offering declares or some request asks for. All others (a node's own `node:10.0.0.1`, what a
/// placed group holds) can change no decision and are left out.
pub(super) struct Names<'a> {
    index: BTreeMap<&'a str, usize>,
    implicit: Vec<usize>,
    /// The number of `GPU`.
    pub(super) gpu: Option<usize>,
    /// Resources that the user made up, as bits.
    pub(super) custom: u128,
    accelerators: u128,
}

impl<'a> Names<'a> {
    pub(super) fn of(problem: &'a Problem) -> Self {
        let mut names: BTreeSet<&str> = BTreeSet::new();
        let mut add = |resources: &'a Resources| {
            names.extend(resources.0.iter().filter(|(_, a)| a.as_ten_thousandths() > 0).map(|(n, _)| &**n));
        };
        problem.offerings.iter().for_each(|option| add(&option.offering.resources));
        shapes(problem).for_each(|shape| add(&shape.resources));
        let index: BTreeMap<&str, usize> = names.into_iter().enumerate().map(|(n, name)| (name, n)).collect();
        let implicit = index.iter().filter(|(n, _)| n.starts_with(IMPLICIT)).map(|(_, &i)| i).collect();
        let bits = |of: &dyn Fn(&str) -> bool| {
            index.iter().filter(|(name, _)| of(name)).fold(0, |mask, (_, &number)| mask | bit(number))
        };
        let (custom, accelerators) = (bits(&is_custom), bits(&|name| ACCELERATORS.contains(&name)));
        let gpu = index.get("GPU").copied();
        Self { index, implicit, gpu, custom, accelerators }
    }
    pub(super) fn len(&self) -> usize {
        self.index.len()
    }
    /// As bits.
    pub(super) const fn accelerators(&self) -> u128 {
        self.accelerators
    }
    /// In the order of their numbers.
    pub(super) fn all(&self) -> impl Iterator<Item = &'a str> {
        self.index.keys().copied()
    }
    pub(super) fn get(&self, name: &str) -> Option<usize> {
        self.index.get(name).copied()
    }
    /// Amounts by number, nothing below zero; implicit resources that are not named are one.
    pub(super) fn amounts(&self, resources: &Resources) -> Vec<i128> {
        let mut out = alloc::vec![0; self.len()];
        for &i in &self.implicit {
            out[i] = ONE;
        }
        for (name, amount) in resources.iter() {
            if let Some(i) = self.get(name) {
                out[i] = amount.as_ten_thousandths().max(0);
            }
        }
        out
    }
}

/// Every shape that the problem asks for.
pub(super) fn shapes(problem: &Problem) -> impl Iterator<Item = &Shape> {
    let headroom = problem.headroom.iter().map(|headroom| &headroom.places);
    problem.wants().flat_map(Want::versions).flatten().chain(headroom).map(|bundle| &bundle.shape)
}
