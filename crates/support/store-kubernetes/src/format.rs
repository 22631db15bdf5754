//! Encodes and decodes the ConfigMaps of the Kubernetes store, the backend that keeps Ostler's state in ConfigMaps.
//! This file does no IO.
//!
//! Each ConfigMap has its format number in `data`, and a body of gzipped JSON in `binaryData`.
//!
//! The state consists of a *snapshot*, which is split over several ConfigMaps, and of the commits since then, which are
//! in the [`Head`].

use flate2::Compression;
use flate2::read::MultiGzDecoder;
use flate2::write::GzEncoder;
use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::ConfigMap;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use ostler_model::{Millis, Timestamp};
use ostler_store::Term;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use std::collections::BTreeMap;
use std::io::{Read, Write};

/// The format that this version writes and reads.
pub(crate) const FORMAT: u32 = 1;
/// The maximum size of a ConfigMap's body. Kubernetes limits a ConfigMap to 1 MiB.
pub(crate) const BODY_BYTES_MAX: usize = 900 * 1024;
/// The maximum size of decompressed JSON. For comparison, 40,000 records take about 40 MB.
const UNPACKED_BYTES_MAX: u64 = 1 << 30;

/// The key of the body in a ConfigMap's `binaryData`.
const BODY_KEY: &str = "body";

/// The contents of the ConfigMap `NAME-records`: the leader, a reference to the newest snapshot, and later commits.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub(crate) struct Head {
    #[serde(default)]
    pub(crate) leader: Leader,
    /// The number of snapshots written so far.
    #[serde(default)]
    pub(crate) snapshots: u64,
    /// The SHA-256 digests of the parts that the newest snapshot is split into.
    #[serde(default)]
    pub(crate) parts: Vec<String>,
    /// The commits since the newest snapshot, encoded by [`pack_all`]. They are stored as the ConfigMap's body.
    #[serde(skip)]
    pub(crate) commits: Vec<u8>,
}

/// The store's leader and its lease.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub(crate) struct Leader {
    /// The fencing token. Each new leader increments it, and a commit with an older one is rejected.
    pub(crate) term: Term,
    /// The leader's name. `None` before the first leader, and after the leader has given up the lease.
    pub(crate) holder: Option<String>,
    /// When the lease expires, by the leader's clock.
    pub(crate) until: Timestamp,
    /// The duration of the lease after each renewal.
    pub(crate) ttl: Millis,
}

impl Leader {
    /// Whether `term` is the current term, and its leader has not given up the lease.
    pub(crate) fn holds_term(&self, term: Term) -> bool {
        self.holder.is_some() && self.term == term
    }
}

/// Why a ConfigMap cannot be decoded.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum DecodeError {
    /// The ConfigMap has a newer format, and was written by the given version of Ostler.
    Newer { version: String },
    /// The ConfigMap is corrupt, or was not written by Ostler.
    Damaged(String),
}

impl Head {
    pub(crate) fn to_config_map(&self, name: &str, resource_version: Option<String>) -> ConfigMap {
        let head = serde_json::to_string(self).unwrap_or_default(); // Cannot fail: all keys are strings.
        let mut object = new_config_map(name, resource_version, self.commits.clone());
        object.data.get_or_insert_default().insert("head".to_owned(), head);
        object
    }

    pub(crate) fn from_config_map(object: ConfigMap) -> Result<Self, DecodeError> {
        let text = object.data.as_ref().and_then(|data| data.get("head")).cloned().unwrap_or_default();
        let commits = read_body(object)?;
        let head: Self = serde_json::from_str(&text).map_err(|error| damaged(&error))?;
        Ok(Self { commits, ..head })
    }
}

/// Builds a ConfigMap with `body`, to replace the one with this `resource_version`, if any.
///
/// The ConfigMap records the version of Ostler, so that an older release can name it in its error message.
pub(crate) fn new_config_map(name: &str, resource_version: Option<String>, body: Vec<u8>) -> ConfigMap {
    let managed_by = ("app.kubernetes.io/managed-by".to_owned(), "ostler".to_owned());
    let metadata = ObjectMeta {
        name: Some(name.to_owned()),
        resource_version,
        labels: Some(BTreeMap::from([managed_by])),
        ..ObjectMeta::default()
    };
    let written_by = [("format", FORMAT.to_string()), ("ostler", env!("CARGO_PKG_VERSION").to_owned())];
    ConfigMap {
        metadata,
        data: Some(written_by.map(|(key, value)| (key.to_owned(), value)).into()),
        binary_data: Some(BTreeMap::from([(BODY_KEY.to_owned(), ByteString(body))])),
        ..ConfigMap::default()
    }
}

/// Checks the format of a ConfigMap, and returns its body.
pub(crate) fn read_body(object: ConfigMap) -> Result<Vec<u8>, DecodeError> {
    let data = object.data.unwrap_or_default();
    let format = data.get("format").and_then(|format| format.parse().ok());
    match format {
        Some(FORMAT) => {}
        Some(format) if format > FORMAT => {
            return Err(DecodeError::Newer { version: data.get("ostler").cloned().unwrap_or_default() });
        }
        _ => return Err(DecodeError::Damaged("this ConfigMap was not written by Ostler".to_owned())),
    }
    let body = object.binary_data.and_then(|mut data| data.remove(BODY_KEY));
    Ok(body.map(|body| body.0).unwrap_or_default())
}

/// The SHA-256 digest of `bytes`, in hexadecimal.
pub(crate) fn digest(bytes: &[u8]) -> String {
    Sha256::digest(bytes).iter().map(|byte| format!("{byte:02x}")).collect()
}

/// Encodes a value as one line of gzipped JSON. The results of several calls can be concatenated.
pub(crate) fn pack<T: Serialize>(value: &T) -> Vec<u8> {
    pack_all(std::slice::from_ref(value))
}

/// Encodes values as gzipped JSON, with one line for each.
pub(crate) fn pack_all<T: Serialize>(values: &[T]) -> Vec<u8> {
    // No write can fail: all keys are strings, and the output is a `Vec`.
    let mut text = Vec::new();
    for value in values {
        let _ = serde_json::to_writer(&mut text, value);
        text.push(b'\n');
    }

    // The encoder is slow with the many small writes of a serializer, so it gets the text at once.
    let mut packed = GzEncoder::new(Vec::new(), Compression::default());
    let _ = packed.write_all(&text);
    packed.finish().unwrap_or_default()
}

/// Decodes the concatenated results of [`pack`].
pub(crate) fn unpack<T: DeserializeOwned>(packed: &[u8]) -> Result<Vec<T>, DecodeError> {
    if packed.is_empty() {
        return Ok(Vec::new()); // The gzip decoder rejects empty input.
    }
    let mut text = Vec::new();
    let read = MultiGzDecoder::new(packed).take(UNPACKED_BYTES_MAX).read_to_end(&mut text);
    read.map_err(|error| damaged(&error))?;
    let values = serde_json::Deserializer::from_slice(&text).into_iter();
    values.collect::<Result<_, _>>().map_err(|error| damaged(&error))
}

fn damaged(error: &dyn std::fmt::Display) -> DecodeError {
    DecodeError::Damaged(error.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn head() -> Head {
        let leader = Leader { term: Term(3), holder: Some("a".into()), until: Timestamp(7), ttl: Millis(5) };
        Head { leader, snapshots: 2, parts: vec!["x".into()], commits: [pack(&1), pack(&2)].concat() }
    }

    #[test]
    fn a_head_is_read_as_it_was_written() {
        let read = Head::from_config_map(head().to_config_map("records", None)).expect("it is ours");
        assert_eq!(read, head());
        assert_eq!(unpack::<u32>(&read.commits).expect("both"), [1, 2]);
        assert_eq!(unpack::<u32>(&[]).expect("none"), [0; 0]);
    }

    #[test]
    fn a_newer_ostler_is_named_and_other_objects_are_refused() {
        let mut newer = head().to_config_map("records", None);
        let data = newer.data.get_or_insert_default();
        data.insert("format".into(), "2".into());
        data.insert("ostler".into(), "9.1.0".into());
        assert_eq!(Head::from_config_map(newer), Err(DecodeError::Newer { version: "9.1.0".into() }));
        std::assert_matches!(Head::from_config_map(ConfigMap::default()), Err(DecodeError::Damaged(_)));
        let mut cut = head();
        cut.commits.pop();
        std::assert_matches!(unpack::<u32>(&cut.commits), Err(DecodeError::Damaged(_)));
    }
}
