//! A set of positions in a list.

use alloc::vec::Vec;
use core::marker::PhantomData;
use ostler_model::OfferingIx;

/// A set with one bit for each position. Most such sets are sets of offerings.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Default)]
pub(crate) struct Bits<Ix = OfferingIx>(Vec<u64>, PhantomData<Ix>);

impl<Ix: From<usize> + Into<usize>> Bits<Ix> {
    pub(crate) fn set(&mut self, index: Ix) {
        let n: usize = index.into();
        if self.0.len() <= n / 64 {
            self.0.resize(n / 64 + 1, 0);
        }
        self.0[n / 64] |= 1 << (n % 64);
    }

    pub(crate) fn has(&self, index: Ix) -> bool {
        let n: usize = index.into();
        self.0.get(n / 64).is_some_and(|word| word >> (n % 64) & 1 == 1)
    }

    pub(crate) fn intersect(&mut self, other: &Self) {
        self.0.truncate(other.0.len());
        self.0.iter_mut().zip(&other.0).for_each(|(own, other)| *own &= other);
        // Equal sets must compare as equal.
        while self.0.pop_if(|word| *word == 0).is_some() {}
    }

    pub(crate) fn len(&self) -> u32 {
        self.0.iter().map(|word| word.count_ones()).sum()
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = Ix> + '_ {
        self.0.iter().enumerate().flat_map(|(at, &word)| {
            let without_lowest = |rest: &u64| Some(rest & rest.wrapping_sub(1));
            let rests = core::iter::successors(Some(word), without_lowest).take_while(|&rest| rest != 0);
            rests.map(move |rest| Ix::from(at * 64 + rest.trailing_zeros() as usize))
        })
    }
}

impl<Ix: From<usize> + Into<usize>> FromIterator<Ix> for Bits<Ix> {
    fn from_iter<I: IntoIterator<Item = Ix>>(iter: I) -> Self {
        let mut bits = Self(Vec::new(), PhantomData);
        iter.into_iter().for_each(|index| bits.set(index));
        bits
    }
}
