//! The settings of the `externalgrpc` provider, a client for Cluster Autoscaler's external gRPC cloud provider
//! protocol.
//!
//! `reader/settings.rs` explains the syntax of `settings!`: ranges, defaults, `required` and `flat`.

use super::interface::{ListingProperties, ProviderSettings};
use crate::reader::cursor::Cursor;
use crate::reader::diagnostic::Code;
use crate::reader::settings::settings;
use crate::reader::value::Address;
use crate::service::DAY;
use ostler_model::{Millis, ProviderId};
use serde_json::Value as Json;
use std::path::{Path, PathBuf};

settings! {
    /// Uses a server that implements Cluster Autoscaler's external gRPC provider protocol. Each pool is one of its node
    /// groups: `template.group`, or else the group with the pool's name.
    struct ExternalGrpcConfig("providers.NAME (type: externalgrpc)") {
        /// Address of the gRPC server.
        address: Address = required;
        /// PEM file with the authorities that may have signed the server's certificate. Turns on TLS.
        ca_file: Option<PathBuf> = ("no TLS");
        /// PEM file with Ostler's client certificate. Requires `key_file`.
        cert_file: Option<PathBuf> = ("none");
        /// PEM file with the private key of `cert_file`.
        key_file: Option<PathBuf> = ("none");
        /// How long a call may take before it counts as failed.
        timeout: Millis [100..=DAY] = "5s";
    }
}

impl ProviderSettings for ExternalGrpcConfig {
    fn site_mut(&mut self) -> Option<&mut String> {
        // Machines have no tags in this protocol, so there is no `site` tag to mark those of this installation.
        None
    }

    /// A fingerprint of the settings that select the provider's machines. A reload may not change it while they exist.
    fn identity(&self, name: &ProviderId) -> String {
        format!("{name} {}", self.address.0)
    }

    /// The text that is stored, and compared after a restart. Only the type must match, so the address may change.
    fn stored_identity(&self, _: &ProviderId, _: &Path) -> String {
        "`type: externalgrpc`".to_owned()
    }

    fn listing_properties(&self) -> ListingProperties {
        // The machines are those of the node groups that the pools name, so they cannot be another cluster's.
        ListingProperties { may_be_shared: false, are_found_by_pool: true, ..ListingProperties::CLOUD }
    }

    fn check(&self, cursor: &Cursor<'_>) {
        if self.cert_file.is_some() != self.key_file.is_some() {
            let message = format!("{cursor}: `cert_file` and `key_file` must be set together");
            cursor.error_at_key(Code::MissingKey, message, "set both or neither");
        }
    }

    fn launch_hash_input(&self, _: Json) -> Json {
        // A machine is outdated if its launch hash has changed. The server defines the machines of a node group, so no
        // setting here goes into that hash.
        Json::Null
    }
}
