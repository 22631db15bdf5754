//! A workload with `follow_node_pools`: its file is read again together with the settings that Karpenter's NodePools give.

mod merge;

pub(crate) use merge::merge;

use crate::configuration::{Configuration, Overrides, ProviderConfig};
use crate::{Diagnostics, Loaded};
use ostler_catalogue::NodeClass;
use ostler_model::{ProviderId, WorkloadId};
use serde_json::Value as Json;
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// The workload that follows the NodePools of its cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Following {
    pub workload: WorkloadId,
    /// The provider of their pools.
    pub provider: ProviderId,
    /// The file names no `schedulers`. Karpenter launches nodes for the pods of any.
    pub takes_any_scheduler: bool,
    /// By the `node_class` of a pool's template, as JSON.
    pub node_classes: BTreeMap<String, NodeClass>,
    /// The pools whose NodePools have not been handed over.
    pub with_karpenter: BTreeSet<String>,
    source: Arc<Source>,
}

/// What the NodePools of a cluster say.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct NodePoolSettings {
    /// The section of a workload, as in `ostler.yaml`. The file takes precedence.
    pub workload: Json,
    /// The pools that only lose their empty nodes, whatever the file says.
    pub closed: BTreeSet<String>,
    /// See [`Following::with_karpenter`].
    pub with_karpenter: BTreeSet<String>,
    /// Where Karpenter serves its metrics.
    pub prices_url: Option<String>,
    /// See [`Following::node_classes`].
    pub node_classes: BTreeMap<String, NodeClass>,
    /// See [`Configuration::warnings`].
    pub warnings: Vec<String>,
}

/// The NodePools with which a file is read.
#[derive(Clone, Copy)]
pub(crate) enum NodePools<'a> {
    /// They have not been read, so each pool of the file is checked as if there were one of its name.
    Unknown,
    Read(&'a NodePoolSettings),
}

/// All that a configuration was read from.
#[derive(Default, PartialEq, Eq)]
pub(crate) struct Source {
    text: String,
    path: PathBuf,
    overrides: Overrides,
    variables: BTreeMap<String, String>,
    files: BTreeMap<PathBuf, String>,
}

impl fmt::Debug for Source {
    /// Without the texts, which may contain secrets.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Source").field("path", &self.path).finish_non_exhaustive()
    }
}

impl Following {
    /// The configuration with the pools of these NodePools.
    ///
    /// # Errors
    /// They are invalid, or contradict the file.
    pub fn with(&self, settings: &NodePoolSettings) -> Result<Loaded, Diagnostics> {
        let Source { text, path, overrides, variables, files } = &*self.source;
        let env = |name: &str| variables.get(name).cloned();
        let read = |path: &Path| files.get(path).cloned().ok_or_else(|| "it could not be read".to_owned());

        let mut loaded = crate::load_once(text, path, &env, &read, overrides, NodePools::Read(settings))?;
        let configuration = &mut loaded.configuration;
        configuration.warnings.extend(settings.warnings.iter().cloned());
        // A pool of the file may have taken the place of a NodePool.
        let followed = configuration
            .workloads
            .iter()
            .flat_map(|workload| &workload.offerings)
            .filter(|one| one.template["node_pool"]["followed"] == true);
        let names: BTreeSet<&str> = followed.map(|one| one.offering.pool.name.as_str()).collect();
        let with_karpenter =
            settings.with_karpenter.iter().filter(|name| names.contains(name.as_str())).cloned().collect();
        configuration.following =
            Some(Self { node_classes: settings.node_classes.clone(), with_karpenter, ..self.clone() });
        Ok(loaded)
    }

    /// The provider's own table of instance types.
    pub fn prices<'a>(&'a self, configuration: &'a Configuration) -> Option<&'a str> {
        let config = configuration.providers.get(&self.provider)?.prices()?;
        let file = || self.source.files.get(config.prices_file.as_ref()?);
        config.prices.as_ref().or_else(file).map(String::as_str)
    }
}

/// Reads a file. If it follows NodePools, the result has none of their pools yet, and remembers what it was read from.
pub(crate) fn load(
    text: &str,
    path: &Path,
    env: &dyn Fn(&str) -> Option<String>,
    read: &dyn Fn(&Path) -> Result<String, String>,
    overrides: &Overrides,
) -> Result<Loaded, Diagnostics> {
    let source = RefCell::new(Source::default());
    let env = |name: &str| {
        env(name).inspect(|value| _ = source.borrow_mut().variables.insert(name.into(), value.clone()))
    };
    let read = |path: &Path| {
        read(path).inspect(|text| _ = source.borrow_mut().files.insert(path.into(), text.clone()))
    };

    let checked = crate::load_once(text, path, &env, &read, overrides, NodePools::Unknown)?;
    let Some(following) = checked.configuration.following.clone() else { return Ok(checked) };

    // So far, only the pools of the file have needed the table. A failure is reported for the first NodePool that does.
    let provider = checked.configuration.providers.get(&following.provider).and_then(ProviderConfig::prices);
    if let Some(table) = provider.and_then(|prices| prices.prices_file.as_ref()) {
        let _ = read(table);
    }

    let source = Source {
        text: text.to_owned(),
        path: path.to_owned(),
        overrides: overrides.clone(),
        ..source.take()
    };
    let bare = Following { source: Arc::new(source), ..following }.with(&NodePoolSettings::default())?;
    Ok(Loaded { configuration: Configuration { warnings: Vec::new(), ..bare.configuration }, ..checked })
}
