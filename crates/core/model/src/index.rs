//! Positions in lists. Each list has a type of its own, so that one position cannot be passed for another.

use alloc::vec::Vec;
use core::ops::{Index, IndexMut};
use serde::{Deserialize, Serialize};

macro_rules! indices {
    ($($(#[$doc:meta])* $name:ident($number:ty);)*) => {$(
        $(#[$doc])*
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
        pub struct $name(pub $number);

        impl $name {
            /// The position as a number, for lookups that may fail.
            #[inline]
            pub const fn index(self) -> usize {
                self.0 as usize
            }

            /// Every position in a list of this length.
            #[inline]
            pub fn all(length: usize) -> impl DoubleEndedIterator<Item = Self> + Clone {
                (0..length).map(Self::from)
            }

            /// The items of a list, each with its position.
            #[inline]
            pub fn enumerate<I: IntoIterator>(items: I) -> Indexed<Self, I::IntoIter> {
                Indexed { items: items.into_iter().enumerate(), index: core::marker::PhantomData }
            }

            /// The position of the first item that matches.
            pub fn find<T>(items: &[T], matches: impl FnMut(&T) -> bool) -> Option<Self> {
                items.iter().position(matches).map(Self::from)
            }
        }

        impl From<usize> for $name {
            #[inline]
            fn from(position: usize) -> Self {
                Self(position as $number)
            }
        }

        impl From<$name> for usize {
            #[inline]
            fn from(index: $name) -> Self {
                index.index()
            }
        }

        indices!(@into $name, [T]);
        indices!(@into $name, Vec<T>);
    )*};
    (@into $name:ident, $list:ty) => {
        impl<T> Index<$name> for $list {
            type Output = T;

            #[inline]
            fn index(&self, index: $name) -> &T {
                &self[index.index()]
            }
        }

        impl<T> IndexMut<$name> for $list {
            #[inline]
            fn index_mut(&mut self, index: $name) -> &mut T {
                &mut self[index.index()]
            }
        }
    };
}

indices! {
    /// The position of an offering in a snapshot or in the input of a decision. Former offerings follow the configured ones.
    OfferingIx(usize);
    /// The position of a pool in [`Pools`](crate::Pools).
    PoolIx(usize);
    /// The position of a disruption among those in progress.
    ChangeIx(usize);
    /// The position of a pod spec in [`Cluster::specs`](crate::kube::Cluster::specs). Each pod has one, so it is kept
    /// small. Recordings store it as a number, beside the list that it refers to.
    #[derive(Serialize, Deserialize)]
    #[serde(transparent)]
    SpecIx(u32);
}

/// Like [`Enumerate`](core::iter::Enumerate), with a typed position.
#[derive(Debug, Clone)]
pub struct Indexed<Ix, I> {
    items: core::iter::Enumerate<I>,
    index: core::marker::PhantomData<Ix>,
}

impl<Ix: From<usize>, I: Iterator> Iterator for Indexed<Ix, I> {
    type Item = (Ix, I::Item);

    #[inline]
    fn next(&mut self) -> Option<Self::Item> {
        self.items.next().map(|(position, item)| (position.into(), item))
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        self.items.size_hint()
    }
}
