//! Supports `follow_node_pools`, with which a Kubernetes workload takes its pools from Karpenter's NodePools. A
//! NodePool is *followed* if Ostler has a pool for it that changes whenever the NodePool does.
//!
//! [`load`] validates the file without the NodePools, and remembers everything that it read. Whenever the NodePools
//! change, [`Following::load_with`] reads the remembered file again, with their settings merged in.

mod merge;
mod tree;

pub(crate) use merge::merge;

use crate::configuration::{Configuration, Overrides, ProviderConfig};
use crate::{Diagnostics, Loaded};
use ostler_catalogue::NodeClass;
use ostler_model::kube::{LimitOrigin, NodePoolDifference};
use ostler_model::{ProviderId, WorkloadId, WorkloadPolicy};
use serde_json::Value as Json;
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// The state of the workload that has `follow_node_pools`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Following {
    pub workload: WorkloadId,
    /// The provider that launches the nodes of the NodePools.
    pub provider: ProviderId,
    /// The node classes, keyed by the JSON text of `template.node_class` in a pool.
    pub node_classes: BTreeMap<String, NodeClass>,
    /// The pools whose NodePools Karpenter still scales, because `ostler handover` has not yet transferred them to
    /// Ostler.
    pub scaled_by_karpenter: BTreeSet<String>,
    /// See [`NodePoolSettings::differences`].
    differences: Vec<NodePoolDifference>,
    /// The pools for which the file sets `limits`, which take precedence over those of the NodePools.
    pools_with_own_limits: BTreeSet<String>,
    source: Arc<Source>,
}

/// The NodePools of a cluster, converted to Ostler's settings.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct NodePoolSettings {
    /// A workload section as in `ostler.yaml`, with a pool for each NodePool. Settings in the file take precedence.
    pub workload: Json,
    /// The pools whose NodePool was deleted or has no valid settings. They must not launch or replace nodes, whatever
    /// the file says, and only their empty nodes are removed.
    pub frozen_pools: BTreeSet<String>,
    /// The NodePools that Karpenter still scales, because `ostler handover` has not yet transferred them to Ostler.
    pub scaled_by_karpenter: BTreeSet<String>,
    /// The URL of Karpenter's metrics, which contain its prices.
    pub prices_url: Option<String>,
    /// See [`Following::node_classes`].
    pub node_classes: BTreeMap<String, NodeClass>,
    /// Problems with the NodePools. They are added to [`Configuration::warnings`].
    pub warnings: Vec<String>,
    /// How Ostler treats the NodePools differently from Karpenter.
    pub differences: Vec<NodePoolDifference>,
}

/// The NodePools to merge into a file.
#[derive(Clone, Copy)]
pub(crate) enum NodePools<'a> {
    /// The NodePools have not been read yet. Each pool in the file is validated as if a NodePool of its name existed.
    Unknown,
    Read(&'a NodePoolSettings),
}

/// All inputs from which a configuration was read, so that it can be read again without any IO.
#[derive(Default, PartialEq, Eq)]
pub(crate) struct Source {
    text: String,
    path: PathBuf,
    overrides: Overrides,
    /// The environment variables that were looked up.
    variables: BTreeMap<String, String>,
    /// The contents of the other files that were read.
    files: BTreeMap<PathBuf, String>,
}

impl fmt::Debug for Source {
    /// Omits everything but the path, because the rest may contain secrets.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Source").field("path", &self.path).finish_non_exhaustive()
    }
}

impl Following {
    /// Reads the configuration again, with a pool for each of the given NodePools.
    ///
    /// # Errors
    /// The converted settings are invalid, or contradict the file.
    pub fn load_with(&self, settings: &NodePoolSettings) -> Result<Loaded, Diagnostics> {
        let Source { text, path, overrides, variables, files } = &*self.source;
        let env = |name: &str| variables.get(name).cloned();
        let read = |path: &Path| files.get(path).cloned().ok_or_else(|| "it could not be read".to_owned());

        let mut loaded =
            crate::load_with_node_pools(text, path, &env, &read, overrides, NodePools::Read(settings))?;
        let configuration = &mut loaded.configuration;
        configuration.warnings.extend(settings.warnings.iter().cloned());

        // Not every NodePool is followed: if the file defines a complete pool of the same name, that pool is used
        // instead.
        let followed_pools: BTreeSet<&str> = configuration
            .workloads
            .iter()
            .flat_map(|workload| &workload.offerings)
            .filter(|config| config.template["node_pool"]["followed"] == true)
            .map(|config| config.offering.pool.name.as_str())
            .collect();
        let scaled_by_karpenter = settings
            .scaled_by_karpenter
            .iter()
            .filter(|name| followed_pools.contains(name.as_str()))
            .cloned()
            .collect();
        let limit_origins: BTreeMap<Arc<str>, LimitOrigin> = followed_pools
            .into_iter()
            .filter_map(|pool| Some((pool.into(), self.limit_origin(pool, settings)?)))
            .collect();

        let workload = configuration.workloads.iter_mut().find(|workload| workload.id == self.workload);
        if let Some(WorkloadPolicy::Kubernetes(policy)) =
            workload.map(|workload| &mut workload.policy.workload)
        {
            policy.limit_origins = limit_origins;
        }
        configuration.following = Some(Self {
            node_classes: settings.node_classes.clone(),
            scaled_by_karpenter,
            differences: settings.differences.clone(),
            ..self.clone()
        });
        Ok(loaded)
    }

    /// Where the limits of a followed pool are written. `None` if that is the file.
    fn limit_origin(&self, pool: &str, settings: &NodePoolSettings) -> Option<LimitOrigin> {
        if settings.frozen_pools.contains(pool) {
            Some(LimitOrigin::Missing)
        } else if self.pools_with_own_limits.contains(pool) {
            None
        } else if settings.scaled_by_karpenter.contains(pool) {
            Some(LimitOrigin::Spec)
        } else {
            Some(LimitOrigin::Annotation)
        }
    }

    /// The differences for `ostler status`. The general ones help to decide on a switch, so they are left out for the
    /// NodePools that Ostler already scales.
    pub fn current_differences(&self) -> Vec<NodePoolDifference> {
        let mut differences = self.differences.clone();
        for difference in differences.iter_mut().filter(|difference| difference.is_general) {
            difference.node_pools.retain(|name| self.scaled_by_karpenter.contains(name));
        }
        differences.retain(|difference| !difference.node_pools.is_empty());
        differences
    }

    /// The text of the provider's price table, from `prices` or `prices_file`. `None` if it has neither.
    pub fn price_table<'a>(&'a self, configuration: &'a Configuration) -> Option<&'a str> {
        let config = configuration.providers.get(&self.provider)?.prices()?;
        if let Some(table) = &config.prices {
            return Some(table);
        }
        self.source.files.get(config.prices_file.as_ref()?).map(String::as_str)
    }
}

/// Reads `ostler.yaml`. If a workload has `follow_node_pools`, the result has no pools for the NodePools yet, and its
/// [`Following`] remembers the inputs.
pub(crate) fn load(
    text: &str,
    path: &Path,
    env: &dyn Fn(&str) -> Option<String>,
    read: &dyn Fn(&Path) -> Result<String, String>,
    overrides: &Overrides,
) -> Result<Loaded, Diagnostics> {
    // Record every variable and file that is read.
    let recorded = RefCell::new(Source::default());
    let recording_env = |name: &str| {
        let value = env(name)?;
        recorded.borrow_mut().variables.insert(name.into(), value.clone());
        Some(value)
    };
    let recording_read = |path: &Path| {
        let contents = read(path)?;
        recorded.borrow_mut().files.insert(path.into(), contents.clone());
        Ok(contents)
    };

    let validated = crate::load_with_node_pools(
        text,
        path,
        &recording_env,
        &recording_read,
        overrides,
        NodePools::Unknown,
    )?;
    let Some(following) = validated.configuration.following.clone() else { return Ok(validated) };

    // Record the price table now, even if no pool has needed it yet. If it cannot be read, that is reported for the
    // first NodePool that needs it.
    let prices = validated.configuration.providers.get(&following.provider).and_then(ProviderConfig::prices);
    if let Some(table_path) = prices.and_then(|prices| prices.prices_file.as_ref()) {
        let _ = recording_read(table_path);
    }

    // To validate the file, a fake NodePool was assumed for its pools. Read it again without any NodePools, so that
    // those pools are not used.
    let source = Source {
        text: text.to_owned(),
        path: path.to_owned(),
        overrides: overrides.clone(),
        ..recorded.take()
    };
    let following = Following { source: Arc::new(source), ..following };
    let without_node_pools = following.load_with(&NodePoolSettings::default())?.configuration;
    Ok(Loaded { configuration: Configuration { warnings: Vec::new(), ..without_node_pools }, ..validated })
}
