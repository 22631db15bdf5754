//! A compact set of indices, mostly used for sets of offerings (the kinds of machine that can be launched).

use alloc::vec::Vec;
use core::marker::PhantomData;
use ostler_model::OfferingIx;

/// A growable bit set with one bit for each index. The last word is never zero, so equal sets compare as equal.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Default)]
pub(crate) struct BitSet<Ix = OfferingIx>(Vec<u64>, PhantomData<Ix>);

impl<Ix: From<usize> + Into<usize>> BitSet<Ix> {
    pub(crate) fn insert(&mut self, index: Ix) {
        let position: usize = index.into();
        if self.0.len() <= position / 64 {
            self.0.resize(position / 64 + 1, 0);
        }
        self.0[position / 64] |= 1 << (position % 64);
    }

    pub(crate) fn contains(&self, index: Ix) -> bool {
        let position: usize = index.into();
        self.0.get(position / 64).is_some_and(|word| word >> (position % 64) & 1 == 1)
    }

    /// Removes all indices that are not in `other`.
    pub(crate) fn intersect(&mut self, other: &Self) {
        self.0.truncate(other.0.len());
        for (word, other_word) in self.0.iter_mut().zip(&other.0) {
            *word &= other_word;
        }
        while self.0.last() == Some(&0) {
            self.0.pop();
        }
    }

    pub(crate) fn len(&self) -> u32 {
        self.0.iter().map(|word| word.count_ones()).sum()
    }

    /// The indices in ascending order.
    pub(crate) fn iter(&self) -> impl Iterator<Item = Ix> + '_ {
        self.0
            .iter()
            .enumerate()
            .flat_map(|(word_index, &word)| set_bits(word).map(move |bit| Ix::from(word_index * 64 + bit)))
    }
}

impl<Ix: From<usize> + Into<usize>> FromIterator<Ix> for BitSet<Ix> {
    fn from_iter<I: IntoIterator<Item = Ix>>(iter: I) -> Self {
        let mut bits = Self(Vec::new(), PhantomData);
        for index in iter {
            bits.insert(index);
        }
        bits
    }
}

/// The positions of the bits that are set in a word, the lowest first.
fn set_bits(word: u64) -> impl Iterator<Item = usize> {
    // `rest & (rest - 1)` clears the lowest set bit.
    core::iter::successors(Some(word), |rest| Some(rest & rest.wrapping_sub(1)))
        .take_while(|&rest| rest != 0)
        .map(|rest| rest.trailing_zeros() as usize)
}
