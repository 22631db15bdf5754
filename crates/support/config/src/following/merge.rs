//! Merges the settings that were converted from Karpenter's NodePools into the YAML tree of `ostler.yaml`, for a
//! workload with `follow_node_pools`. The merged tree is then read and validated like any other configuration.
//!
//! Each NodePool becomes a pool of the same name, and is then said to be *followed*: its pool changes whenever it does.
//! Settings in the file take precedence over converted ones. The file may also hold pools that `ostler init` converted
//! once; see [`PoolRole`].

use super::tree::{TreeEditor, child, entries};
use super::{Following, NodePools};
use crate::reader::cursor::Cursor;
use crate::reader::diagnostic::Code;
use crate::reader::file::SourceFile;
use crate::reader::yaml::Node;
use ostler_model::kube::CONVERTED_FROM;
use serde_json::{Value as Json, json};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

const FOLLOW_KEY: &str = "follow_node_pools";
/// The default name of the provider. `ostler init` uses it too, so the same NodeClaims are found with and without
/// `follow_node_pools`.
const DEFAULT_PROVIDER: &str = "karpenter";
/// The pool settings that `ostler init` converts from a NodePool. They are removed from a pool that it has written,
/// because they would override later changes of the NodePool.
const CONVERTED_KEYS: [&str; 18] = [
    "drain_first",
    "kubelet",
    "labels",
    "limits",
    "local_disks",
    "max",
    "max_age",
    "min",
    "priority",
    "provider",
    "renewal_room",
    "requirements",
    "resources",
    "scale_down",
    "startup_taints",
    "taints",
    "template",
    "time_slices",
];
/// The pool settings for renewal, which replaces nodes because they are old or outdated.
const RENEWAL_KEYS: [&str; 3] = ["max_age", "drain_first", "renewal_room"];
/// The pool settings that launch or keep nodes without any demand.
const MINIMUM_KEYS: [&str; 3] = ["min", "schedule", "headroom"];

/// The result of [`merge`].
pub(crate) struct Merged {
    /// The tree of the file, with the pools and the provider for the NodePools.
    pub(crate) root: Rc<Node>,
    pub(crate) following: Following,
    /// Warnings for `ostler status`.
    pub(crate) warnings: Vec<String>,
}

/// Merges `node_pools` into the tree of a file. Returns `None` if no workload has `follow_node_pools`.
pub(crate) fn merge(root: &Rc<Node>, file: &SourceFile<'_>, node_pools: NodePools<'_>) -> Option<Merged> {
    let root_cursor = Cursor::root(file, Some(root));
    let workloads = root_cursor.key("workloads");
    let providers = root_cursor.key("providers");
    let workload = find_following_workload(&workloads)?;
    let provider = provider_name(&providers, &workload);

    // Problems with generated settings are reported at `follow_node_pools`.
    let editor = TreeEditor::new(workload.key(FOLLOW_KEY).key_location);
    let mut warnings = Vec::new();
    let merged_workload = merge_workload(editor, &workload, &provider, node_pools, &mut warnings);
    let root = editor.set(Some(root), &["workloads", workload.key], Some(merged_workload));

    // Unless the file declares the provider with a `type`, it connects to the same cluster as the workload.
    let mut provider_defaults = json!({"type": "nodeclaims"});
    if !providers.key(&provider).key("type").is_set() {
        for key in ["kubeconfig", "context"] {
            provider_defaults[key] = json_at(&workload.key(key));
        }
    }
    if let NodePools::Read(settings) = node_pools {
        provider_defaults["prices_url"] = json!(settings.prices_url);
    }
    let declared_provider = child(child(Some(&root), "providers"), &provider);
    let merged_provider = editor.overlay(declared_provider, &editor.node(&provider_defaults));
    let root = editor.set(Some(&root), &["providers", &provider], Some(merged_provider));

    let following = Following {
        workload: workload.key.into(),
        provider: provider.as_str().into(),
        node_classes: Default::default(),
        scaled_by_karpenter: Default::default(),
        differences: Vec::new(),
        pools_with_own_limits: pools_with_own_limits(&workload, &provider),
        source: Default::default(),
    };
    Some(Merged { root, following, warnings })
}

/// The pools to whose NodePool the file adds `limits`.
fn pools_with_own_limits(workload: &Cursor<'_>, provider: &str) -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    for (name, pool) in json_at(&workload.key("pools")).as_object().into_iter().flatten() {
        if PoolRole::classify(name, pool, provider) == PoolRole::Addition && !pool["limits"].is_null() {
            names.insert(name.clone());
        }
    }
    names
}

/// The first Kubernetes workload with `follow_node_pools`. Any further one is reported as an error.
fn find_following_workload<'a>(workloads: &'a Cursor<'_>) -> Option<Cursor<'a>> {
    let mut following = workloads.entries()?.filter(|workload| {
        json_at(&workload.key(FOLLOW_KEY)) == true && json_at(&workload.key("kind")) == "kubernetes"
    });
    let first = following.next()?;

    for other in following {
        let cursor = other.key(FOLLOW_KEY);
        cursor.error(
            Code::Conflict,
            format!("{cursor} is set, but {first} follows NodePools too"),
            "run an Ostler for each cluster",
        );
    }
    Some(first)
}

/// The provider for the NodePools: the file's only provider of type `nodeclaims`, or else [`DEFAULT_PROVIDER`]. Reports
/// an error if the choice is ambiguous.
fn provider_name(providers: &Cursor<'_>, workload: &Cursor<'_>) -> String {
    let is_nodeclaims = |provider: &Cursor<'_>| json_at(&provider.key("type")) == "nodeclaims";
    let names: Vec<&str> = providers
        .entries()
        .into_iter()
        .flatten()
        .filter(is_nodeclaims)
        .map(|provider| provider.key)
        .collect();
    if let [only] = names[..] {
        return only.to_owned();
    }

    // A section with the default name may omit its `type`.
    let default = providers.key(DEFAULT_PROVIDER);
    let is_unambiguous = if default.is_set() {
        is_nodeclaims(&default) || !default.key("type").is_set()
    } else {
        names.is_empty()
    };
    if !is_unambiguous {
        let cursor = workload.key(FOLLOW_KEY);
        let hint = format!(
            "give the name `{DEFAULT_PROVIDER}` to the provider of type `nodeclaims` that launches their nodes"
        );
        cursor.error(
            Code::Conflict,
            format!("{cursor} is set, but it is not clear which provider the NodePools have"),
            hint,
        );
    }
    DEFAULT_PROVIDER.to_owned()
}

/// How a pool in the file relates to the NodePool of the same name.
#[derive(PartialEq, Eq)]
enum PoolRole {
    /// The pool only adds settings to the NodePool.
    Addition,
    /// `ostler init` converted the pool from the NodePool at some earlier time.
    ConvertedCopy,
    /// The pool is complete by itself, and independent of any NodePool.
    Independent,
}

impl PoolRole {
    /// Classifies the section of a pool. `provider` is the provider for the NodePools.
    fn classify(name: &str, pool: &Json, provider: &str) -> Self {
        if pool["template"]["node_pool"]["name"] == name || pool["labels"][CONVERTED_FROM] == name {
            return Self::ConvertedCopy;
        }

        // A pool needs no NodePool if it names another provider, or the same provider and a node class.
        let names_provider = !pool["provider"].is_null();
        let has_other_provider = pool["provider"] != provider;
        let has_node_class = !pool["template"]["node_class"].is_null();
        if names_provider && (has_other_provider || has_node_class) {
            Self::Independent
        } else {
            Self::Addition
        }
    }
}

/// Returns the section of the workload at `cursor`, with the converted workload settings and a pool for each NodePool.
fn merge_workload(
    editor: TreeEditor,
    cursor: &Cursor<'_>,
    provider: &str,
    node_pools: NodePools<'_>,
    warnings: &mut Vec<String>,
) -> Rc<Node> {
    let mut converted_workload = match node_pools {
        NodePools::Read(settings) if settings.workload.is_object() => settings.workload.clone(),
        _ => json!({}),
    };
    let mut converted_pools = converted_workload["pools"].as_object().cloned().unwrap_or_default();
    converted_workload["pools"] = json!({});

    // Take the pools that refer to a NodePool out of the workload, and remember what the user has added in them.
    let mut workload = Rc::new(editor.section(cursor.node.map(entries).unwrap_or_default()));
    let mut additions: BTreeMap<&str, Option<Rc<Node>>> = BTreeMap::new();
    let pools_cursor = cursor.key("pools");
    for pool in pools_cursor.entries().into_iter().flatten() {
        let name = pool.key;
        let role = PoolRole::classify(name, &json_at(&pool), provider);
        if role == PoolRole::Independent {
            if converted_pools.remove(name).is_some() {
                warnings.push(format!("NodePool {name} is not followed, because the file has a pool of that name. Remove its `provider` and `template` [OSTLER-P633]"));
            }
            continue;
        }

        let section = child(child(Some(&workload), "pools"), name).cloned();
        workload = editor.set(Some(&workload), &["pools", name], None);
        // The real NodePools have not been read yet, so assume that one exists for each pool in the file.
        if matches!(node_pools, NodePools::Unknown) {
            converted_pools.insert(name.to_owned(), placeholder_node_pool());
        }

        if role == PoolRole::ConvertedCopy {
            workload = remove_converted_budgets(editor, &workload, name);
            additions.insert(name, section.map(|section| remove_converted_settings(editor, &section, &pool)));
        } else if converted_pools.contains_key(name) {
            additions.insert(name, section);
        } else {
            warnings.push(format!("The file has settings for pool {name}, but no NodePool of that name is followed [OSTLER-P633]"));
        }
    }

    workload = editor.overlay(Some(&workload), &editor.node(&converted_workload));
    workload = remove_replace_outdated(editor, &workload, cursor);

    // Add a pool for each NodePool, with the user's additions on top.
    let is_scale_down_disabled = json_at(&cursor.key("scale_down").key("enabled")) == false;
    for (name, mut settings) in converted_pools {
        settings["provider"] = provider.into();
        let addition = additions.get(name.as_str()).and_then(Option::as_ref);

        // Nodes that are never removed cannot be replaced, so renewal settings would be reported as a conflict.
        if (is_scale_down_disabled || addition.is_some_and(|pool| disables_scale_down(pool)))
            && let Some(settings) = settings.as_object_mut()
        {
            settings.retain(|key, _| !RENEWAL_KEYS.contains(&key.as_str()));
        }

        let mut pool = editor.overlay(addition, &editor.node(&settings));
        // The NodePool was deleted, or has no valid settings.
        if matches!(node_pools, NodePools::Read(settings) if settings.frozen_pools.contains(&name)) {
            pool = freeze_pool(editor, &pool);
        }
        workload = editor.set(Some(&workload), &["pools", &name], Some(pool));
    }
    workload
}

fn disables_scale_down(pool: &Node) -> bool {
    pool.to_json()["scale_down"]["enabled"] == false
}

/// Reduces a pool that `ostler init` converted to the user's own additions, with a warning. `scale_down.enabled: false`
/// is kept, so that nodes which were never removed do not become removable.
fn remove_converted_settings(editor: TreeEditor, pool: &Node, cursor: &Cursor<'_>) -> Rc<Node> {
    let message =
        format!("{cursor} was converted from a NodePool, whose present settings apply in its place");
    cursor.warning_at_key(Code::NoEffect, message, "remove all but your own additions to the pool");

    let additions = editor.remove_keys(pool, |key| CONVERTED_KEYS.contains(&key));
    if disables_scale_down(pool) {
        return editor.overlay(Some(&editor.node(&json!({"scale_down": {"enabled": false}}))), &additions);
    }
    additions
}

/// Removes the disruption budgets that `ostler init` converted for a pool. They are named `POOL-NUMBER`.
fn remove_converted_budgets(editor: TreeEditor, workload: &Rc<Node>, pool: &str) -> Rc<Node> {
    let Some(budgets) = child(child(Some(workload), "scale_down"), "budgets") else {
        return workload.clone();
    };
    let is_converted = |name: &str| {
        name.rsplit_once('-').is_some_and(|(prefix, number)| prefix == pool && number.parse::<u32>().is_ok())
    };
    editor.set(Some(workload), &["scale_down", "budgets"], Some(editor.remove_keys(budgets, is_converted)))
}

/// Removes `replace_outdated: true` from the workload, with a warning. That setting replaces nodes whenever the
/// settings of their pool change, which could happen only because a new release of Ostler converts the same NodePool
/// differently.
fn remove_replace_outdated(editor: TreeEditor, workload: &Rc<Node>, cursor: &Cursor<'_>) -> Rc<Node> {
    let cursor = cursor.key("replace_outdated");
    if json_at(&cursor) != true {
        return workload.clone();
    }

    let message = format!(
        "{cursor} has no effect with `{FOLLOW_KEY}`: nodes are renewed when Karpenter reports their drift"
    );
    cursor.warning(Code::NoEffect, message, "remove it");
    editor.set(Some(workload), &["replace_outdated"], None)
}

/// Changes a pool so that it launches and replaces no nodes, and only its empty nodes are removed.
fn freeze_pool(editor: TreeEditor, pool: &Node) -> Rc<Node> {
    let overrides = json!({
        "limits": {"resources": {"nodes": 0}},
        "scale_down": {"utilization_threshold": 0, "consolidate": false},
        "template": {"node_pool": {"renew_drifted": false}},
    });
    let remaining =
        editor.remove_keys(pool, |key| RENEWAL_KEYS.contains(&key) || MINIMUM_KEYS.contains(&key));
    editor.overlay(Some(&editor.node(&overrides)), &remaining)
}

/// The settings of a fake NodePool, used to validate a file before the real NodePools have been read.
fn placeholder_node_pool() -> Json {
    let class = json!({"group": "karpenter.k8s.aws", "kind": "EC2NodeClass", "name": "any"});
    let template = json!({"node_class": class, "node_pool": {"name": "any", "followed": true}});
    json!({"max": 5000, "max_age": "720h", "requirements": [], "template": template})
}

/// The value at a cursor as JSON, or `null` if it is not set.
fn json_at(cursor: &Cursor<'_>) -> Json {
    cursor.node.map_or(Json::Null, Node::to_json)
}
