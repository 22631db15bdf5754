//! How a group must change for the launches and terminations that callers wait for. Pure.

use crate::group::{Group, Member, Pace, Replacements, Rules, Stage};
use crate::ledger::{End, Ledger, Waiting, launched_for};
use ostler_model::{CloudId, LaunchToken, Millis, Timestamp};
use ostler_provider::{LaunchSpec, ProviderError};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Ended machines are remembered this long, because a launch is repeated within minutes.
pub(crate) const REMEMBERED: Millis = Millis::secs(3600);
/// Callers repeat a launch within seconds. After this time without one, a new launch may take over its replica.
const UNATTENDED: Millis = Millis::secs(10);
/// A service that works creates a member within this time.
const BEING_FILLED: Millis = Millis::secs(10);
/// A replacement that has been up for this long beyond its grace may have work, so it is adopted and not removed.
const MAY_BE_BUSY: Millis = Millis::secs(25);

/// The launches and terminations that have no answer yet.
#[derive(Debug, Clone, Default)]
pub struct Requests {
    /// Launches that somebody waits for now.
    pub launches: BTreeSet<LaunchToken>,
    /// What each launch is for, including those whose callers have stopped waiting.
    pub specs: BTreeMap<LaunchToken, Arc<LaunchSpec>>,
    /// Ids that are not machines of the group are ignored.
    pub terminations: BTreeSet<CloudId>,
    /// Launches that are to be withdrawn, unless they have a machine.
    pub cancellations: BTreeSet<LaunchToken>,
    /// How long ago the last caller of a launch stopped waiting.
    pub unattended: BTreeMap<LaunchToken, Millis>,
    /// How long this process has worked with the group. It stands in for launches that it has not seen.
    pub uptime: Millis,
}

/// What the provider must do, once it has stored the ledger.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Decision {
    /// The new count, after the removals.
    pub replicas: i64,
    /// Members to name to the service.
    pub remove: Vec<CloudId>,
    /// Members that have just got a launch.
    pub assigned: Vec<(CloudId, LaunchToken)>,
    /// Launches that will get no machine.
    pub refused: Vec<(LaunchToken, Refusal)>,
}

/// Why a launch gets no machine.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Refusal {
    /// The group is at its maximum.
    Full,
    /// A later attempt of the same record has taken its place.
    Replaced,
    /// The service has created nothing within this time, and has not said why.
    TimedOut(Millis),
    /// The service has given this reason.
    Service(ProviderError),
}

impl Ledger {
    /// Brings the ledger up to date with the group and the requests.
    pub fn reconcile(
        &mut self,
        group: &Group,
        rules: &Rules,
        requests: &Requests,
        now: Timestamp,
    ) -> Decision {
        let members = group.members.iter().map(|member| (&member.id, member)).collect();
        let (decision, admitted, stalled) = (Decision::default(), 0, group.failure.is_some());
        let mut pass =
            Pass { ledger: self, group, members, rules, requests, now, decision, admitted, stalled };
        let mut before = pass.needed();
        pass.follow_members();
        if rules.replacements == Replacements::Adopted {
            before = pass.needed();
        }
        pass.assign();
        // What was there before a launch is not its machine.
        if pass.ledger.surplus == 0 && pass.needed() >= before {
            pass.adopt();
            before = pass.needed();
        }
        pass.terminate();
        pass.cancel();
        pass.abandon();
        pass.admit();
        pass.assign();
        pass.give_up();
        pass.resize(before);
        pass.adopt();
        pass.forget();
        pass.decision
    }
}

struct Pass<'a> {
    ledger: &'a mut Ledger,
    group: &'a Group,
    members: BTreeMap<&'a CloudId, &'a Member>,
    rules: &'a Rules,
    requests: &'a Requests,
    now: Timestamp,
    decision: Decision,
    admitted: i64,
    /// The service is evidently not about to create the members that are missing.
    stalled: bool,
}

impl<'a> Pass<'a> {
    /// The replicas for the machines that stay and the launches that wait.
    fn needed(&self) -> i64 {
        self.replicas_for(self.ledger.machines.len() + self.ledger.waiting.len())
    }

    fn replicas_for(&self, members: usize) -> i64 {
        (members as i64 + self.group.hosts - 1) / self.group.hosts
    }

    /// Members that neither the service nor Ostler is removing.
    fn staying(&self) -> Vec<&'a Member> {
        let named: BTreeSet<_> = self.ledger.terminating().chain(&self.decision.remove).collect();
        let stays = |member: &&Member| member.stage != Stage::Ending && !named.contains(&member.id);
        self.group.members.iter().filter(stays).collect()
    }

    /// Members that stay and are not machines yet.
    fn free(&self) -> Vec<&'a Member> {
        let new: BTreeSet<_> =
            difference(self.members.keys().copied(), self.ledger.machines.keys()).collect();
        let mut free = self.staying();
        free.retain(|member| new.contains(&member.id));
        free
    }

    fn follow_members(&mut self) {
        let stage = |id: &CloudId| self.members.get(id).map(|member| &member.stage);
        let alive = self.members.values().filter(|member| member.stage != Stage::Ending);
        let lost = difference(self.ledger.machines.keys(), alive.map(|member| &member.id));
        for id in lost.cloned().collect::<Vec<_>>() {
            self.ledger.end(&id, End::Lost, self.now);
        }
        let mut back = Vec::new();
        for ended in &mut self.ledger.ended {
            match (ended.how, stage(&ended.id)) {
                (End::Terminating, None) => ended.how = End::Terminated,
                (End::Lost, Some(Stage::Up)) => back.push(ended.id.clone()),
                _ => {}
            }
        }
        back.iter().for_each(|id| self.ledger.restore(id));
        for member in self.free() {
            let Stage::Failed(error) = &member.stage else { continue };
            if !self.ledger.waiting.is_empty() {
                self.refuse(0, Refusal::Service(error.clone()));
            }
            // As a machine it is terminated below, which gives its replica back.
            self.ledger.machines.insert(member.id.clone(), None);
        }
    }

    fn assign(&mut self) {
        let up = self.free().into_iter().filter(|member| member.stage == Stage::Up);
        for member in up.take(self.ledger.waiting.len()) {
            let launch = self.ledger.waiting.remove(0).launch;
            self.ledger.machines.insert(member.id.clone(), Some(launch.clone()));
            self.decision.assigned.push((member.id.clone(), launch));
        }
    }

    fn adopt(&mut self) {
        for member in self.free() {
            if member.stage == Stage::Up && self.now.since(member.created_at) >= self.rules.grace {
                self.ledger.machines.insert(member.id.clone(), None);
            }
        }
    }

    fn terminate(&mut self) {
        let goes = |member: &&Member| {
            let is_failed = matches!(member.stage, Stage::Failed(_));
            (is_failed || self.requests.terminations.contains(&member.id))
                && self.ledger.machines.contains_key(&member.id)
        };
        let replicas = self.group.members.iter().filter(goes).map(|member| &member.replica).collect();
        self.remove(&replicas);
    }

    fn remove(&mut self, replicas: &BTreeSet<&CloudId>) {
        for member in self.staying().into_iter().filter(|member| replicas.contains(&member.replica)) {
            self.ledger.end(&member.id, End::Terminating, self.now);
            self.decision.remove.push(member.id.clone());
        }
    }

    /// How long nobody has asked about a launch.
    fn unattended(&self, waiting: &Waiting) -> Millis {
        if self.requests.launches.contains(&waiting.launch) {
            return Millis(0);
        }
        let unseen = || self.requests.uptime.min(self.now.since(waiting.since));
        self.requests.unattended.get(&waiting.launch).copied().unwrap_or_else(unseen)
    }

    fn cancel(&mut self) {
        // If the count fell while the service fills a replica, it could delete a busy member instead.
        let is_new = |waiting: &Waiting| self.now.since(waiting.since) < BEING_FILLED;
        if self.rules.picks_victims && self.ledger.waiting.iter().any(is_new) {
            return;
        }

        let before = self.ledger.waiting.len();
        self.ledger.waiting.retain(|waiting| !self.requests.cancellations.contains(&waiting.launch));
        self.stalled |= self.ledger.waiting.len() < before;
    }

    fn abandon(&mut self) {
        let Some(limit) = self.rules.abandon_after else { return };
        while let Some(n) = self.ledger.waiting.iter().position(|waiting| self.unattended(waiting) >= limit) {
            self.ledger.waiting.remove(n);
            self.stalled = true;
        }
    }

    fn admit(&mut self) {
        let ledger = &*self.ledger;
        let with_machine = ledger.machines.values().chain(ledger.ended.iter().map(|ended| &ended.launch));
        let known: BTreeSet<_> =
            with_machine.flatten().chain(ledger.waiting.iter().map(|waiting| &waiting.launch)).collect();
        let is_refused = |launch| self.decision.refused.iter().any(|(refused, _)| refused == launch);
        let new =
            self.requests.launches.iter().filter(|launch| !known.contains(launch) && !is_refused(*launch));
        for launch in new.collect::<Vec<_>>() {
            if let Err(refusal) = self.admit_one(launch) {
                self.decision.refused.push((launch.clone(), refusal));
            }
        }
    }

    fn admit_one(&mut self, launch: &LaunchToken) -> Result<(), Refusal> {
        if let Some(error) = &self.group.closed {
            return Err(Refusal::Service(error.clone()));
        }
        // A new attempt takes the place of the one before it, so that one record never gets two machines.
        let waiting = &self.ledger.waiting;
        let earlier = waiting.iter().position(|waiting| record_of(&waiting.launch) == record_of(launch));
        if earlier.is_some_and(|n| launched_for(&waiting[n].launch) > launched_for(launch)) {
            return Err(Refusal::Replaced);
        }
        let room = (self.group.max - self.group.lingering) * self.group.hosts;
        let unattended = || waiting.iter().position(|waiting| self.unattended(waiting) >= UNATTENDED);
        if let Some(n) = earlier.or_else(unattended) {
            self.ledger.waiting[n].launch = launch.clone();
        } else if (self.ledger.machines.len() + waiting.len()) as i64 >= room {
            return Err(Refusal::Full);
        } else {
            self.ledger.waiting.push(Waiting { launch: launch.clone(), since: self.now });
            self.admitted += 1;
        }
        Ok(())
    }

    /// Refuses the launches that will get no machine in time, so that other pools get their turn.
    fn give_up(&mut self) {
        let pending = self.free().into_iter().filter_map(|member| match &member.stage {
            Stage::Pending(error) => Some(error),
            _ => None,
        });
        let pending: Vec<&ProviderError> = pending.collect();
        // The oldest launches get the pending members, and the others have none.
        for n in (0..self.ledger.waiting.len()).rev() {
            let waited = self.now.since(self.ledger.waiting[n].since);
            let is_late = self.rules.patience.is_some_and(|patience| waited >= patience);
            match (pending.get(n), &self.group.failure) {
                (Some(&error), _) if is_late => self.refuse(n, Refusal::Service(error.clone())),
                (None, Some(error)) if waited > Millis(0) => self.refuse(n, Refusal::Service(error.clone())),
                (None, _) if is_late => {
                    self.stalled = true;
                    self.refuse(n, Refusal::TimedOut(self.rules.patience.unwrap_or(waited)));
                }
                _ => {}
            }
        }
    }

    fn refuse(&mut self, n: usize, refusal: Refusal) {
        self.decision.refused.push((self.ledger.waiting.remove(n).launch, refusal));
    }

    /// Sets the count. `before` is what was needed when it was last set; replicas beyond that are somebody else's and stay.
    fn resize(&mut self, before: i64) {
        let (present, needed) = (self.group.replicas, self.needed());
        let removes_replacements = self.rules.replacements == Replacements::Removed;
        let may_grow = removes_replacements || !self.ledger.waiting.is_empty();
        let surplus = (self.ledger.surplus + before - needed).max(0);
        let wanted = (present - surplus).max(if may_grow { needed } else { needed.min(present) });
        let wanted = wanted.clamp(self.group.min.min(present), self.group.max.max(present));
        if removes_replacements {
            self.remove_spare(wanted);
        }
        self.decision.replicas = match self.group.pace {
            Pace::Free => wanted.max(self.lowest_safe_count().min(present)).max(self.count_for_launches()),
            Pace::Rollout => wanted.clamp(present, present + self.admitted),
            Pace::Frozen => present,
        };
        self.ledger.surplus = (self.decision.replicas - wanted).max(0);
    }

    /// The count at which the service creates a member for each launch that waits. What exceeds the need becomes surplus, so it is
    /// given back as soon as no launch waits.
    fn count_for_launches(&self) -> i64 {
        if self.ledger.waiting.is_empty() {
            return 0;
        }
        (self.needed() + self.group.lingering).min(self.group.max)
    }

    fn lowest_safe_count(&self) -> i64 {
        let staying = self.replicas_for(self.staying().len());
        if !self.rules.picks_victims || self.stalled {
            return staying;
        }
        // The service may be filling an empty replica at this moment, so only the replica of a named or ending member can go.
        let named = self.decision.remove.len() as i64 / self.group.hosts;
        staying.max(self.group.replicas - named - self.group.lingering)
    }

    /// Names replicas beyond `wanted` that no launch has taken: first pending ones, and of those the oldest, which was given up.
    fn remove_spare(&mut self, wanted: i64) {
        let staying = self.staying();
        let excess = usize::try_from(self.replicas_for(staying.len()) - wanted).unwrap_or(0);
        if excess == 0 {
            return;
        }
        let must_stay = |member: &&&Member| {
            let age = self.now.since(member.created_at);
            let may_be_busy = member.stage == Stage::Up && age.0 >= self.rules.grace.0 + MAY_BE_BUSY.0;
            self.ledger.machines.contains_key(&member.id) || age < self.rules.grace || may_be_busy
        };
        let mut seen: BTreeSet<_> = staying.iter().filter(must_stay).map(|member| &member.replica).collect();
        let mut spare = staying.clone();
        spare.sort_by_key(|member| member.stage == Stage::Up);
        let spare = spare.iter().map(|member| &member.replica).filter(|replica| seen.insert(*replica));
        self.remove(&spare.take(excess).collect());
    }

    fn forget(&mut self) {
        let mut excess = self.ledger.ended.len().saturating_sub(self.rules.remembered);
        self.ledger.ended.retain(|ended| {
            let is_old = excess > 0 || self.now.since(ended.at) >= REMEMBERED;
            let forget = is_old && !self.members.contains_key(&ended.id);
            excess -= usize::from(forget && excess > 0);
            !forget
        });
    }
}

fn record_of(launch: &LaunchToken) -> &str {
    launch.as_str().rsplit_once('.').map_or(launch.as_str(), |(record, _)| record)
}

/// The ids that are not among the others; both are sorted. Ids of machines share long beginnings, so in a large group one
/// walk over both is many times faster than a search for each.
fn difference<'i, 'o>(
    ids: impl Iterator<Item = &'i CloudId>,
    others: impl Iterator<Item = &'o CloudId>,
) -> impl Iterator<Item = &'i CloudId> {
    let mut others = others.peekable();
    ids.filter(move |&id| {
        while others.next_if(|&other| other < id).is_some() {}
        others.next_if(|&other| other == id).is_none()
    })
}
