//! Turns observations of the NodePools into Ostler's configuration, without doing IO.
//!
//! The follower implements `follow_node_pools`: it converts a NodePool to a pool of Ostler whenever its inputs change.
//! If the conversion fails, the pool keeps the last valid settings. The pool of a deleted NodePool launches nothing,
//! and is removed only after its last machine.
//!
//! A [`Fleet`] summarizes Ostler's machines of one NodePool. A handover (`ostler handover`) transfers a NodePool from
//! Karpenter to Ostler. It overwrites the NodePool's limit and budgets with zero, and saves the user's values in
//! annotations, from which the conversion reads them.

use super::reader::{ClassLookup, Fleet, Observation, class_reference};
use super::saved_settings::{SavedSettings, State, ValidSettings};
use crate::karpenter::convert::{self, ConvertedNodePool, convert_followed};
use crate::karpenter::differences::Differences;
use crate::karpenter::installation::Installation;
use ostler_config::{Configuration, Diagnostics, NodePoolSettings, Severity};
use ostler_kube_client::fields::{name, text};
use ostler_model::kube::{CONVERTED_FROM, NODE_POOL, NodePoolDifference, label_value};
use ostler_model::{Millis, Timestamp, pluralize};
use ostler_provider_nodeclaims::{node_class, node_pool};
use serde_json::{Map, Value, json};
use std::collections::BTreeMap;

/// How long a deleted NodePool is kept at least. By then, a launch that began before the deletion has its NodeClaim.
const FORGET_AFTER: Millis = Millis::secs(60);

/// Combines the NodePools of one cluster with the configuration file that adds to them.
#[derive(Debug, Clone)]
pub struct Follower {
    /// The configuration as the file has it, without the settings from the NodePools.
    file: Configuration,
    saved_settings: SavedSettings,
    /// The NodePools of the last successful listing, apart from deleted ones. `None` before the first.
    listed: Option<BTreeMap<String, Attempt>>,
    /// Why the last listing failed. `None` if it succeeded.
    listing_error: Option<String>,
    /// When each remembered NodePool was first found to be deleted.
    deleted_since: BTreeMap<String, Timestamp>,
    /// Ostler's machines by the name of their NodePool, as they were last listed.
    fleets: BTreeMap<String, Fleet>,
    /// The URL of Karpenter's metrics, from the last observation.
    prices_url: Option<String>,
    /// The status of each node class, by the JSON text of its `nodeClassRef`.
    node_classes: BTreeMap<String, ostler_catalogue::NodeClass>,
    /// Karpenter's settings, from the last successful listing.
    installation: Installation,
    /// How Ostler treats the NodePools of that listing differently from Karpenter.
    differences: Vec<NodePoolDifference>,
}

/// The last attempt to convert a NodePool.
#[derive(Debug, Clone)]
struct Attempt {
    /// The [`conversion_input`]. The NodePool is converted again only when this changes.
    input: Value,
    /// Why the conversion failed. `None` if it succeeded.
    error: Option<String>,
    /// Why the NodePool's budgets are lost or cannot be read, if that is so.
    unknown_budgets: Option<String>,
    /// What the converter had to leave out.
    notes: Vec<String>,
}

impl Follower {
    /// Creates a follower from the configuration file and the settings that an earlier run has stored.
    pub fn new(file: Configuration, saved_settings: SavedSettings) -> Self {
        Self {
            file,
            saved_settings,
            listed: None,
            listing_error: None,
            deleted_since: BTreeMap::new(),
            fleets: BTreeMap::new(),
            prices_url: None,
            node_classes: BTreeMap::new(),
            installation: Installation::default(),
            differences: Vec::new(),
        }
    }

    /// A copy of the follower with another configuration file. Its next update converts all NodePools again.
    #[must_use]
    pub fn with_file(&self, file: Configuration) -> Self {
        let mut follower = Self { file, ..self.clone() };
        for attempt in follower.listed.iter_mut().flat_map(BTreeMap::values_mut) {
            attempt.input = Value::Null;
        }
        follower
    }

    /// The last valid settings of each NodePool, which the caller should store for the next run.
    pub const fn saved_settings(&self) -> &SavedSettings {
        &self.saved_settings
    }

    /// Whether the next poll must list Ostler's NodeClaims, because some of them may have no NodePool.
    pub fn needs_fleets(&self) -> bool {
        self.listed.is_none()
            || !self.deleted_since.is_empty()
            || self.fleets_without_settings().next().is_some()
    }

    /// Applies an observation.
    pub fn update(&mut self, observation: &Observation, now: Timestamp) {
        self.listing_error = observation.failure().map(str::to_owned);
        self.prices_url = observation.prices_url.clone();
        if let Some(fleets) = &observation.fleets {
            self.fleets = fleets.clone();
        }
        let Ok(node_pools) = &observation.node_pools else { return };
        self.installation = observation.installation.clone();

        // Convert the NodePools whose inputs have changed since the last listing.
        let mut earlier = self.listed.take().unwrap_or_default();
        let mut listed = BTreeMap::new();
        let mut differences = Differences::default();
        for node_pool in node_pools.iter().filter(|node_pool| state(node_pool) != State::Deleted) {
            let input = conversion_input(node_pool, observation);
            let attempt = match earlier.remove(name(node_pool)) {
                Some(attempt) if attempt.input == input => attempt,
                _ => {
                    let converted = self.convert(node_pool, observation, now);
                    Attempt {
                        error: converted.as_ref().err().cloned(),
                        unknown_budgets: node_pool::budgets(node_pool)
                            .err()
                            .or_else(|| schedule_error(node_pool)),
                        notes: converted.unwrap_or_default(),
                        input,
                    }
                }
            };
            differences.add(node_pool, &self.installation, &attempt.notes);
            listed.insert(name(node_pool).to_owned(), attempt);
        }
        self.differences = differences.into_vec();

        // A node class that cannot be read now keeps its earlier status, as long as a NodePool refers to it.
        for (key, class) in &observation.classes {
            if let ClassLookup::Found(class) = class {
                self.node_classes.insert(key.clone(), node_class::from_status(&class["status"]));
            }
        }
        self.node_classes.retain(|key, _| observation.classes.contains_key(key));

        for (pool_name, settings) in &mut self.saved_settings.0 {
            let node_pool = node_pools.iter().find(|node_pool| name(node_pool) == pool_name);
            settings.state = node_pool.map_or(State::Deleted, state);
        }
        self.forget_deleted(&listed, observation, now);
        self.listed = Some(listed);
    }

    /// Converts a NodePool, and remembers the result as its last valid settings. After an error, those are unchanged.
    /// Returns the converter's notes.
    fn convert(
        &mut self,
        node_pool: &Value,
        observation: &Observation,
        now: Timestamp,
    ) -> Result<Vec<String>, String> {
        let Some(following) = &self.file.following else { return Ok(Vec::new()) };
        let name = name(node_pool);
        let reference = class_reference(node_pool);
        let last = self.saved_settings.0.get(name);
        if last.is_none() && self.saved_settings.0.len() >= ostler_config::MAX_POOLS {
            return Err(format!("Ostler follows at most {} NodePools", ostler_config::MAX_POOLS));
        }

        // Fail if the user's limits or budgets are not known, so that the last valid settings stay.
        node_pool::limits(node_pool)?;
        // Do not fail for a saved budget of zero that may be either the handover's or the user's own. The last valid
        // budgets could remove nodes that the user wants to keep, so the NodePool is converted with scale-down
        // disabled.
        if !node_pool::budgets_may_be_overwritten(node_pool) {
            node_pool::budgets(node_pool)?;
        }
        // Without earlier settings, such a NodePool gets nodes and keeps all of them, as it does under Karpenter.
        if last.is_some()
            && let Some(why) = schedule_error(node_pool)
        {
            return Err(why);
        }

        let class_error =
            |why: &str| format!("{} {} {why}", text(&reference["kind"]), text(&reference["name"]));
        let class = match observation.classes.get(&reference.to_string()) {
            Some(ClassLookup::Found(class)) => Some(class.clone()),
            Some(ClassLookup::Unknown(why)) => return Err(class_error(why)),
            // If the class was readable before, keep the settings from it instead of falling back to defaults.
            Some(ClassLookup::Absent(why)) if last.is_some_and(|last| last.has_class) => {
                return Err(class_error(why));
            }
            // Karpenter can launch with a node class that Ostler may not read.
            Some(ClassLookup::Absent(_)) | None => None,
        };

        let has_class = class.is_some();
        let objects: Vec<Value> = class.into_iter().chain(observation.nodes.iter().cloned()).collect();
        let ConvertedNodePool { mut pool, budgets, notes } =
            convert_followed(node_pool, &objects, following.price_table(&self.file), &self.installation)?;

        let template = node_pool["spec"]["template"].clone();
        let mut changed_at = None;
        if let Some(last) = last {
            // Karpenter writes the hash of a new template a moment later, so a new hash also counts as a change.
            let hash = |pool: &Value| pool["template"]["node_pool"]["hash"].clone();
            let has_changed = last.template != template || hash(&last.pool) != hash(&pool);
            changed_at = if has_changed { format_time(now) } else { last.changed_at.clone() };

            // Only nodes show the GPU time slices, so keep the earlier value while the pool has none.
            let has_nodes =
                observation.nodes.iter().any(|node| node["metadata"]["labels"][NODE_POOL] == name);
            if !has_nodes
                && !has_changed
                && let Some(slices) = last.pool.get("time_slices")
            {
                pool["time_slices"] = slices.clone();
            }
        }

        // Validate this pool alone with the file, so that an error is attributed to its NodePool.
        let workload = convert::build_workload(
            Map::from_iter([(name.to_owned(), pool.clone())]),
            &[(name.to_owned(), budgets.clone())],
            &self.installation,
        );
        following
            .load_with(&NodePoolSettings { workload, ..NodePoolSettings::default() })
            .map_err(|diagnostics| first_error(&diagnostics))?;

        self.saved_settings.0.insert(
            name.to_owned(),
            ValidSettings { pool, budgets, template, has_class, state: state(node_pool), changed_at },
        );
        Ok(notes)
    }

    /// Removes the settings of NodePools that were deleted at least [`FORGET_AFTER`] ago, and have no machines left.
    fn forget_deleted(
        &mut self,
        listed: &BTreeMap<String, Attempt>,
        observation: &Observation,
        now: Timestamp,
    ) {
        let deleted = self.saved_settings.0.keys().filter(|name| !listed.contains_key(*name));
        self.deleted_since =
            deleted.map(|name| (name.clone(), *self.deleted_since.get(name).unwrap_or(&now))).collect();

        // An empty listing is not trusted as evidence that all NodePools were deleted.
        if listed.is_empty() {
            return;
        }
        let Some(fleets) = &observation.fleets else { return };
        for (name, since) in std::mem::take(&mut self.deleted_since) {
            if fleets.contains_key(&name) || now.since(since) < FORGET_AFTER {
                self.deleted_since.insert(name, since);
            } else {
                self.saved_settings.0.remove(&name);
            }
        }
    }

    /// The machines of NodePools whose settings Ostler has never had, or has lost.
    fn fleets_without_settings(&self) -> impl Iterator<Item = (&String, &Fleet)> {
        self.fleets.iter().filter(|(name, _)| !self.saved_settings.0.contains_key(*name))
    }

    /// Whether the NodePool is deleted. Before the first listing, this relies on the stored state.
    fn is_deleted(&self, name: &str) -> bool {
        match &self.listed {
            Some(listed) => !listed.contains_key(name),
            None => self.saved_settings.0.get(name).is_some_and(|settings| settings.state == State::Deleted),
        }
    }

    /// The current settings from all NodePools. The configuration changes only if these or the file change.
    pub fn settings(&self) -> NodePoolSettings {
        let mut pools = Map::new();
        let mut budgets = Vec::new();
        for (name, settings) in &self.saved_settings.0 {
            let mut pool = settings.pool.clone();
            let attempt = self.listed.as_ref().and_then(|listed| listed.get(name));
            let is_current = attempt.is_some_and(|attempt| attempt.error.is_none());
            if !is_current {
                // A node that is launched with outdated settings would drift too, so replace none.
                pool["template"]["node_pool"]["renew_drifted"] = false.into();
            } else if let Some(changed_at) = &settings.changed_at {
                pool["template"]["node_pool"]["changed_at"] = changed_at.as_str().into();
            }
            pools.insert(name.clone(), pool);
            budgets.push((name.clone(), settings.budgets.clone()));
        }

        // Machines without known settings get a placeholder pool, which removes at most one node at a time.
        for (name, fleet) in self.fleets_without_settings() {
            pools.insert(name.clone(), placeholder_pool(name, fleet, self.is_deleted(name)));
            budgets.push((name.clone(), vec![json!({"nodes": "1"})]));
        }

        let with_karpenter =
            self.saved_settings.0.iter().filter(|(_, settings)| settings.state == State::WithKarpenter);
        NodePoolSettings {
            scaled_by_karpenter: with_karpenter.map(|(name, _)| name.clone()).collect(),
            // The pools that launch nothing: those of deleted NodePools, and the placeholders.
            frozen_pools: pools
                .keys()
                .filter(|name| self.is_deleted(name) || !self.saved_settings.0.contains_key(*name))
                .cloned()
                .collect(),
            workload: convert::build_workload(pools, &budgets, &self.installation),
            differences: self.differences.clone(),
            prices_url: self.prices_url.clone(),
            node_classes: self.node_classes.clone(),
            warnings: self
                .warnings()
                .into_iter()
                .map(|warning| warning.replace(char::is_control, " "))
                .collect(),
        }
    }

    /// The warnings for `ostler status` about failed listings, invalid NodePools and deleted NodePools.
    fn warnings(&self) -> Vec<String> {
        let mut warnings = Vec::new();
        if let Some(why) = &self.listing_error {
            warnings.push(format!("The NodePools keep their last good settings: {why} [OSTLER-P630]"));
        }
        let Some(listed) = &self.listed else { return warnings };

        for (name, attempt) in listed {
            let Some(why) = attempt.error.as_ref().or(attempt.unknown_budgets.as_ref()) else { continue };
            let consequence = if attempt.error.is_none() {
                "keeps all of its nodes"
            } else if self.saved_settings.0.contains_key(name) {
                "keeps its last good settings"
            } else {
                "gets no node from Ostler"
            };
            warnings
                .push(format!("NodePool {name} {consequence} until this is corrected: {why} [OSTLER-P631]"));
        }
        for (name, fleet) in self.fleets.iter().filter(|(name, _)| self.is_deleted(name)) {
            warnings.push(format!(
                "NodePool {name} was deleted, so Ostler launches nothing for it, and removes only its empty nodes. It still has {}. \
                 Restore it, or move their pods with `ostler drain` [OSTLER-P632]",
                pluralize(fleet.size, "node")
            ));
        }
        if listed.is_empty() && self.listing_error.is_none() {
            warnings.push("The cluster has no NodePool, so Ostler launches nothing for them. Create or restore one [OSTLER-P632]".to_owned());
        }
        warnings
    }

    /// The file's configuration, merged with the current settings from the NodePools.
    ///
    /// # Errors
    /// The NodePools together contradict the file.
    pub fn configuration(&self) -> Result<Configuration, String> {
        let Some(following) = &self.file.following else { return Ok(self.file.clone()) };
        following
            .load_with(&self.settings())
            .map(|loaded| loaded.configuration)
            .map_err(|diagnostics| diagnostics.to_string())
    }
}

/// Which autoscaler scales a listed NodePool: Ostler after a handover, and Karpenter otherwise. A NodePool that is
/// being deleted counts as deleted.
fn state(node_pool: &Value) -> State {
    if !node_pool["metadata"]["deletionTimestamp"].is_null() {
        return State::Deleted;
    }
    if node_pool::is_handed_over(node_pool) { State::HandedOver } else { State::WithKarpenter }
}

fn schedule_error(node_pool: &Value) -> Option<String> {
    let schedule = convert::unreadable_schedule(node_pool)?;
    Some(format!("the schedule `{schedule}` of a budget is no cron expression such as `0 9 * * mon-fri`"))
}

/// Everything that the conversion of a NodePool depends on. The status is left out, because it changes with every node.
fn conversion_input(node_pool: &Value, observation: &Observation) -> Value {
    let class = match observation.classes.get(&class_reference(node_pool).to_string()) {
        Some(ClassLookup::Found(class)) => json!({"spec": class["spec"]}),
        Some(ClassLookup::Absent(why) | ClassLookup::Unknown(why)) => json!(why),
        None => Value::Null,
    };
    let nodes = observation
        .nodes
        .iter()
        .map(|node| &node["metadata"]["labels"])
        .filter(|labels| labels[NODE_POOL] == name(node_pool));
    let nodes: Vec<_> = nodes.collect();
    json!([
        node_pool["spec"],
        node_pool["metadata"]["annotations"],
        class,
        nodes,
        observation.installation.node_repair
    ])
}

/// A placeholder pool for machines whose NodePool has no known settings. It allows every instance type, so that the
/// machines are not treated as those of a removed pool.
fn placeholder_pool(name: &str, fleet: &Fleet, is_deleted: bool) -> Value {
    let mut pool = json!({
        "max": convert::NODES_MAX,
        "requirements": [],
        "labels": {CONVERTED_FROM: label_value(name), NODE_POOL: label_value(name)},
        "template": {"node_class": fleet.node_class, "node_pool": {"name": name, "followed": true}},
    });
    // A NodePool that still exists may be configured to keep even its empty nodes.
    if !is_deleted {
        pool["scale_down"]["enabled"] = false.into();
    }
    pool
}

fn first_error(diagnostics: &Diagnostics) -> String {
    let first = diagnostics.all.iter().find(|diagnostic| diagnostic.severity == Severity::Error);
    first.map_or_else(|| diagnostics.to_string(), |error| error.message.clone())
}

/// Formats a timestamp in RFC 3339, rounded down to seconds.
fn format_time(at: Timestamp) -> Option<String> {
    Some(k8s_openapi::jiff::Timestamp::from_second((at.0 / 1000).cast_signed()).ok()?.to_string())
}
