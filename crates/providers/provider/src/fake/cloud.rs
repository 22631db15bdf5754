//! The state and behaviour of the fake cloud: machines, launch tokens, injected faults and a simulated clock.
//!
//! Several *sites* (installations of Ostler) can share the cloud, and each sees only its own machines. A launch token
//! is the idempotency key of a launch. An *open launch* is one that the cloud has queued, and that has no machine yet.

use super::fault::{self, Call, CallFaultKind, Fault};
use crate::{LaunchSpec, Listing, OpenLaunch, ProviderError, tags};
use ostler_model::{
    CloudId, CloudInstance, CloudPhase, FailureClass, LaunchToken, Millis, TerminationNotice, Timestamp,
};
use std::collections::BTreeMap;

/// How long a call waits for the machine of an open launch before it fails.
const OPEN_LAUNCH_WAIT: Millis = Millis::secs(5);

/// How long the fake cloud's machines take to change state when no fault is injected.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Latencies {
    /// The time from a launch until listings show the machine.
    pub appears_in: Millis,
    /// The time from a launch until the machine is running.
    pub boots_in: Millis,
    /// The time from a termination until the machine is gone.
    pub stops_in: Millis,
}

/// The result of a call, with the simulated time at which the caller receives it.
#[derive(Debug, Clone, PartialEq, Eq)]
#[must_use]
pub struct Response<T> {
    /// When the response arrives. Never earlier than the time of the call.
    pub at: Timestamp,
    /// What the provider method returns.
    pub result: Result<T, ProviderError>,
}

/// How many times each method was called.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct CallCounts {
    /// The number of `list` calls.
    pub list: u64,
    /// The number of `launch` calls, including retries.
    pub launch: u64,
    /// The number of `terminate` calls, including retries.
    pub terminate: u64,
}

/// An in-memory cloud account. It outlives its clients, so a test can restart Ostler against the same machines.
#[derive(Debug, Clone)]
pub struct FakeCloud {
    /// The installation of Ostler on whose behalf calls are made.
    site: String,
    latencies: Latencies,
    now: Timestamp,
    machines: BTreeMap<CloudId, Machine>,
    /// The machine that each token has created. Entries outlive their machines.
    tokens: BTreeMap<LaunchToken, CloudId>,
    /// The open launches, which only the fault [`CallFaultKind::Queue`] creates.
    queue: BTreeMap<LaunchToken, QueuedLaunch>,
    faults: Vec<Fault>,
    calls: CallCounts,
    /// Whether machines have a temporary id until they are running.
    uses_pending_ids: bool,
    /// Increases whenever the machines or the queued launches change.
    changes: u64,
    /// Whether a machine may be stopping or have a termination notice. If not, `set_now` skips its scan.
    may_have_terminations: bool,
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
    /// The machine's tags, as parsed by [`tags::read`].
    tags: Option<Result<tags::MachineTags, String>>,
    created_at: Timestamp,
    /// When listings begin to show the machine.
    appears_at: Timestamp,
    runs_at: Timestamp,
    /// When the machine ceases to exist. `None` until its termination is requested.
    gone_at: Option<Timestamp>,
    notice: Option<TerminationNotice>,
}

impl FakeCloud {
    /// Creates an empty cloud at time zero, whose calls are made for `site`.
    pub fn new(site: impl Into<String>, latencies: Latencies) -> Self {
        Self {
            site: site.into(),
            latencies,
            now: Timestamp(0),
            machines: BTreeMap::new(),
            tokens: BTreeMap::new(),
            queue: BTreeMap::new(),
            faults: Vec::new(),
            calls: CallCounts::default(),
            uses_pending_ids: false,
            changes: 0,
            may_have_terminations: false,
        }
    }

    /// Makes calls for another site in the same account.
    pub(super) fn for_site<R>(&mut self, site: &str, calls: impl FnOnce(&mut Self) -> R) -> R {
        let previous_site = std::mem::replace(&mut self.site, site.to_owned());
        let result = calls(self);
        self.site = previous_site;
        result
    }

    /// The current simulated time.
    pub fn now(&self) -> Timestamp {
        self.now
    }

    /// Advances the clock, and carries out the launches and terminations that are due. The clock never goes back.
    pub fn set_now(&mut self, now: Timestamp) {
        self.now = self.now.max(now);
        self.run_due_launches();
        if !self.may_have_terminations {
            return;
        }

        let now = self.now;
        let count_before = self.machines.len();
        self.machines.retain(|_, machine| {
            let reclaimed_at = machine.notice.as_ref().and_then(|notice| notice.at);
            machine.gone_at.into_iter().chain(reclaimed_at).all(|at| now < at)
        });
        self.changes += (count_before - self.machines.len()) as u64;
        self.may_have_terminations =
            self.machines.values().any(|machine| machine.gone_at.is_some() || machine.notice.is_some());
    }

    /// A cache key for [`existing`](Self::existing): while the version is unchanged, so is that result.
    pub fn version(&self) -> (u64, usize) {
        (self.changes, self.machines.values().filter(|machine| machine.runs_at <= self.now).count())
    }

    /// From now on, machines have the temporary id `pending-N` until they are running.
    pub fn rename_machines(&mut self) {
        self.uses_pending_ids = true;
    }

    /// The latencies that the cloud was created with.
    pub fn latencies(&self) -> Latencies {
        self.latencies
    }

    /// Adds a fault for future calls.
    pub fn inject_fault(&mut self, fault: Fault) {
        if fault.times > 0 {
            self.faults.push(fault);
        }
    }

    /// Removes all remaining faults. Queued launches are carried out at the next [`set_now`](Self::set_now).
    pub fn cancel_faults(&mut self) {
        self.faults.clear();
        for launch in self.queue.values_mut() {
            launch.due = self.now;
        }
    }

    /// How many times each method has been called.
    pub fn calls(&self) -> CallCounts {
        self.calls
    }

    /// [`Provider::launch`](crate::Provider::launch). A template `{"refuse": CLASS}` is refused with that class.
    pub fn launch(&mut self, spec: &LaunchSpec, token: &LaunchToken) -> Response<CloudId> {
        self.calls.launch += 1;
        if self.is_open(token) {
            return self.open_launch_timeout();
        }

        let fault_kind = fault::take(&mut self.faults, Call::Launch, Some(&spec.offering));
        if let Some(CallFaultKind::Queue(delay)) = fault_kind
            && !self.tokens.contains_key(token)
            && requested_failure(spec).is_none()
        {
            let launch = QueuedLaunch { site: self.site.clone(), spec: spec.clone(), due: self.now + delay };
            self.queue.insert(token.clone(), launch);
            self.changes += 1;
            return self.open_launch_timeout();
        }
        self.respond(fault_kind, "launch", |cloud, lag| cloud.create_machine(spec, token, lag))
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
        let queued = self.queue.iter().filter(|(_, launch)| launch.site == self.site);
        queued.map(|(token, launch)| OpenLaunch::new(&launch.spec, token))
    }

    /// [`Provider::terminate`](crate::Provider::terminate)
    pub fn terminate(&mut self, id: &CloudId) -> Response<()> {
        self.calls.terminate += 1;
        let offering =
            self.machines.get(id).and_then(|machine| machine.tags.clone()?.ok()).map(|tags| tags.offering);
        let fault_kind = fault::take(&mut self.faults, Call::Terminate, offering.as_ref());
        self.respond(fault_kind, "terminate", |cloud, lag| {
            cloud.schedule_removal(id, lag);
            Ok(())
        })
    }

    /// [`Provider::list`](crate::Provider::list)
    pub fn list(&mut self) -> Response<Listing> {
        self.calls.list += 1;
        let fault_kind = fault::take(&mut self.faults, Call::List, None);
        self.respond(fault_kind, "list", |cloud, _| {
            let mut listing = cloud.listing(|machine| {
                machine.appears_at <= cloud.now && fault_kind != Some(CallFaultKind::Empty)
            });
            listing.open_launches = cloud.open_launches().collect();
            if fault_kind == Some(CallFaultKind::Partial) {
                // Omit the first machine, the third, and so on.
                listing.instances = listing.instances.into_iter().skip(1).step_by(2).collect();
            }
            Ok(listing)
        })
    }

    /// All existing machines of this site, including those that listings do not show yet.
    pub fn existing(&self) -> Vec<CloudInstance> {
        self.listing(|_| true).instances
    }

    /// The number of machines that were ever launched, by any site.
    pub fn launched_count(&self) -> usize {
        self.tokens.len()
    }

    /// Removes a machine at once, as if it had crashed.
    pub fn kill(&mut self, id: &CloudId) {
        self.changes += 1;
        self.machines.remove(id);
    }

    /// Gives a machine a termination notice. If the notice has a time, the machine is removed at that time.
    pub fn announce_termination(&mut self, id: &CloudId, notice: TerminationNotice) {
        self.changes += 1;
        if let Some(machine) = self.machines.get_mut(id) {
            machine.notice = Some(notice);
            self.may_have_terminations = true;
        }
    }

    /// Adds a running machine with these tags, as if another client had launched it.
    pub fn insert(&mut self, id: CloudId, tags: BTreeMap<String, String>) {
        self.changes += 1;
        let site = tags.get(tags::SITE).cloned().unwrap_or_default();
        let now = self.now;
        let tags = tags::read(&site, &tags);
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

    /// Whether a machine with this id exists, at any site.
    pub fn contains(&self, id: &CloudId) -> bool {
        self.machines.contains_key(id)
    }

    /// The response to a launch that is still queued: a transient error after [`OPEN_LAUNCH_WAIT`].
    fn open_launch_timeout(&self) -> Response<CloudId> {
        let error =
            ProviderError::new(FailureClass::Transient, "OSTLER-P003", "launch: no machine has come yet");
        Response { at: self.now + OPEN_LAUNCH_WAIT, result: Err(error) }
    }

    fn run_due_launches(&mut self) {
        let now = self.now;
        let due: Vec<_> = self.queue.extract_if(.., |_, launch| launch.due <= now).collect();
        for (token, QueuedLaunch { site, spec, .. }) in due {
            // No caller is waiting for the result of a queued launch.
            let _ = self.for_site(&site, |cloud| cloud.create_machine(&spec, &token, Millis(0)));
        }
    }

    /// Runs `operation` under the given fault, if any. `operation` is passed the extra delay until listings show its
    /// effect. `call` names the method in error messages.
    fn respond<T>(
        &mut self,
        fault_kind: Option<CallFaultKind>,
        call: &str,
        operation: impl Fn(&mut Self, Millis) -> Result<T, ProviderError>,
    ) -> Response<T> {
        let now = self.now;
        let (at, result) = match fault_kind {
            None | Some(CallFaultKind::Partial | CallFaultKind::Empty | CallFaultKind::Queue(_)) => {
                (now, operation(self, Millis(0)))
            }
            Some(CallFaultKind::Twice) => {
                let _first_delivery = operation(self, Millis(0));
                (now, operation(self, Millis(0)))
            }
            Some(CallFaultKind::Lag(lag)) => (now, operation(self, lag)),
            Some(CallFaultKind::Slow(delay)) => (now + delay, operation(self, Millis(0))),
            Some(CallFaultKind::Refuse(class)) => (now, Err(refusal_error(class, call))),
            Some(CallFaultKind::LoseResponse) => {
                let done = operation(self, Millis(0));
                (now, done.and_then(|_| Err(lost_response_error(call))))
            }
        };
        Response { at, result }
    }

    /// Creates the machine for `token`, or returns the id of the one that the token has already created.
    fn create_machine(
        &mut self,
        spec: &LaunchSpec,
        token: &LaunchToken,
        lag: Millis,
    ) -> Result<CloudId, ProviderError> {
        if let Some(id) = self.tokens.get(token) {
            return Ok(self.visible_id(id));
        }
        if let Some(class) = requested_failure(spec) {
            return Err(refusal_error(class, "launch"));
        }
        let tags = tags::read(&self.site, &tags::write(&self.site, spec, token)?);
        let id = CloudId::new(format!("fake-{}", self.tokens.len() + 1));
        let machine = Machine {
            site: self.site.clone(),
            tags,
            created_at: self.now,
            appears_at: self.now + self.latencies.appears_in + lag,
            runs_at: self.now + self.latencies.boots_in,
            gone_at: None,
            notice: None,
        };
        self.changes += 1;
        self.tokens.insert(token.clone(), id.clone());
        self.machines.insert(id.clone(), machine);
        Ok(self.visible_id(&id))
    }

    /// The id under which callers currently see a machine: `pending-N` while it has a temporary id.
    fn visible_id(&self, id: &CloudId) -> CloudId {
        let is_pending =
            self.uses_pending_ids && self.machines.get(id).is_some_and(|machine| self.now < machine.runs_at);
        if is_pending && let Some(number) = id.as_str().strip_prefix("fake-") {
            return CloudId::new(format!("pending-{number}"));
        }
        id.clone()
    }

    /// Schedules the removal of a machine of this site. A repeated call keeps the first removal time.
    fn schedule_removal(&mut self, id: &CloudId, lag: Millis) {
        self.changes += 1;
        let gone_at = self.now + self.latencies.stops_in + lag;
        let id = &CloudId::new(id.as_str().replace("pending-", "fake-"));
        if let Some(machine) = self.machines.get_mut(id)
            && machine.site == self.site
        {
            machine.gone_at.get_or_insert(gone_at);
            self.may_have_terminations = true;
        }
        self.set_now(self.now);
    }

    /// Lists the machines of this site for which `is_visible` holds.
    fn listing(&self, is_visible: impl Fn(&Machine) -> bool) -> Listing {
        let mut listing = Listing::default();
        listing.instances.reserve(self.machines.len());
        for (id, machine) in
            self.machines.iter().filter(|(_, machine)| machine.site == self.site && is_visible(machine))
        {
            match machine.tags.clone() {
                None => {}
                Some(Ok(tagged)) => {
                    listing.instances.push(machine.describe(&self.visible_id(id), tagged, self.now))
                }
                Some(Err(reason)) => listing.skipped.push(format!("{id}: {reason}")),
            }
        }
        listing
    }
}

impl Machine {
    fn describe(&self, id: &CloudId, tagged: tags::MachineTags, now: Timestamp) -> CloudInstance {
        let phase = match self.gone_at {
            Some(_) => CloudPhase::Stopping,
            None if now < self.runs_at => CloudPhase::Pending,
            None => CloudPhase::Running,
        };
        CloudInstance {
            id: id.clone(),
            workload: tagged.workload,
            offering: tagged.offering,
            launched_for: Some(tagged.launched_for),
            kind: tagged.kind,
            phase,
            notice: self.notice.clone(),
            slice: None,
            in_named_group: false,
            joined_as: None,
            outdated: None,
            termination_blocker: None,
            created_at: Some(self.created_at),
            address: id.as_str().to_owned(),
        }
    }
}

/// The failure class that a template `{"refuse": CLASS}` requests.
fn requested_failure(spec: &LaunchSpec) -> Option<FailureClass> {
    serde_json::from_value(spec.template.get("refuse")?.clone()).ok()
}

fn refusal_error(class: FailureClass, call: &str) -> ProviderError {
    ProviderError::new(class, "OSTLER-P002", format!("{call}: refused, as ordered of this fake cloud"))
}

fn lost_response_error(call: &str) -> ProviderError {
    let message = format!("{call}: the answer was lost, as ordered of this fake cloud; call again");
    ProviderError::new(FailureClass::Transient, "OSTLER-P003", message)
}
