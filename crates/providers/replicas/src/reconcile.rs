//! Decides how a replica group must change to serve the pending launches and terminations.
//!
//! The [`Ledger`] is Ostler's stored list of a group's waiting launches and machines. One pass of [`Ledger::reconcile`]
//! compares the ledger with the group's members (the pods or instances that the service lists), applies the requests,
//! and computes the new replica count and the members to remove. It does no IO: the provider stores the ledger and
//! applies the result.
//!
//! A member becomes a *machine* when it is *assigned* to a waiting launch, or when it is *adopted*: recorded without a
//! launch. A member that is neither, and that the new count has no room for, is a *spare*. A *caller* is a `launch`
//! call that is waiting for its machine. The launch stays in the ledger when its caller times out, because the call is
//! normally retried.

use crate::group::{Group, Member, Replacements, ResizeMode, Rules, Stage};
use crate::ledger::{Ledger, RemovalState, WaitingLaunch, parse_launch_token};
use ostler_model::{CloudId, LaunchToken, Millis, Timestamp};
use ostler_provider::{LaunchSpec, ProviderError};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// How long removed machines stay in the ledger. This is ample, since a launch is retried within minutes.
pub(crate) const REMOVED_RETENTION: Millis = Millis::secs(3600);
/// How long a launch must be without a caller before a new launch may take over its replica. Callers retry within
/// seconds.
const TAKEOVER_AFTER: Millis = Millis::secs(10);
/// The time within which a healthy service creates a member after the count was raised.
const MEMBER_CREATION_TIME: Millis = Millis::secs(10);
/// A member that is up, and is older than [`Rules::adoption_grace`] plus this time, may be running work. It is never
/// removed as a spare.
const MAY_BE_BUSY_AFTER: Millis = Millis::secs(25);

/// The launches, terminations and cancellations that one reconcile pass has to process.
#[derive(Debug, Clone, Default)]
pub struct Requests {
    /// The launches for which a caller is waiting now.
    pub launches: BTreeSet<LaunchToken>,
    /// The specification of each launch, including launches whose callers have stopped waiting.
    pub specs: BTreeMap<LaunchToken, Arc<LaunchSpec>>,
    /// The machines to terminate. Ids that are not active machines of the group are ignored.
    pub terminations: BTreeSet<CloudId>,
    /// The launches to withdraw, unless they already have a machine.
    pub cancellations: BTreeSet<LaunchToken>,
    /// For each launch without a caller, the time since its last caller stopped waiting.
    pub unattended: BTreeMap<LaunchToken, Millis>,
    /// The time since this process first reconciled the group. A launch from before a restart is missing from
    /// `unattended`, and counts as unattended for at most this long.
    pub uptime: Millis,
}

/// What the provider must do, once it has stored the ledger.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Decision {
    /// The new replica count, with the removals already subtracted.
    pub replicas: i64,
    /// The members that the service must remove.
    pub remove: Vec<CloudId>,
    /// The members that this pass has assigned to a launch.
    pub assigned: Vec<(CloudId, LaunchToken)>,
    /// Launches that will get no machine.
    pub refused: Vec<(LaunchToken, Refusal)>,
}

/// Why a launch gets no machine.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Refusal {
    /// The group is at its maximum.
    Full,
    /// A later attempt for the same instance record (Ostler's stored state of one machine) is already waiting.
    Replaced,
    /// The service has created no member within this time, and has reported no reason.
    TimedOut(Millis),
    /// The service has reported this error.
    Service(ProviderError),
}

impl Ledger {
    /// Updates the ledger from the observed group and the requests, and returns how the group must change.
    pub fn reconcile(
        &mut self,
        group: &Group,
        rules: &Rules,
        requests: &Requests,
        now: Timestamp,
    ) -> Decision {
        let mut pass = Pass {
            ledger: self,
            group,
            members_by_id: group.members.iter().map(|member| (&member.id, member)).collect(),
            rules,
            requests,
            now,
            decision: Decision::default(),
            added_launches: 0,
            is_stalled: group.creation_failure.is_some(),
        };

        // Catch up with the service. `resize` later lowers the count by the difference between `previously_needed` and
        // the final need. If replacements are adopted, the need is measured again after lost machines have been
        // dropped, so that the count stays and the service replaces them.
        let mut previously_needed = pass.needed_replicas();
        pass.sync_machines();
        pass.handle_failed_members();
        if rules.replacements == Replacements::Adopted {
            previously_needed = pass.needed_replicas();
        }
        pass.assign_members();

        // Adopt before admitting launches, so that a member that was already there does not satisfy a new launch.
        // If the count is about to be lowered, unassigned members may have to be removed instead.
        if pass.ledger.surplus == 0 && pass.needed_replicas() >= previously_needed {
            pass.adopt_members();
            previously_needed = pass.needed_replicas();
        }

        // Apply the requests. Those that free capacity come first.
        pass.terminate_machines();
        pass.cancel_launches();
        pass.drop_abandoned_launches();
        pass.admit_launches();
        pass.assign_members();
        pass.refuse_stuck_launches();

        // Set the count, and adopt the members that were neither assigned nor removed.
        pass.resize(previously_needed);
        pass.adopt_members();
        pass.prune_removed_machines();
        pass.decision
    }
}

/// The working state of one call of [`Ledger::reconcile`].
struct Pass<'a> {
    ledger: &'a mut Ledger,
    group: &'a Group,
    members_by_id: BTreeMap<&'a CloudId, &'a Member>,
    rules: &'a Rules,
    requests: &'a Requests,
    now: Timestamp,
    decision: Decision,
    /// How many launches this pass has appended to the queue.
    added_launches: i64,
    /// Whether the service seems unable to create the missing members: it has reported a failure, or this pass has
    /// cancelled, abandoned or timed out a launch. The count may then be lowered by the empty replicas too.
    is_stalled: bool,
}

impl<'a> Pass<'a> {
    /// Returns the number of replicas that the active machines and the waiting launches need.
    fn needed_replicas(&self) -> i64 {
        self.replicas_for(self.ledger.machines.len() + self.ledger.waiting.len())
    }

    /// Converts a number of members to whole replicas, rounding up.
    fn replicas_for(&self, members: usize) -> i64 {
        (members as i64 + self.group.hosts_per_replica - 1) / self.group.hosts_per_replica
    }

    /// Returns the members that neither the service nor Ostler is removing, oldest first.
    fn active_members(&self) -> Vec<&'a Member> {
        let being_removed: BTreeSet<_> = self.ledger.terminating().chain(&self.decision.remove).collect();
        let members = self.group.members.iter();
        members
            .filter(|member| member.stage != Stage::Terminating && !being_removed.contains(&member.id))
            .collect()
    }

    /// Returns the active members that the ledger does not list as machines yet, oldest first.
    fn unassigned_members(&self) -> Vec<&'a Member> {
        let unknown_ids: BTreeSet<_> =
            sorted_difference(self.members_by_id.keys().copied(), self.ledger.machines.keys()).collect();
        let mut members = self.active_members();
        members.retain(|member| unknown_ids.contains(&member.id));
        members
    }

    /// Records which machines were lost, have finished terminating, or have reappeared.
    fn sync_machines(&mut self) {
        let alive = self.members_by_id.values().filter(|member| member.stage != Stage::Terminating);
        let lost: Vec<CloudId> =
            sorted_difference(self.ledger.machines.keys(), alive.map(|member| &member.id)).cloned().collect();
        for id in &lost {
            self.ledger.mark_removed(id, RemovalState::Lost, self.now);
        }

        let mut reappeared = Vec::new();
        for removed in &mut self.ledger.removed {
            let stage = self.members_by_id.get(&removed.id).map(|member| &member.stage);
            match (removed.state, stage) {
                (RemovalState::Terminating, None) => removed.state = RemovalState::Terminated,
                (RemovalState::Lost, Some(Stage::Up)) => reappeared.push(removed.id.clone()),
                _ => {}
            }
        }
        for id in &reappeared {
            self.ledger.restore(id);
        }
    }

    /// Refuses the oldest waiting launch for each new member that the service could not create.
    fn handle_failed_members(&mut self) {
        for member in self.unassigned_members() {
            let Stage::Failed(error) = &member.stage else { continue };
            if !self.ledger.waiting.is_empty() {
                self.refuse_launch(0, Refusal::Service(error.clone()));
            }
            // Record the member as a machine, so that `terminate_machines` removes it and frees its replica.
            self.ledger.machines.insert(member.id.clone(), None);
        }
    }

    /// Assigns the unassigned members that are up to the waiting launches, oldest to oldest.
    fn assign_members(&mut self) {
        let available = self.unassigned_members().into_iter().filter(|member| member.stage == Stage::Up);
        for member in available.take(self.ledger.waiting.len()) {
            let launch = self.ledger.waiting.remove(0).launch;
            self.ledger.machines.insert(member.id.clone(), Some(launch.clone()));
            self.decision.assigned.push((member.id.clone(), launch));
        }
    }

    /// Records unassigned members that are up and past their adoption grace as machines without a launch.
    fn adopt_members(&mut self) {
        for member in self.unassigned_members() {
            if member.stage == Stage::Up && self.now.since(member.created_at) >= self.rules.adoption_grace {
                self.ledger.machines.insert(member.id.clone(), None);
            }
        }
    }

    /// Removes the replicas of the machines that have failed, or whose termination was requested.
    fn terminate_machines(&mut self) {
        let mut replicas = BTreeSet::new();
        for member in &self.group.members {
            let is_unwanted =
                matches!(member.stage, Stage::Failed(_)) || self.requests.terminations.contains(&member.id);
            if is_unwanted && self.ledger.machines.contains_key(&member.id) {
                replicas.insert(&member.replica);
            }
        }
        self.remove_replicas(&replicas);
    }

    /// Adds all active hosts of `replicas` to the members to remove.
    fn remove_replicas(&mut self, replicas: &BTreeSet<&CloudId>) {
        for member in self.active_members() {
            if replicas.contains(&member.replica) {
                self.ledger.mark_removed(&member.id, RemovalState::Terminating, self.now);
                self.decision.remove.push(member.id.clone());
            }
        }
    }

    /// Returns how long a waiting launch has been without a caller.
    fn unattended_for(&self, waiting: &WaitingLaunch) -> Millis {
        if self.requests.launches.contains(&waiting.launch) {
            return Millis(0);
        }
        match self.requests.unattended.get(&waiting.launch) {
            Some(&duration) => duration,
            // This process has no call for the launch, as happens after a restart.
            None => self.requests.uptime.min(self.now.since(waiting.since)),
        }
    }

    /// Withdraws the waiting launches whose cancellation was requested.
    fn cancel_launches(&mut self) {
        // If the count fell while the service is creating a member, the service could delete a busy member instead.
        let is_recent = |waiting: &WaitingLaunch| self.now.since(waiting.since) < MEMBER_CREATION_TIME;
        if self.rules.picks_victims && self.ledger.waiting.iter().any(is_recent) {
            return;
        }

        let count_before = self.ledger.waiting.len();
        self.ledger.waiting.retain(|waiting| !self.requests.cancellations.contains(&waiting.launch));
        self.is_stalled |= self.ledger.waiting.len() < count_before;
    }

    /// Withdraws the launches that have had no caller for [`Rules::abandon_after`].
    fn drop_abandoned_launches(&mut self) {
        let Some(limit) = self.rules.abandon_after else { return };
        while let Some(index) =
            self.ledger.waiting.iter().position(|waiting| self.unattended_for(waiting) >= limit)
        {
            self.ledger.waiting.remove(index);
            self.is_stalled = true;
        }
    }

    /// Queues or refuses each requested launch that the ledger does not know yet.
    fn admit_launches(&mut self) {
        let mut known: BTreeSet<&LaunchToken> = self.ledger.machines.values().flatten().collect();
        known.extend(self.ledger.removed.iter().filter_map(|removed| removed.launch.as_ref()));
        known.extend(self.ledger.waiting.iter().map(|waiting| &waiting.launch));
        known.extend(self.decision.refused.iter().map(|(launch, _)| launch));

        let new_launches: Vec<_> =
            self.requests.launches.iter().filter(|launch| !known.contains(launch)).collect();
        for launch in new_launches {
            if let Err(refusal) = self.admit_launch(launch) {
                self.decision.refused.push((launch.clone(), refusal));
            }
        }
    }

    /// Adds a launch to the queue, if possible in the place of a launch that no longer needs its replica.
    fn admit_launch(&mut self, launch: &LaunchToken) -> Result<(), Refusal> {
        if let Some(error) = &self.group.launch_blocker {
            return Err(Refusal::Service(error.clone()));
        }

        // Of two attempts for one instance record, only the later may wait, so that the record never gets two machines.
        let queue = &self.ledger.waiting;
        let other_attempt =
            queue.iter().position(|waiting| instance_id(&waiting.launch) == instance_id(launch));
        if other_attempt
            .is_some_and(|index| parse_launch_token(&queue[index].launch) > parse_launch_token(launch))
        {
            return Err(Refusal::Replaced);
        }

        // Take over the replica of the earlier attempt, or else that of a launch without a caller.
        let max_members = (self.group.max - self.group.terminating_replicas) * self.group.hosts_per_replica;
        let reusable = other_attempt
            .or_else(|| queue.iter().position(|waiting| self.unattended_for(waiting) >= TAKEOVER_AFTER));
        if let Some(index) = reusable {
            self.ledger.waiting[index].launch = launch.clone();
        } else if (self.ledger.machines.len() + queue.len()) as i64 >= max_members {
            return Err(Refusal::Full);
        } else {
            self.ledger.waiting.push(WaitingLaunch { launch: launch.clone(), since: self.now });
            self.added_launches += 1;
        }
        Ok(())
    }

    /// Refuses the launches that will get no machine in time, so that the planner can try other pools.
    fn refuse_stuck_launches(&mut self) {
        let mut pending_errors = Vec::new();
        for member in self.unassigned_members() {
            if let Stage::Pending(error) = &member.stage {
                pending_errors.push(error);
            }
        }

        // The n-th oldest launch waits for the n-th pending member, if there is one. Iterate backwards, since a refusal
        // removes the launch from the queue.
        for index in (0..self.ledger.waiting.len()).rev() {
            let waited = self.now.since(self.ledger.waiting[index].since);
            let has_timed_out = self.rules.launch_timeout.is_some_and(|timeout| waited >= timeout);
            if let Some(&error) = pending_errors.get(index) {
                if has_timed_out {
                    self.refuse_launch(index, Refusal::Service(error.clone()));
                }
            } else if let Some(error) = &self.group.creation_failure
                && waited > Millis(0)
            {
                // A launch that was admitted just now still gets a try, despite the earlier failure.
                self.refuse_launch(index, Refusal::Service(error.clone()));
            } else if has_timed_out {
                self.is_stalled = true;
                self.refuse_launch(index, Refusal::TimedOut(self.rules.launch_timeout.unwrap_or(waited)));
            }
        }
    }

    /// Removes the launch at `index` from the queue, and reports it as refused.
    fn refuse_launch(&mut self, index: usize, refusal: Refusal) {
        self.decision.refused.push((self.ledger.waiting.remove(index).launch, refusal));
    }

    /// Decides the new replica count. `previously_needed` is the number of replicas that Ostler needed before this
    /// pass. Any replicas beyond that and [`Ledger::surplus`] (an earlier decrease that is still outstanding) were
    /// added by a user or another controller, and are kept.
    fn resize(&mut self, previously_needed: i64) {
        let current = self.group.replicas;
        let needed = self.needed_replicas();
        let removes_replacements = self.rules.replacements == Replacements::Removed;

        // Lower the count only by what Ostler no longer needs. If its need fell from 3 to 2, a count of 5 becomes 4.
        let surplus = (self.ledger.surplus + previously_needed - needed).max(0);
        // Raise the count only for waiting launches or, if replacements are removed, to undo another writer's decrease.
        let may_grow = removes_replacements || !self.ledger.waiting.is_empty();
        let floor = if may_grow { needed } else { needed.min(current) };
        let desired = (current - surplus).max(floor);

        // Stay within the group's limits, but do not correct a count that is already outside them.
        let desired = desired.clamp(self.group.min.min(current), self.group.max.max(current));
        if removes_replacements {
            self.remove_spare_replicas(desired);
        }

        self.decision.replicas = match self.group.resize_mode {
            ResizeMode::Unrestricted => {
                desired.max(self.lowest_safe_count().min(current)).max(self.count_for_launches())
            }
            ResizeMode::Rollout => desired.clamp(current, current + self.added_launches),
            ResizeMode::Frozen => current,
        };
        // A later pass lowers the count by whatever had to be kept now.
        self.ledger.surplus = (self.decision.replicas - desired).max(0);
    }

    /// Returns the count at which the service creates a member for each waiting launch, or 0 if no launch waits. The
    /// extra replicas for terminating members become surplus, so they are released as soon as no launch waits.
    fn count_for_launches(&self) -> i64 {
        if self.ledger.waiting.is_empty() {
            return 0;
        }
        (self.needed_replicas() + self.group.terminating_replicas).min(self.group.max)
    }

    /// Returns the lowest count at which the service deletes no member of its own choice.
    fn lowest_safe_count(&self) -> i64 {
        let active = self.replicas_for(self.active_members().len());
        if !self.rules.picks_victims || self.is_stalled {
            return active;
        }
        // The service may be creating a member for an empty replica at this moment, so only the replicas of members
        // that are being removed can be subtracted.
        let removed_now = self.decision.remove.len() as i64 / self.group.hosts_per_replica;
        active.max(self.group.replicas - removed_now - self.group.terminating_replicas)
    }

    /// Removes unassigned replicas until only `desired` replicas are active, as far as that is safe.
    fn remove_spare_replicas(&mut self, desired: i64) {
        let mut members = self.active_members();
        let excess = usize::try_from(self.replicas_for(members.len()) - desired).unwrap_or(0);
        if excess == 0 {
            return;
        }

        // One protected host protects its whole replica.
        let protected: BTreeSet<_> =
            members.iter().filter(|member| self.is_protected(member)).map(|member| &member.replica).collect();

        // Remove pending members first. The sort is stable, so the oldest of them comes first. Launches wait for
        // pending members in order of age, so that is the member whose launch has timed out.
        members.sort_by_key(|member| member.stage == Stage::Up);
        let mut spare = BTreeSet::new();
        for member in members {
            if spare.len() < excess && !protected.contains(&member.replica) {
                spare.insert(&member.replica);
            }
        }
        self.remove_replicas(&spare);
    }

    /// Whether a member must not be removed as a spare: it is a machine, is reserved for launches, or may be busy.
    fn is_protected(&self, member: &Member) -> bool {
        let age = self.now.since(member.created_at);
        let may_be_busy =
            member.stage == Stage::Up && age.0 >= self.rules.adoption_grace.0 + MAY_BE_BUSY_AFTER.0;
        self.ledger.machines.contains_key(&member.id) || age < self.rules.adoption_grace || may_be_busy
    }

    /// Drops the entries of removed machines that have expired, and the oldest ones beyond
    /// [`Rules::max_removed_entries`]. An entry is always kept while the service lists its machine.
    fn prune_removed_machines(&mut self) {
        let mut excess = self.ledger.removed.len().saturating_sub(self.rules.max_removed_entries);
        for removed in std::mem::take(&mut self.ledger.removed) {
            let is_droppable = excess > 0 || self.now.since(removed.at) >= REMOVED_RETENTION;
            if is_droppable && !self.members_by_id.contains_key(&removed.id) {
                excess = excess.saturating_sub(1);
            } else {
                self.ledger.removed.push(removed);
            }
        }
    }
}

/// Returns the part of a launch token that names the instance record: `i-7` for `i-7.2`.
fn instance_id(launch: &LaunchToken) -> &str {
    launch.as_str().rsplit_once('.').map_or(launch.as_str(), |(instance, _)| instance)
}

/// Returns the `ids` that are not in `excluded`. Both must be sorted.
///
/// Machine ids share long prefixes, so in a large group one merge pass is many times faster than a lookup for each id.
fn sorted_difference<'i, 'e>(
    ids: impl Iterator<Item = &'i CloudId>,
    excluded: impl Iterator<Item = &'e CloudId>,
) -> impl Iterator<Item = &'i CloudId> {
    let mut excluded = excluded.peekable();
    ids.filter(move |&id| {
        // Skip the excluded ids that sort before `id`. The next one then either equals `id` or sorts after it.
        while excluded.next_if(|&other| other < id).is_some() {}
        excluded.next_if(|&other| other == id).is_none()
    })
}
