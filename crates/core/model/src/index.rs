//! Typed indices into lists. Each list has its own index type, so that the compiler rejects an index of another list.

use alloc::vec::Vec;
use core::ops::{Index, IndexMut};
use serde::{Deserialize, Serialize};

/// Defines index newtypes that can index slices and `Vec`s directly.
macro_rules! indices {
    ($($(#[$doc:meta])* $name:ident($number:ty);)*) => {$(
        $(#[$doc])*
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
        pub struct $name(pub $number);

        impl $name {
            /// The index as a `usize`, for fallible lookups such as `slice::get`.
            #[inline]
            pub const fn index(self) -> usize {
                self.0 as usize
            }

            /// Iterates over every index of a list of this length.
            #[inline]
            pub fn all(length: usize) -> impl DoubleEndedIterator<Item = Self> + Clone {
                (0..length).map(Self::from)
            }

            /// Like [`Iterator::enumerate`], with typed indices.
            #[inline]
            pub fn enumerate<I: IntoIterator>(items: I) -> Indexed<Self, I::IntoIter> {
                Indexed { items: items.into_iter().enumerate(), index: core::marker::PhantomData }
            }

            /// The index of the first item that matches.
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
    /// The index of an offering (a kind of machine of a pool) in the input of the planner or of a scaling policy.
    /// Offerings that were removed from the configuration come after the configured ones.
    OfferingIx(usize);
    /// The index of a pool in [`Pools`](crate::Pools).
    PoolIx(usize);
    /// The index of a change, such as the replacement of Kubernetes nodes by cheaper ones, among those in progress.
    ChangeIx(usize);
    /// The index of a pod spec in [`Cluster::specs`](crate::kube::Cluster::specs). It is only 32 bits wide, because
    /// every pod has one. Recordings of the planner's input store it as a number, together with the list of specs.
    #[derive(Serialize, Deserialize)]
    #[serde(transparent)]
    SpecIx(u32);
}

/// Like [`Enumerate`](core::iter::Enumerate), with a typed index.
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
