//! From looks at a cluster to configurations. Pure.

use super::memory::{Good, Memory, State};
use super::reader::{Class, Fleet, Look, class_of};
use crate::karpenter::convert;
use ostler_config::{Configuration, Diagnostics, NodePoolSettings, Severity};
use ostler_kube_client::fields::{name, text};
use ostler_model::kube::{CONVERTED_FROM, NODE_POOL, label_value};
use ostler_model::{Millis, Timestamp, counted};
use ostler_provider_nodeclaims::{node_class, node_pool};
use serde_json::{Map, Value, json};
use std::collections::BTreeMap;

/// A configuration has at most so many pools with `requirements`.
const POOLS_MAX: usize = 200;
/// A launch that began before its NodePool was deleted has a NodeClaim by then.
const FORGET_AFTER: Millis = Millis::secs(60);

/// The NodePools of one cluster, and the file that adds to them.
#[derive(Debug, Clone)]
pub struct Follower {
    file: Configuration,
    memory: Memory,
    /// The NodePools of the last good list. `None` before the first.
    listed: Option<BTreeMap<String, Attempt>>,
    /// Why the last list failed.
    failure: Option<String>,
    deleted_since: BTreeMap<String, Timestamp>,
    fleets: BTreeMap<String, Fleet>,
    prices_url: Option<String>,
    node_classes: BTreeMap<String, ostler_catalogue::NodeClass>,
}

/// The last conversion of a NodePool.
#[derive(Debug, Clone)]
struct Attempt {
    /// What it was made from.
    input: Value,
    problem: Option<String>,
    /// Why it was converted without its budgets.
    unknown_budgets: Option<String>,
}

impl Follower {
    pub fn new(file: Configuration, memory: Memory) -> Self {
        Self {
            file,
            memory,
            listed: None,
            failure: None,
            deleted_since: BTreeMap::new(),
            fleets: BTreeMap::new(),
            prices_url: None,
            node_classes: BTreeMap::new(),
        }
    }

    /// The same follower with another file. The next look converts all NodePools again.
    #[must_use]
    pub fn with_file(&self, file: Configuration) -> Self {
        let mut other = Self { file, ..self.clone() };
        other.listed.iter_mut().flatten().for_each(|(_, attempt)| attempt.input = Value::Null);
        other
    }

    pub const fn memory(&self) -> &Memory {
        &self.memory
    }

    /// Whether the next look must list Ostler's NodeClaims, because some may have no NodePool.
    pub fn needs_fleets(&self) -> bool {
        self.listed.is_none() || !self.deleted_since.is_empty() || self.orphans().next().is_some()
    }

    /// Takes in a look. Returns the notes of the converter on the NodePools that have changed.
    pub fn take(&mut self, look: &Look, now: Timestamp) -> Vec<String> {
        self.failure = look.failure().map(str::to_owned);
        self.prices_url = look.prices_url.clone();
        if let Some(fleets) = &look.fleets {
            self.fleets = fleets.clone();
        }
        let Ok(node_pools) = &look.node_pools else { return Vec::new() };

        let mut earlier = self.listed.take().unwrap_or_default();
        let (mut listed, mut notes) = (BTreeMap::new(), Vec::new());
        for node_pool in node_pools.iter().filter(|one| state(one) != State::Deleted) {
            let input = input(node_pool, look);
            let same = earlier.remove(name(node_pool)).filter(|attempt| attempt.input == input);
            let attempt = same.unwrap_or_else(|| Attempt {
                problem: self.convert(node_pool, look, now, &mut notes).err(),
                unknown_budgets: node_pool::budgets(node_pool).err(),
                input,
            });
            listed.insert(name(node_pool).to_owned(), attempt);
        }

        for (key, class) in &look.classes {
            if let Class::Found(class) = class {
                self.node_classes.insert(key.clone(), node_class::of_status(&class["status"]));
            }
        }
        self.node_classes.retain(|key, _| look.classes.contains_key(key));

        for (own, good) in &mut self.memory.0 {
            good.state = node_pools.iter().find(|one| name(one) == own).map_or(State::Deleted, state);
        }
        self.forget_deleted(&listed, look, now);
        self.listed = Some(listed);
        notes
    }

    /// Replaces the last good settings of a NodePool, or says why it cannot.
    fn convert(
        &mut self,
        node_pool: &Value,
        look: &Look,
        now: Timestamp,
        notes: &mut Vec<String>,
    ) -> Result<(), String> {
        let Some(following) = &self.file.following else { return Ok(()) };
        let (name, reference) = (name(node_pool), class_of(node_pool));
        let last = self.memory.0.get(name);
        if last.is_none() && self.memory.0.len() >= POOLS_MAX {
            return Err(format!("Ostler follows at most {POOLS_MAX} NodePools"));
        }
        node_pool::limits(node_pool)?;
        // A saved zero may also be the user's own, so the last good budgets could remove nodes against their will. Such a
        // NodePool is converted without budgets, which keeps all of its nodes.
        if !node_pool::budgets_may_be_overwritten(node_pool) {
            node_pool::budgets(node_pool)?;
        }

        let about_class =
            |why: &str| format!("{} {} {why}", text(&reference["kind"]), text(&reference["name"]));
        let class = match look.classes.get(&reference.to_string()) {
            Some(Class::Found(class)) => Some(class.clone()),
            Some(Class::Unknown(why)) => return Err(about_class(why)),
            Some(Class::Absent(why)) if last.is_some_and(|last| last.has_class) => {
                return Err(about_class(why));
            }
            // Karpenter can launch with a node class that Ostler may not read.
            Some(Class::Absent(_)) | None => None,
        };

        let has_class = class.is_some();
        let objects: Vec<Value> = class.into_iter().chain(look.nodes.iter().cloned()).collect();
        let mut own_notes = Vec::new();
        let (mut pool, budgets) =
            convert::followed(node_pool, &objects, following.prices(&self.file), &mut own_notes)?;

        let template = node_pool["spec"]["template"].clone();
        let mut changed_at = None;
        if let Some(last) = last {
            // Karpenter writes the hash of a new template a moment later.
            let hash = |pool: &Value| pool["template"]["node_pool"]["hash"].clone();
            let has_changed = last.template != template || hash(&last.pool) != hash(&pool);
            changed_at = if has_changed { time(now) } else { last.changed_at.clone() };

            // Only nodes show the time slices, and the pool may have none at the moment.
            let has_nodes = look.nodes.iter().any(|node| node["metadata"]["labels"][NODE_POOL] == name);
            if let Some(slices) = last.pool.get("time_slices").filter(|_| !has_nodes && !has_changed) {
                pool["time_slices"] = slices.clone();
            }
        }

        let alone = convert::workload(
            Map::from_iter([(name.to_owned(), pool.clone())]),
            &[(name.to_owned(), budgets.clone())],
        );
        following
            .with(&NodePoolSettings { workload: alone, ..NodePoolSettings::default() })
            .map_err(|all| first_error(&all))?;

        self.memory.0.insert(
            name.to_owned(),
            Good { pool, budgets, template, has_class, state: state(node_pool), changed_at },
        );
        notes.extend(own_notes);
        Ok(())
    }

    /// A pool is removed only on the evidence of a list that has other NodePools, and only after its last machine.
    fn forget_deleted(&mut self, listed: &BTreeMap<String, Attempt>, look: &Look, now: Timestamp) {
        let deleted = self.memory.0.keys().filter(|name| !listed.contains_key(*name));
        self.deleted_since =
            deleted.map(|name| (name.clone(), *self.deleted_since.get(name).unwrap_or(&now))).collect();

        let Some(fleets) = look.fleets.as_ref().filter(|_| !listed.is_empty()) else { return };
        self.deleted_since.retain(|name, since| {
            let stays = fleets.contains_key(name) || now.since(*since) < FORGET_AFTER;
            if !stays {
                self.memory.0.remove(name);
            }
            stays
        });
    }

    /// Machines of NodePools whose settings Ostler has never had, or has lost.
    fn orphans(&self) -> impl Iterator<Item = (&String, &Fleet)> {
        self.fleets.iter().filter(|(name, _)| !self.memory.0.contains_key(*name))
    }

    fn is_deleted(&self, name: &str) -> bool {
        match &self.listed {
            Some(listed) => !listed.contains_key(name),
            None => self.memory.0.get(name).is_some_and(|good| good.state == State::Deleted),
        }
    }

    /// What the NodePools say now. The configuration changes only if this or the file does.
    pub fn settings(&self) -> NodePoolSettings {
        let (mut pools, mut budgets) = (Map::new(), Vec::new());
        for (name, good) in &self.memory.0 {
            let mut pool = good.pool.clone();
            let is_current =
                self.listed.as_ref().and_then(|all| all.get(name)).is_some_and(|one| one.problem.is_none());
            match &good.changed_at {
                // With older settings, a new node would have drifted too.
                _ if !is_current => pool["template"]["node_pool"]["renew_drifted"] = false.into(),
                Some(at) => pool["template"]["node_pool"]["changed_at"] = at.as_str().into(),
                None => {}
            }
            pools.insert(name.clone(), pool);
            budgets.push((name.clone(), good.budgets.clone()));
        }

        for (name, fleet) in self.orphans() {
            pools.insert(name.clone(), pool_of_orphans(name, fleet, self.is_deleted(name)));
            budgets.push((name.clone(), vec![json!({"nodes": "1"})]));
        }

        let with_karpenter = self.memory.0.iter().filter(|(_, good)| good.state == State::WithKarpenter);
        NodePoolSettings {
            with_karpenter: with_karpenter.map(|(name, _)| name.clone()).collect(),
            closed: pools
                .keys()
                .filter(|name| self.is_deleted(name) || !self.memory.0.contains_key(*name))
                .cloned()
                .collect(),
            workload: convert::workload(pools, &budgets),
            prices_url: self.prices_url.clone(),
            node_classes: self.node_classes.clone(),
            warnings: self
                .warnings()
                .into_iter()
                .map(|warning| warning.replace(char::is_control, " "))
                .collect(),
        }
    }

    fn warnings(&self) -> Vec<String> {
        let mut all = Vec::new();
        if let Some(why) = &self.failure {
            all.push(format!("The NodePools keep their last good settings: {why} [OSTLER-P630]"));
        }
        let Some(listed) = &self.listed else { return all };

        for (name, attempt) in listed {
            let Some(why) = attempt.problem.as_ref().or(attempt.unknown_budgets.as_ref()) else { continue };
            let meanwhile = if attempt.problem.is_none() {
                "keeps all of its nodes"
            } else if self.memory.0.contains_key(name) {
                "keeps its last good settings"
            } else {
                "gets no node from Ostler"
            };
            all.push(format!("NodePool {name} {meanwhile} until this is corrected: {why} [OSTLER-P631]"));
        }
        for (name, fleet) in self.fleets.iter().filter(|(name, _)| self.is_deleted(name)) {
            all.push(format!(
                "NodePool {name} was deleted, so Ostler launches nothing for it, and removes only its empty nodes. It still has {}. \
                 Restore it, or move their pods with `ostler drain` [OSTLER-P632]",
                counted(fleet.size, "node")
            ));
        }
        if listed.is_empty() && self.failure.is_none() {
            all.push("The cluster has no NodePool, so Ostler launches nothing for them. Create or restore one [OSTLER-P632]".to_owned());
        }
        all
    }

    /// # Errors
    /// The NodePools together contradict the file.
    pub fn configuration(&self) -> Result<Configuration, String> {
        let Some(following) = &self.file.following else { return Ok(self.file.clone()) };
        following
            .with(&self.settings())
            .map(|loaded| loaded.configuration)
            .map_err(|mistakes| mistakes.to_string())
    }
}

fn state(node_pool: &Value) -> State {
    if !node_pool["metadata"]["deletionTimestamp"].is_null() {
        return State::Deleted;
    }
    if node_pool::is_handed_over(node_pool) { State::HandedOver } else { State::WithKarpenter }
}

/// All that the conversion of a NodePool depends on. Its status changes with every node, and is left out.
fn input(node_pool: &Value, look: &Look) -> Value {
    let class = match look.classes.get(&class_of(node_pool).to_string()) {
        Some(Class::Found(class)) => json!({"spec": class["spec"]}),
        Some(Class::Absent(why) | Class::Unknown(why)) => json!(why),
        None => Value::Null,
    };
    let nodes = look
        .nodes
        .iter()
        .map(|node| &node["metadata"]["labels"])
        .filter(|labels| labels[NODE_POOL] == name(node_pool));
    json!([node_pool["spec"], node_pool["metadata"]["annotations"], class, nodes.collect::<Vec<_>>()])
}

/// It has the offerings of its machines, so that these do not count as those of a removed pool. A NodePool that still exists
/// may want to keep even its empty nodes.
fn pool_of_orphans(name: &str, fleet: &Fleet, is_deleted: bool) -> Value {
    let mut pool = json!({
        "max": convert::NODES_MAX,
        "requirements": [],
        "labels": {CONVERTED_FROM: label_value(name), NODE_POOL: label_value(name)},
        "template": {"node_class": fleet.node_class, "node_pool": {"name": name, "followed": true}},
    });
    if !is_deleted {
        pool["scale_down"]["enabled"] = false.into();
    }
    pool
}

fn first_error(mistakes: &Diagnostics) -> String {
    let first = mistakes.all.iter().find(|one| one.severity == Severity::Error);
    first.map_or_else(|| mistakes.to_string(), |error| error.message.clone())
}

fn time(at: Timestamp) -> Option<String> {
    Some(k8s_openapi::jiff::Timestamp::from_second((at.0 / 1000).cast_signed()).ok()?.to_string())
}
