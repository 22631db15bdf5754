//! Real clusters, stand-ins and clients for tests.

#[cfg(feature = "gcs")]
pub mod gcs;
#[cfg(feature = "kube")]
pub mod kube;
#[cfg(feature = "polars")]
pub mod polars;
pub mod ports;
#[cfg(feature = "ray")]
pub mod ray;
