//! The top-level section of `ostler.yaml`, and its conversion to a [`Configuration`].
//!
//! The file has *workloads*, the clusters to scale, and *providers*, which launch their machines. A [`Cursor`] points
//! at a value in the file, and reports problems at its location.
//!
//! `reader/settings.rs` explains the syntax of `settings!`: ranges, defaults, `required` and `flat`.

use crate::configuration::{
    ApiConfig, Configuration, Deadlines, ProviderConfig, StoreConfig, WorkloadConfig,
};
use crate::kubernetes::{self, Kubernetes};
use crate::polars::{self, Polars};
use crate::providers::Providers;
use crate::providers::interface::ProviderSection;
use crate::ray::cluster_file;
use crate::ray::idle_stop;
use crate::ray::options::RayOptions;
use crate::ray::{self, Ray};
use crate::reader::cursor::Cursor;
use crate::reader::diagnostic::Code;
use crate::reader::settings::{Settings, one_of, settings};
use crate::reader::value::{Named, check_name};
use crate::reader::yaml::{self, Dialect};
use crate::requirements;
use crate::service;
use ostler_model::WorkloadId;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

/// Reads another file that the configuration refers to, or returns the reason why it cannot.
pub(crate) type ReadFile<'a> = &'a dyn Fn(&Path) -> Result<String, String>;

settings! {
    /// The top level of the file: the clusters to scale, the providers of their machines, and Ostler's own settings.
    struct OstlerFile("ostler.yaml") {
        /// What to scale, each under a name of your choice.
        workloads: Named<Workload> = required;
        /// The providers that launch and terminate machines, each under a name of your choice.
        providers: Named<ProviderConfig> = ("none");
        /// Where Ostler keeps its state.
        store: StoreConfig = ("defaults");
        /// The address and the tokens of Ostler's HTTP API.
        api: ApiConfig = ("defaults");
        /// How long calls to workloads and providers may take.
        deadlines: Deadlines = ("defaults");
    }
}

one_of! {
    /// The section of a workload, selected by its `kind`.
    enum Workload by "kind" {
        Kubernetes(Kubernetes) = "kubernetes";
        Polars(Polars) = "polars";
        Ray(Ray) = "ray";
    }
}

/// Reads and validates a whole `ostler.yaml`. Problems are reported to the file. Returns `None` if the root is not a
/// mapping.
pub(crate) fn read(root: &Cursor<'_>, read_file: ReadFile<'_>) -> Option<Configuration> {
    let settings: OstlerFile = root.read_section()?;
    let store = service::resolve_store(settings.store, root.file, &root.file.stem());

    // Providers come first, because pools are validated against them.
    let providers_cursor = root.key("providers");
    let mut providers = Providers::new();
    let mut call_limits = BTreeMap::new();
    let mut providers_with_custom_site = BTreeSet::new();
    for (name, mut config) in settings.providers.0 {
        // `site` is the tag that marks this installation's machines. Note whether the user has chosen one before
        // calling `complete`, which sets an empty `site` to the provider's name.
        if config.settings_mut().site_mut().is_some_and(|site| !site.is_empty() && *site != name) {
            providers_with_custom_site.insert(name.as_str().into());
        }
        let cursor = providers_cursor.key(&name);
        check_name(&cursor, &name);
        config.complete(&ProviderSection { name: &name, cursor: &cursor, store: &store.path });
        providers.insert(name.as_str().into(), config);
        // The rate limits are written in the provider's section too, but are the same settings for every type.
        call_limits.insert(name.as_str().into(), Settings::read(&cursor));
    }

    for cursor in providers_cursor.entries().into_iter().flatten() {
        if root.file.has_errors() && !providers.contains_key(cursor.key) {
            root.file.unreadable_providers.borrow_mut().push(cursor.key.to_owned());
        }
    }

    if root.file.overrides.address.is_some() && settings.workloads.0.len() > 1 {
        let message = format!("`--address` is given, but there are {} workloads", settings.workloads.0.len());
        let hint = "set `address` for each workload in the file";
        root.file.external_error("command line", Code::Conflict, message, hint);
    }

    let workloads_cursor = root.key("workloads");
    let mut workloads = Vec::new();
    for (name, section) in settings.workloads.0 {
        let cursor = workloads_cursor.key(&name);
        check_name(&cursor, &name);
        let id = WorkloadId::from(name.as_str());
        let workload = match section {
            Workload::Kubernetes(settings) => {
                Some(kubernetes::build_workload(id, settings, &cursor, &providers))
            }
            Workload::Polars(settings) => Some(polars::build_workload(id, settings, &cursor, &providers)),
            Workload::Ray(settings) if settings.cluster_yaml.is_some() => {
                workload_from_cluster_file(id, &settings, &cursor, read_file, &store, &mut providers)
            }
            Workload::Ray(settings) => Some(ray::build_workload(id, settings, &cursor, &providers)),
        };
        // Replace each pool whose `requirements` select instance types with the matching offerings.
        if let Some(workload) = workload {
            workloads.push(requirements::expand(workload, &cursor, &providers, &providers_cursor, read_file));
        }
    }

    let api = service::resolve_api(settings.api, &root.key("api"));
    polars::check_listen_addresses(&workloads, api.listen, &workloads_cursor);
    Some(Configuration {
        workloads,
        providers,
        call_limits,
        providers_with_custom_site,
        store,
        api,
        deadlines: settings.deadlines,
        warnings: Vec::new(),
        following: None,
    })
}

/// Builds a Ray workload whose policy, pools and provider are in the Ray cluster file that `cluster_yaml` names. Adds
/// that provider to `providers`. Returns `None` if the file cannot be read, which is reported.
fn workload_from_cluster_file(
    id: WorkloadId,
    settings: &Ray,
    cursor: &Cursor<'_>,
    read_file: ReadFile<'_>,
    store: &StoreConfig,
    providers: &mut Providers,
) -> Option<WorkloadConfig> {
    let cluster_yaml = cursor.key("cluster_yaml");
    for key in ["policy", "pools", "limits"] {
        let other = cursor.key(key);
        if other.is_set() {
            let message = format!("{other} and `cluster_yaml` exclude each other");
            cursor.file.error(Code::Conflict, other.key_location, message, "remove one of them");
        }
    }

    let path = settings.cluster_yaml.as_deref()?;
    let text = match read_file(path) {
        Ok(text) => text,
        Err(reason) => {
            cluster_yaml.error(Code::Unreadable, format!("cannot read {}: {reason}", path.display()), "");
            return None;
        }
    };

    let nested_file = cursor.file.nested_file(path, &text);
    let provider_prefix = format!("{id}-");
    let root = yaml::parse(&text, Dialect::Ray, &nested_file);
    let cluster = root.as_deref().and_then(|root| {
        let root = Cursor::root(&nested_file, Some(root));
        let cluster = cluster_file::read_settings(&root)?;
        let connection = ray::cluster_file_connection(cluster.auth_mode, settings, cursor.file);
        Some(cluster_file::build_cluster(cluster, &root, id, connection, &provider_prefix, store))
    });
    cursor.file.merge_diagnostics(nested_file);
    let cluster_file::Cluster { mut workload, provider } = cluster?;

    // Apply the settings of `ostler.yaml` that may accompany `cluster_yaml`.
    idle_stop::apply(settings.idle_stop.as_ref(), cursor, &mut workload.policy);
    let options = RayOptions {
        headroom: settings.headroom,
        consolidate: settings.consolidate,
        pools: Named(Vec::new()),
    };
    options.apply(cursor, &mut workload.policy, &mut workload.offerings, &mut Default::default());
    if settings.shadow {
        workload.policy.enable_shadow_mode();
    }
    providers.extend(provider);
    Some(workload)
}
