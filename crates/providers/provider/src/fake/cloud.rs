//! The cloud itself, as a plain value.

use super::fault::{self, Call, Fault, Trouble};
use crate::{LaunchSpec, Listing, OpenLaunch, ProviderError, tags};
use ostler_model::{
    CloudId, CloudInstance, CloudPhase, EndNotice, FailureClass, LaunchToken, Millis, Timestamp,
};
use std::collections::BTreeMap;

/// How long a call waits for the machine of an open launch before it fails.
const OPEN_LAUNCH_WAIT: Millis = Millis::secs(5);

/// How long things take when all goes well.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Habits {
    /// From the launch until a listing shows the machine.
    pub appears_in: Millis,
    /// From the launch until it runs.
    pub boots_in: Millis,
    /// From the termination until it is gone.
    pub stops_in: Millis,
}

/// What a call gives, and when its answer arrives: never before the cloud's time at the call.
#[derive(Debug, Clone, PartialEq, Eq)]
#[must_use]
pub struct Answer<T> {
    /// When the caller has it.
    pub at: Timestamp,
    /// What it says.
    pub result: Result<T, ProviderError>,
}

/// How often each method was called.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Calls {
    /// Listings.
    pub list: u64,
    /// Launches, repeated ones too.
    pub launch: u64,
    /// Terminations, repeated ones too.
    pub terminate: u64,
}

/// A cloud with one account. It outlives whoever talks to it, so a restart of Ostler is a new caller.
#[derive(Debug, Clone)]
pub struct FakeCloud {
    site: String,
    habits: Habits,
    now: Timestamp,
    machines: BTreeMap<CloudId, Machine>,
    tokens: BTreeMap<LaunchToken, CloudId>,
    queue: BTreeMap<LaunchToken, QueuedLaunch>,
    faults: Vec<Fault>,
    calls: Calls,
    renames: bool,
    /// Counts changes of machines.
    changes: u64,
    /// Machines may be about to end.
    some_end: bool,
}

/// An open launch, which the cloud carries out when it is due.
#[derive(Debug, Clone)]
struct QueuedLaunch {
    site: String,
    spec: LaunchSpec,
    due: Timestamp,
}

#[derive(Debug, Clone)]
struct Machine {
    site: String,
    /// What [`tags::read`] makes of its tags.
    tags: Option<Result<tags::Tagged, String>>,
    created_at: Timestamp,
    appears_at: Timestamp,
    runs_at: Timestamp,
    gone_at: Option<Timestamp>,
    notice: Option<EndNotice>,
}

impl FakeCloud {
    /// An empty cloud at time zero, as the Ostler of this site sees it.
    pub fn new(site: impl Into<String>, habits: Habits) -> Self {
        Self {
            site: site.into(),
            habits,
            now: Timestamp(0),
            machines: BTreeMap::new(),
            tokens: BTreeMap::new(),
            queue: BTreeMap::new(),
            faults: Vec::new(),
            calls: Calls::default(),
            renames: false,
            changes: 0,
            some_end: false,
        }
    }

    /// Makes calls for another site in the same account.
    pub(super) fn for_site<R>(&mut self, site: &str, calls: impl FnOnce(&mut Self) -> R) -> R {
        let own = std::mem::replace(&mut self.site, site.to_owned());
        let result = calls(self);
        self.site = own;
        result
    }

    /// Its time.
    pub fn now(&self) -> Timestamp {
        self.now
    }
    /// Moves its time forward; an earlier time changes nothing.
    pub fn set_now(&mut self, now: Timestamp) {
        self.now = self.now.max(now);
        self.launch_what_is_due();
        if !self.some_end {
            return;
        }
        let (now, before) = (self.now, self.machines.len());
        self.machines.retain(|_, machine| {
            let taken_away = machine.notice.as_ref().and_then(|notice| notice.at);
            machine.gone_at.into_iter().chain(taken_away).all(|at| now < at)
        });
        self.changes += (before - self.machines.len()) as u64;
        self.some_end =
            self.machines.values().any(|machine| machine.gone_at.is_some() || machine.notice.is_some());
    }
    /// While this is the same, [`existing`](Self::existing) is too.
    pub fn version(&self) -> (u64, usize) {
        (self.changes, self.machines.values().filter(|machine| machine.runs_at <= self.now).count())
    }
    /// From now on machines have another id, `pending-N`, until they run.
    pub fn rename_machines(&mut self) {
        self.renames = true;
    }
    /// How long things take.
    pub fn habits(&self) -> Habits {
        self.habits
    }
    /// Orders a fault.
    pub fn order(&mut self, fault: Fault) {
        if fault.times > 0 {
            self.faults.push(fault);
        }
    }
    /// Takes back every fault that was ordered and is not used up. Open launches are carried out as soon as time moves on.
    pub fn cancel_faults(&mut self) {
        self.faults.clear();
        for launch in self.queue.values_mut() {
            launch.due = self.now;
        }
    }
    /// How often it was called.
    pub fn calls(&self) -> Calls {
        self.calls
    }

    /// [`Provider::launch`](crate::Provider::launch). A template `{"refuse": CLASS}` is refused with that class.
    pub fn launch(&mut self, spec: &LaunchSpec, token: &LaunchToken) -> Answer<CloudId> {
        self.calls.launch += 1;
        if self.is_open(token) {
            return self.wait_in_vain();
        }

        let trouble = fault::take(&mut self.faults, Call::Launch, Some(&spec.pool));
        if let Some(Trouble::Queue(delay)) = trouble
            && !self.tokens.contains_key(token)
            && refusal(spec).is_none()
        {
            let launch = QueuedLaunch { site: self.site.clone(), spec: spec.clone(), due: self.now + delay };
            self.queue.insert(token.clone(), launch);
            self.changes += 1;
            return self.wait_in_vain();
        }
        self.answer(trouble, "launch", |cloud, lag| cloud.make(spec, token, lag))
    }

    /// [`Provider::cancel`](crate::Provider::cancel)
    pub fn cancel(&mut self, launch: &OpenLaunch) {
        if self.queue.remove(&launch.token).is_some() {
            self.changes += 1;
        }
    }

    /// Whether the launch with this token is still to be carried out.
    pub fn is_open(&self, token: &LaunchToken) -> bool {
        self.queue.contains_key(token)
    }

    /// The launches of this site that are still to be carried out.
    pub fn open_launches(&self) -> impl Iterator<Item = OpenLaunch> {
        let own = self.queue.iter().filter(|(_, launch)| launch.site == self.site);
        own.map(|(token, launch)| OpenLaunch::of(&launch.spec, token))
    }

    /// [`Provider::terminate`](crate::Provider::terminate)
    pub fn terminate(&mut self, id: &CloudId) -> Answer<()> {
        self.calls.terminate += 1;
        let pool = self.machines.get(id).and_then(|m| m.tags.clone()?.ok()).map(|tags| tags.pool);
        let trouble = fault::take(&mut self.faults, Call::Terminate, pool.as_ref());
        self.answer(trouble, "terminate", |cloud, lag| {
            cloud.end(id, lag);
            Ok(())
        })
    }

    /// [`Provider::list`](crate::Provider::list)
    pub fn list(&mut self) -> Answer<Listing> {
        self.calls.list += 1;
        let trouble = fault::take(&mut self.faults, Call::List, None);
        self.answer(trouble, "list", |cloud, _| {
            let mut listing =
                cloud.listing(|machine| machine.appears_at <= cloud.now && trouble != Some(Trouble::Empty));
            listing.open_launches = cloud.open_launches().collect();
            if trouble == Some(Trouble::Partial) {
                let mut n = 0;
                listing.instances.retain(|_| {
                    n += 1;
                    n % 2 == 0
                });
            }
            Ok(listing)
        })
    }

    /// The truth: all machines of this site that exist, listed already or not.
    pub fn existing(&self) -> Vec<CloudInstance> {
        self.listing(|_| true).instances
    }

    /// How many machines it has ever launched.
    pub fn launched(&self) -> usize {
        self.tokens.len()
    }

    /// A machine dies by itself, at once.
    pub fn kill(&mut self, id: &CloudId) {
        self.changes += 1;
        self.machines.remove(id);
    }

    /// Announces that a machine will be taken away, which happens at that time.
    pub fn announce(&mut self, id: &CloudId, notice: EndNotice) {
        self.changes += 1;
        if let Some(machine) = self.machines.get_mut(id) {
            machine.notice = Some(notice);
            self.some_end = true;
        }
    }

    /// Puts in a machine with these tags, as somebody else would; it runs until it is killed.
    pub fn insert(&mut self, id: CloudId, tags: BTreeMap<String, String>) {
        self.changes += 1;
        let site = tags.get(tags::SITE).cloned().unwrap_or_default();
        let (now, tags) = (self.now, tags::read(&site, &tags));
        let machine = Machine {
            site,
            tags,
            created_at: now,
            appears_at: now,
            runs_at: now,
            gone_at: None,
            notice: None,
        };
        self.machines.insert(id, machine);
    }

    /// Is there a machine of this id, whosever it is?
    pub fn has(&self, id: &CloudId) -> bool {
        self.machines.contains_key(id)
    }

    fn wait_in_vain(&self) -> Answer<CloudId> {
        let error =
            ProviderError::new(FailureClass::Transient, "OSTLER-P003", "launch: no machine has come yet");
        Answer { at: self.now + OPEN_LAUNCH_WAIT, result: Err(error) }
    }

    fn launch_what_is_due(&mut self) {
        let now = self.now;
        let due: Vec<_> = self.queue.extract_if(.., |_, launch| launch.due <= now).collect();
        for (token, QueuedLaunch { site, spec, .. }) in due {
            let _nobody_waits_for_it = self.for_site(&site, |cloud| cloud.make(&spec, &token, Millis(0)));
        }
    }

    fn answer<T>(
        &mut self,
        trouble: Option<Trouble>,
        call: &str,
        work: impl Fn(&mut Self, Millis) -> Result<T, ProviderError>,
    ) -> Answer<T> {
        let now = self.now;
        let (at, result) = match trouble {
            None | Some(Trouble::Partial | Trouble::Empty | Trouble::Queue(_)) => {
                (now, work(self, Millis(0)))
            }
            Some(Trouble::Twice) => {
                let _same_answer = work(self, Millis(0));
                (now, work(self, Millis(0)))
            }
            Some(Trouble::Lag(lag)) => (now, work(self, lag)),
            Some(Trouble::Slow(delay)) => (now + delay, work(self, Millis(0))),
            Some(Trouble::Refuse(class)) => (now, Err(refused(class, call))),
            Some(Trouble::LoseAnswer) => {
                let done = work(self, Millis(0));
                (now, done.and_then(|_| Err(lost(call))))
            }
        };
        Answer { at, result }
    }

    fn make(
        &mut self,
        spec: &LaunchSpec,
        token: &LaunchToken,
        lag: Millis,
    ) -> Result<CloudId, ProviderError> {
        if let Some(id) = self.tokens.get(token) {
            return Ok(self.shown(id));
        }
        if let Some(class) = refusal(spec) {
            return Err(refused(class, "launch"));
        }
        let tags = tags::read(&self.site, &tags::write(&self.site, spec, token)?);
        let id = CloudId::new(format!("fake-{}", self.tokens.len() + 1));
        let machine = Machine {
            site: self.site.clone(),
            tags,
            created_at: self.now,
            appears_at: self.now + self.habits.appears_in + lag,
            runs_at: self.now + self.habits.boots_in,
            gone_at: None,
            notice: None,
        };
        self.changes += 1;
        self.tokens.insert(token.clone(), id.clone());
        self.machines.insert(id.clone(), machine);
        Ok(self.shown(&id))
    }

    /// What the machine is called now.
    fn shown(&self, id: &CloudId) -> CloudId {
        let starts = self.renames && self.machines.get(id).is_some_and(|machine| self.now < machine.runs_at);
        match id.as_str().strip_prefix("fake-").filter(|_| starts) {
            Some(number) => CloudId::new(format!("pending-{number}")),
            None => id.clone(),
        }
    }

    fn end(&mut self, id: &CloudId, lag: Millis) {
        self.changes += 1;
        let gone_at = self.now + self.habits.stops_in + lag;
        let id = &CloudId::new(id.as_str().replace("pending-", "fake-"));
        let ours = |machine: &&mut Machine| machine.site == self.site;
        if let Some(machine) = self.machines.get_mut(id).filter(ours) {
            machine.gone_at.get_or_insert(gone_at);
            self.some_end = true;
        }
        self.set_now(self.now);
    }

    fn listing(&self, seen: impl Fn(&Machine) -> bool) -> Listing {
        let mut listing = Listing::default();
        listing.instances.reserve(self.machines.len());
        for (id, machine) in
            self.machines.iter().filter(|(_, machine)| machine.site == self.site && seen(machine))
        {
            match machine.tags.clone() {
                None => {}
                Some(Ok(tagged)) => {
                    listing.instances.push(machine.describe(&self.shown(id), tagged, self.now))
                }
                Some(Err(why)) => listing.skipped.push(format!("{id}: {why}")),
            }
        }
        listing
    }
}

impl Machine {
    fn describe(&self, id: &CloudId, tagged: tags::Tagged, now: Timestamp) -> CloudInstance {
        let phase = match self.gone_at {
            Some(_) => CloudPhase::Stopping,
            None if now < self.runs_at => CloudPhase::Pending,
            None => CloudPhase::Running,
        };
        CloudInstance {
            id: id.clone(),
            workload: tagged.workload,
            pool: tagged.pool,
            launched_for: Some(tagged.launched_for),
            kind: tagged.kind,
            phase,
            notice: self.notice.clone(),
            slice: None,
            in_named_group: false,
            joined_as: None,
            outdated: None,
            cannot_end: None,
            created_at: Some(self.created_at),
            address: id.as_str().to_owned(),
        }
    }
}

fn refusal(spec: &LaunchSpec) -> Option<FailureClass> {
    serde_json::from_value(spec.template.get("refuse")?.clone()).ok()
}

fn refused(class: FailureClass, call: &str) -> ProviderError {
    ProviderError::new(class, "OSTLER-P002", format!("{call}: refused, as ordered of this fake cloud"))
}

fn lost(call: &str) -> ProviderError {
    let message = format!("{call}: the answer was lost, as ordered of this fake cloud; call again");
    ProviderError::new(FailureClass::Transient, "OSTLER-P003", message)
}
