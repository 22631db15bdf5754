//! Puts the settings of NodePools into the tree of a file, so that both are checked like any other configuration.

use super::{Following, NodePools};
use crate::reader::cursor::Cursor;
use crate::reader::diagnostic::{Code, Place};
use crate::reader::file::File;
use crate::reader::yaml::{Entry, Node, Value};
use ostler_model::kube::CONVERTED_FROM;
use serde_json::{Value as Json, json};
use std::rc::Rc;

const SETTING: &str = "follow_node_pools";
/// `ostler init` gives the provider this name too, so the same NodeClaims are found with and without following.
const PROVIDER: &str = "karpenter";
/// What `ostler init` writes into a pool. In a converted file, these would hide each later change of the NodePool.
const CONVERTED: [&str; 18] = [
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
const RENEWALS: [&str; 3] = ["max_age", "drain_first", "renewal_room"];
const MINIMUMS: [&str; 3] = ["min", "schedule", "headroom"];

/// A file with the NodePools in it.
pub(crate) struct Merged {
    pub(crate) root: Rc<Node>,
    pub(crate) following: Following,
    /// For `ostler status`.
    pub(crate) warnings: Vec<String>,
}

/// `None` if no workload follows NodePools.
pub(crate) fn merge(root: &Rc<Node>, file: &File<'_>, node_pools: NodePools<'_>) -> Option<Merged> {
    let top = Cursor::root(file, Some(root));
    let (workloads, providers) = (top.key("workloads"), top.key("providers"));
    let at = follower(&workloads)?;
    let provider = provider_name(&providers, &at);
    let tree = Tree(at.key(SETTING).key_at);

    let mut warnings = Vec::new();
    let workload = tree.workload(&at, &provider, node_pools, &mut warnings);
    let root = tree.put(Some(root), &["workloads", at.key], Some(workload));

    let mut usual = json!({"type": "nodeclaims"});
    if !providers.key(&provider).key("type").is_set() {
        for key in ["kubeconfig", "context"] {
            usual[key] = json_at(&at.key(key));
        }
    }
    if let NodePools::Read(settings) = node_pools {
        usual["prices_url"] = json!(settings.prices_url);
    }
    let section = tree.over(child(child(Some(&root), "providers"), &provider), &tree.node(&usual));

    let following = Following {
        workload: at.key.into(),
        provider: provider.as_str().into(),
        takes_any_scheduler: !at.key("schedulers").is_set(),
        node_classes: Default::default(),
        with_karpenter: Default::default(),
        source: Default::default(),
    };
    Some(Merged {
        root: tree.put(Some(&root), &["providers", &provider], Some(section)),
        following,
        warnings,
    })
}

fn follower<'a>(workloads: &'a Cursor<'_>) -> Option<Cursor<'a>> {
    let follows =
        |at: &Cursor<'_>| json_at(&at.key(SETTING)) == true && json_at(&at.key("kind")) == "kubernetes";
    let mut all = workloads.entries()?.filter(follows);
    let first = all.next()?;

    for other in all {
        let at = other.key(SETTING);
        at.error(
            Code::Conflict,
            format!("{at} is set, but {first} follows NodePools too"),
            "run an Ostler for each cluster",
        );
    }
    Some(first)
}

/// The file's only provider of NodeClaims, or else the one of the usual name.
fn provider_name(providers: &Cursor<'_>, workload: &Cursor<'_>) -> String {
    let makes_claims = |at: &Cursor<'_>| json_at(&at.key("type")) == "nodeclaims";
    let names: Vec<&str> =
        providers.entries().into_iter().flatten().filter(makes_claims).map(|at| at.key).collect();
    if let [only] = names[..] {
        return only.to_owned();
    }

    // A section of the usual name needs no `type`.
    let usual = providers.key(PROVIDER);
    let is_clear =
        if usual.is_set() { makes_claims(&usual) || !usual.key("type").is_set() } else { names.is_empty() };
    if !is_clear {
        let at = workload.key(SETTING);
        let hint = format!(
            "give the name `{PROVIDER}` to the provider of type `nodeclaims` that launches their nodes"
        );
        at.error(
            Code::Conflict,
            format!("{at} is set, but it is not clear which provider the NodePools have"),
            hint,
        );
    }
    PROVIDER.to_owned()
}

/// What a pool of the file is to the NodePools.
#[derive(PartialEq, Eq)]
enum Role {
    /// It adds to the NodePool of its name.
    Addition,
    /// `ostler init` has made it of the NodePool of its name.
    Copy,
    /// It has nothing to do with them.
    Own,
}

impl Role {
    fn of(name: &str, pool: &Json, provider: &str) -> Self {
        if pool["template"]["node_pool"]["name"] == name || pool["labels"][CONVERTED_FROM] == name {
            return Self::Copy;
        }

        let is_complete = pool["provider"] != provider || !pool["template"]["node_class"].is_null();
        if !pool["provider"].is_null() && is_complete { Self::Own } else { Self::Addition }
    }
}

/// Edits the tree of a file. What it adds has this place.
#[derive(Clone, Copy)]
struct Tree(Place);

impl Tree {
    fn workload(
        self,
        at: &Cursor<'_>,
        provider: &str,
        node_pools: NodePools<'_>,
        warnings: &mut Vec<String>,
    ) -> Rc<Node> {
        let mut given = match node_pools {
            NodePools::Read(settings) if settings.workload.is_object() => settings.workload.clone(),
            _ => json!({}),
        };
        let mut converted = given["pools"].as_object().cloned().unwrap_or_default();
        given["pools"] = json!({});

        let (mut workload, written) =
            (Rc::new(self.section(at.node.map(entries).unwrap_or_default())), at.key("pools"));
        let mut additions = Vec::new();
        for pool in written.entries().into_iter().flatten() {
            let (name, node) = (pool.key, child(child(Some(&workload), "pools"), pool.key).cloned());
            let role = Role::of(name, &json_at(&pool), provider);
            if role == Role::Own {
                if converted.remove(name).is_some() {
                    warnings.push(format!("NodePool {name} is not followed, because the file has a pool of that name. Remove its `provider` and `template` [OSTLER-P633]"));
                }
                continue;
            }

            workload = self.put(Some(&workload), &["pools", name], None);
            if matches!(node_pools, NodePools::Unknown) {
                converted.insert(name.to_owned(), any_node_pool());
            }
            if role == Role::Copy {
                workload = self.without_budgets_of(&workload, name);
                additions.push((name, node.map(|node| self.without_converted(&node, &pool))));
            } else if converted.contains_key(name) {
                additions.push((name, node));
            } else {
                warnings.push(format!("The file has settings for pool {name}, but no NodePool of that name is followed [OSTLER-P633]"));
            }
        }

        let mut workload = self.without_replace_outdated(&self.over(Some(&workload), &self.node(&given)), at);
        let keeps_all = json_at(&at.key("scale_down").key("enabled")) == false;
        for (name, mut settings) in converted {
            settings["provider"] = provider.into();
            let addition = additions.iter().find(|(own, _)| *own == name).and_then(|(_, node)| node.as_ref());
            if keeps_all || addition.is_some_and(|node| node.to_json()["scale_down"]["enabled"] == false) {
                settings
                    .as_object_mut()
                    .into_iter()
                    .for_each(|all| all.retain(|key, _| !RENEWALS.contains(&&**key)));
            }

            let mut pool = self.over(addition, &self.node(&settings));
            if matches!(node_pools, NodePools::Read(settings) if settings.closed.contains(&name)) {
                pool = self.closed(&pool);
            }
            workload = self.put(Some(&workload), &["pools", &name], Some(pool));
        }
        workload
    }

    /// What the user has added to a converted pool. One whose nodes are never removed stays so.
    fn without_converted(self, pool: &Node, at: &Cursor<'_>) -> Rc<Node> {
        let message =
            format!("{at} was converted from a NodePool, whose present settings apply in its place");
        at.file.warning(Code::NoEffect, at.key_at, message, "remove all but your own additions to the pool");

        let added = self.without(pool, |key| CONVERTED.contains(&key));
        if pool.to_json()["scale_down"]["enabled"] == false {
            return self.over(Some(&self.node(&json!({"scale_down": {"enabled": false}}))), &added);
        }
        added
    }

    /// `ostler init` numbers the budgets of a pool.
    fn without_budgets_of(self, workload: &Rc<Node>, pool: &str) -> Rc<Node> {
        let Some(budgets) = child(child(Some(workload), "scale_down"), "budgets") else {
            return workload.clone();
        };
        let is_converted = |name: &str| {
            name.rsplit_once('-').is_some_and(|(own, n)| own == pool && n.parse::<u32>().is_ok())
        };
        self.put(Some(workload), &["scale_down", "budgets"], Some(self.without(budgets, is_converted)))
    }

    /// The same NodePool may be converted differently by another release, and that must not replace its nodes.
    fn without_replace_outdated(self, workload: &Rc<Node>, at: &Cursor<'_>) -> Rc<Node> {
        let at = at.key("replace_outdated");
        if json_at(&at) != true {
            return workload.clone();
        }

        let message = format!(
            "{at} has no effect with `{SETTING}`: nodes are renewed when Karpenter reports their drift"
        );
        at.warning(Code::NoEffect, message, "remove it");
        self.put(Some(workload), &["replace_outdated"], None)
    }

    fn closed(self, pool: &Node) -> Rc<Node> {
        let only_empties = json!({
            "limits": {"resources": {"nodes": 0}},
            "scale_down": {"utilization_threshold": 0, "consolidate": false},
            "template": {"node_pool": {"renew_drifted": false}},
        });
        let rest = self.without(pool, |key| RENEWALS.contains(&key) || MINIMUMS.contains(&key));
        self.over(Some(&self.node(&only_empties)), &rest)
    }

    /// Sections are merged, and any other value of `upper` replaces that of `lower`.
    fn over(self, upper: Option<&Rc<Node>>, lower: &Rc<Node>) -> Rc<Node> {
        let Some(upper) = upper.filter(|node| !matches!(node.value, Value::Null)) else {
            return lower.clone();
        };
        if !matches!((&upper.value, &lower.value), (Value::Map(_), Value::Map(_))) {
            return upper.clone();
        }

        let merged = entries(upper).into_iter().map(|entry| match child(Some(lower), &entry.key) {
            Some(below) => Entry { value: self.over(Some(&entry.value), below), ..entry },
            None => entry,
        });
        Rc::new(Tree(upper.at).section(merged.chain(entries(lower))))
    }

    /// Sets or removes the value at a path. What is no section stays, so that it is reported.
    fn put(self, section: Option<&Rc<Node>>, path: &[&str], value: Option<Rc<Node>>) -> Rc<Node> {
        if let Some(other) = section.filter(|node| !matches!(node.value, Value::Map(_) | Value::Null)) {
            return other.clone();
        }
        let key = path[0];
        let value =
            if path.len() > 1 { Some(self.put(child(section, key), &path[1..], value)) } else { value };

        let mut all = section.map(|node| entries(node)).unwrap_or_default();
        match (all.iter().position(|entry| entry.key == key), value) {
            (Some(n), Some(value)) => all[n].value = value,
            (Some(n), None) => _ = all.remove(n),
            (None, Some(value)) => all.push(Entry { key: key.to_owned(), key_at: self.0, value }),
            (None, None) => {}
        }
        Rc::new(Tree(section.map_or(self.0, |node| node.at)).section(all))
    }

    fn without(self, section: &Node, is_dropped: impl Fn(&str) -> bool) -> Rc<Node> {
        Rc::new(self.section(entries(section).into_iter().filter(|entry| !is_dropped(&entry.key))))
    }

    /// The first of two equal keys counts.
    fn section(self, entries: impl IntoIterator<Item = Entry>) -> Node {
        Node::new(self.0, Value::Map(entries.into_iter().collect()))
    }

    fn node(self, value: &Json) -> Rc<Node> {
        Node::of_json(value, self.0)
    }
}

/// Stands for a NodePool while only the file is checked.
fn any_node_pool() -> Json {
    let class = json!({"group": "karpenter.k8s.aws", "kind": "EC2NodeClass", "name": "any"});
    let template = json!({"node_class": class, "node_pool": {"name": "any", "followed": true}});
    json!({"max": 5000, "max_age": "720h", "requirements": [], "template": template})
}

fn json_at(at: &Cursor<'_>) -> Json {
    at.node.map_or(Json::Null, Node::to_json)
}

fn child<'n>(section: Option<&'n Rc<Node>>, key: &str) -> Option<&'n Rc<Node>> {
    Some(&section?.entry(key)?.value)
}

fn entries(section: &Node) -> Vec<Entry> {
    if let Value::Map(map) = &section.value { map.entries.clone() } else { Vec::new() }
}
