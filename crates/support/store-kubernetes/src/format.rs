//! What the ConfigMaps hold: pure.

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

/// What this version writes.
pub(crate) const FORMAT: u32 = 1;
/// Kubernetes allows 1 MiB.
pub(crate) const OBJECT_MAX: usize = 900 * 1024;
/// Bytes of unpacked JSON: 40,000 records have about 40 MB.
const UNPACKED_MAX: u64 = 1 << 30;

const BODY: &str = "body";

/// The object that decides.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub(crate) struct Head {
    #[serde(default)]
    pub(crate) leader: Leader,
    /// Number of snapshots so far.
    #[serde(default)]
    pub(crate) snapshots: u64,
    /// Digests of the parts of the newest snapshot.
    #[serde(default)]
    pub(crate) parts: Vec<String>,
    /// Commits since then, packed.
    #[serde(skip)]
    pub(crate) commits: Vec<u8>,
}

#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub(crate) struct Leader {
    pub(crate) term: Term,
    pub(crate) holder: Option<String>,
    pub(crate) until: Timestamp,
    pub(crate) ttl: Millis,
}

impl Leader {
    pub(crate) fn is(&self, term: Term) -> bool {
        self.holder.is_some() && self.term == term
    }
}

/// Why an object cannot be read.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Unreadable {
    /// This newer version of Ostler has written it.
    Newer {
        version: String,
    },
    Damaged(String),
}

impl Head {
    pub(crate) fn to_object(&self, name: &str, version: Option<String>) -> ConfigMap {
        let head = serde_json::to_string(self).unwrap_or_default(); // it has text keys only
        let mut object = object(name, version, self.commits.clone());
        object.data.get_or_insert_default().insert("head".to_owned(), head);
        object
    }

    pub(crate) fn of(object: ConfigMap) -> Result<Self, Unreadable> {
        let text = object.data.as_ref().and_then(|data| data.get("head")).cloned().unwrap_or_default();
        let commits = body(object)?;
        let head: Self = serde_json::from_str(&text).map_err(|error| damaged(&error))?;
        Ok(Self { commits, ..head })
    }
}

/// An object of ours with this body. It says who wrote it, so that an older Ostler can tell its users.
pub(crate) fn object(name: &str, version: Option<String>, body: Vec<u8>) -> ConfigMap {
    let ours = ("app.kubernetes.io/managed-by".to_owned(), "ostler".to_owned());
    let metadata = ObjectMeta {
        name: Some(name.to_owned()),
        resource_version: version,
        labels: Some(BTreeMap::from([ours])),
        ..ObjectMeta::default()
    };
    let written_by = [("format", FORMAT.to_string()), ("ostler", env!("CARGO_PKG_VERSION").to_owned())];
    ConfigMap {
        metadata,
        data: Some(written_by.map(|(key, value)| (key.to_owned(), value)).into()),
        binary_data: Some(BTreeMap::from([(BODY.to_owned(), ByteString(body))])),
        ..ConfigMap::default()
    }
}

pub(crate) fn body(object: ConfigMap) -> Result<Vec<u8>, Unreadable> {
    let data = object.data.unwrap_or_default();
    let format = data.get("format").and_then(|format| format.parse().ok());
    match format {
        Some(FORMAT) => {}
        Some(format) if format > FORMAT => {
            return Err(Unreadable::Newer { version: data.get("ostler").cloned().unwrap_or_default() });
        }
        _ => return Err(Unreadable::Damaged("this ConfigMap was not written by Ostler".to_owned())),
    }
    let body = object.binary_data.and_then(|mut data| data.remove(BODY));
    Ok(body.map(|body| body.0).unwrap_or_default())
}

pub(crate) fn digest(bytes: &[u8]) -> String {
    Sha256::digest(bytes).iter().map(|byte| format!("{byte:02x}")).collect()
}

/// One value as compressed JSON. Several of them may follow each other.
pub(crate) fn pack<T: Serialize>(value: &T) -> Vec<u8> {
    let mut packed = GzEncoder::new(Vec::new(), Compression::default());
    // Neither fails: the keys are texts, and there is always room in memory.
    let _ = serde_json::to_writer(&mut packed, value);
    let _ = packed.write_all(b"\n");
    packed.finish().unwrap_or_default()
}

/// All values that were packed one after the other.
pub(crate) fn unpack<T: DeserializeOwned>(packed: &[u8]) -> Result<Vec<T>, Unreadable> {
    if packed.is_empty() {
        return Ok(Vec::new()); // the decoder expects one value at least
    }
    let mut text = Vec::new();
    let read = MultiGzDecoder::new(packed).take(UNPACKED_MAX).read_to_end(&mut text);
    read.map_err(|error| damaged(&error))?;
    let values = serde_json::Deserializer::from_slice(&text).into_iter();
    values.collect::<Result<_, _>>().map_err(|error| damaged(&error))
}

fn damaged(error: &dyn std::fmt::Display) -> Unreadable {
    Unreadable::Damaged(error.to_string())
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
        let read = Head::of(head().to_object("records", None)).expect("it is ours");
        assert_eq!(read, head());
        assert_eq!(unpack::<u32>(&read.commits).expect("both"), [1, 2]);
        assert_eq!(unpack::<u32>(&[]).expect("none"), [0; 0]);
    }

    #[test]
    fn a_newer_ostler_is_named_and_other_objects_are_refused() {
        let mut newer = head().to_object("records", None);
        let data = newer.data.get_or_insert_default();
        data.insert("format".into(), "2".into());
        data.insert("ostler".into(), "9.1.0".into());
        assert_eq!(Head::of(newer), Err(Unreadable::Newer { version: "9.1.0".into() }));
        assert!(matches!(Head::of(ConfigMap::default()), Err(Unreadable::Damaged(_))));
        let mut cut = head();
        cut.commits.pop();
        assert!(matches!(unpack::<u32>(&cut.commits), Err(Unreadable::Damaged(_))));
    }
}
