//! `ostler.yaml`.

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

pub(crate) type ReadFile<'a> = &'a dyn Fn(&Path) -> Result<String, String>;

settings! {
    /// Any number of workloads and providers.
    struct Ostler("ostler.yaml") {
        /// What to scale, each under a name of your choice.
        workloads: Named<Workload> = required;
        /// Where machines come from, each under a name of your choice.
        providers: Named<ProviderConfig> = ("none");
        /// Where Ostler keeps its state.
        store: StoreConfig = ("defaults");
        /// The HTTP API.
        api: ApiConfig = ("defaults");
        /// How long calls to workloads and providers may take.
        deadlines: Deadlines = ("defaults");
    }
}

one_of! {
    /// Something to scale.
    enum Workload by "kind" {
        Kubernetes(Kubernetes) = "kubernetes";
        Polars(Polars) = "polars";
        Ray(Ray) = "ray";
    }
}

pub(crate) fn read(root: &Cursor<'_>, read_file: ReadFile<'_>) -> Option<Configuration> {
    let settings: Ostler = root.section(None)?;
    let store = service::store(settings.store, root.file, &root.file.stem());
    let (workloads_at, providers_at) = (root.key("workloads"), root.key("providers"));
    let (mut providers, mut call_limits) = (Providers::new(), BTreeMap::new());
    let mut chosen_sites = BTreeSet::new();
    for (name, mut config) in settings.providers.0 {
        if config.settings_mut().site().is_some_and(|site| !site.is_empty() && *site != name) {
            chosen_sites.insert(name.as_str().into());
        }
        let at = providers_at.key(&name);
        check_name(&at, &name);
        config.complete(&ProviderSection { name: &name, at: &at, store: &store.path });
        providers.insert(name.as_str().into(), config);
        call_limits.insert(name.as_str().into(), Settings::read(&at));
    }
    if root.file.overrides.address.is_some() && settings.workloads.0.len() > 1 {
        let message = format!("`--address` is given, but there are {} workloads", settings.workloads.0.len());
        root.file.outside(
            "command line",
            Code::Conflict,
            message,
            "set `address` for each workload in the file",
        );
    }
    let mut workloads = Vec::new();
    for (name, workload) in settings.workloads.0 {
        let at = workloads_at.key(&name);
        check_name(&at, &name);
        let id = WorkloadId::from(name.as_str());
        let workload = match workload {
            Workload::Kubernetes(settings) => Some(kubernetes::workload(id, settings, &at, &providers)),
            Workload::Polars(settings) => Some(polars::workload(id, settings, &at, &providers)),
            Workload::Ray(settings) if settings.cluster_yaml.is_some() => {
                from_cluster_file(id, &settings, &at, read_file, &store, &mut providers)
            }
            Workload::Ray(settings) => Some(ray::workload(id, settings, &at, &providers)),
        };
        let expand = |workload| requirements::expand(workload, &at, (&providers, &providers_at), read_file);
        workloads.extend(workload.map(expand));
    }
    let api = service::api(settings.api, &root.key("api"));
    polars::check_addresses(&workloads, api.listen, &workloads_at);
    Some(Configuration {
        workloads,
        providers,
        call_limits,
        chosen_sites,
        store,
        api,
        deadlines: settings.deadlines,
        warnings: Vec::new(),
        following: None,
    })
}

/// A Ray cluster whose policy, pools and provider are in one of Ray's own files.
fn from_cluster_file(
    id: WorkloadId,
    settings: &Ray,
    at: &Cursor<'_>,
    read_file: ReadFile<'_>,
    store: &StoreConfig,
    providers: &mut Providers,
) -> Option<WorkloadConfig> {
    let cluster_yaml = at.key("cluster_yaml");
    for key in ["policy", "pools", "limits"] {
        let other = at.key(key);
        if other.is_set() {
            let message = format!("{other} and `cluster_yaml` exclude each other");
            at.file.error(Code::Conflict, other.key_at, message, "remove one of them");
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
    let inner = at.file.beside(path, &text);
    let prefix = format!("{id}-");
    let root = yaml::parse(&text, Dialect::Ray, &inner);
    let read = root.as_deref().and_then(|root| {
        let root = Cursor::root(&inner, Some(root));
        let cluster = cluster_file::settings(&root)?;
        let reached = ray::connection_with(cluster.auth_mode, settings, at.file);
        Some(cluster_file::cluster(cluster, &root, (id, reached), &prefix, store))
    });
    at.file.include(inner);
    let (mut workload, provider) = read?;
    idle_stop::apply(settings.idle_stop.as_ref(), at, &mut workload.policy);
    let options = RayOptions {
        headroom: settings.headroom,
        consolidate: settings.consolidate,
        pools: Named(Vec::new()),
    };
    options.apply(at, &mut workload.policy, &mut workload.offerings, &mut Default::default());
    if settings.shadow {
        workload.policy.make_shadow();
    }
    providers.extend(provider);
    Some(workload)
}
