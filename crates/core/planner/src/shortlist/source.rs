//! Lets the shortlist read the offerings of a pool without anyone having to store them all.
//!
//! A pool with `requirements` can have thousands of offerings (kinds of machine), and a cluster can have 200 such
//! pools. The engine therefore gets one offering of each pool, its *representative*, and an [`OfferingSource`] that
//! builds the others when the shortlist of that pool has to be computed.

use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::any::Any;
use core::fmt::Debug;
use ostler_model::{Offering, PoolName};

/// The source of each pool that is represented by a single offering.
pub type OfferingSources = BTreeMap<PoolName, Arc<dyn OfferingSource>>;

/// Builds the offerings of one pool with `requirements`.
pub trait OfferingSource: Any + Debug + Send + Sync {
    /// All offerings of the pool, in the order of the configuration. Each call returns the same.
    fn offerings(&self) -> Vec<Offering>;

    /// Whether `other` builds the same offerings, so that a shortlist of them stays valid. `false` is always safe.
    fn has_same_offerings(&self, other: &dyn OfferingSource) -> bool;
}

impl Eq for dyn OfferingSource {}
impl PartialEq for dyn OfferingSource {
    fn eq(&self, other: &Self) -> bool {
        self.has_same_offerings(other)
    }
}

impl OfferingSource for Vec<Offering> {
    fn offerings(&self) -> Vec<Offering> {
        self.clone()
    }

    fn has_same_offerings(&self, other: &dyn OfferingSource) -> bool {
        (other as &dyn Any).downcast_ref() == Some(self)
    }
}
