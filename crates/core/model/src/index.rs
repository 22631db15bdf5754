//! Positions in lists. Each list has a type of its own, so that one position cannot be passed for another.

use alloc::vec::Vec;
use core::ops::{Index, IndexMut};

macro_rules! indices {
    ($($(#[$doc:meta])* $name:ident;)*) => {$(
        $(#[$doc])*
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
        pub struct $name(pub usize);

        impl $name {
            /// Every position in a list of this length.
            #[inline]
            pub fn all(length: usize) -> impl DoubleEndedIterator<Item = Self> + Clone {
                (0..length).map(Self)
            }

            /// The items of a list, each with its position.
            #[inline]
            pub fn enumerate<I: IntoIterator>(items: I) -> Indexed<Self, I::IntoIter> {
                Indexed { items: items.into_iter().enumerate(), index: core::marker::PhantomData }
            }

            /// The position of the first item that matches.
            pub fn find<T>(items: &[T], matches: impl FnMut(&T) -> bool) -> Option<Self> {
                items.iter().position(matches).map(Self)
            }
        }

        impl From<usize> for $name {
            #[inline]
            fn from(position: usize) -> Self {
                Self(position)
            }
        }

        impl From<$name> for usize {
            #[inline]
            fn from(index: $name) -> Self {
                index.0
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
                &self[index.0]
            }
        }

        impl<T> IndexMut<$name> for $list {
            #[inline]
            fn index_mut(&mut self, index: $name) -> &mut T {
                &mut self[index.0]
            }
        }
    };
}

indices! {
    /// The position of an offering in a snapshot or a packing problem. Former offerings follow the configured ones.
    OfferingIx;
    /// The position of a pool in [`Pools`](crate::Pools).
    PoolIx;
    /// The position of a disruption among those in progress.
    ChangeIx;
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
