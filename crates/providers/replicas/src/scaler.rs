//! Batches concurrent launch, terminate and cancel calls for one replica group.
//!
//! Each caller registers its request with the [`Scaler`] and then polls. Whichever caller gets the lock runs one
//! reconcile pass for all registered requests, and leaves the responses for the other callers to pick up.
//!
//! A replica group is a set of machines that a service scales by a desired count, such as an Auto Scaling group. A pass
//! updates the group's [`Ledger`], which stores the waiting launches and the machine that each launch has received.

use crate::ledger::Ledger;
use crate::reconcile::{REMOVED_RETENTION, Refusal, Requests};
use async_trait::async_trait;
use ostler_model::{CloudId, FailureClass, LaunchToken, Millis};
use ostler_provider::{LaunchSpec, ProviderError};
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

/// The first delay between two passes of a waiting caller. The delay doubles up to [`Service::poll_interval`].
const INITIAL_DELAY: Duration = Duration::from_millis(100);

/// The provider's side of a reconcile pass: access to one replica group of a service.
#[async_trait]
pub trait Service: Sync {
    /// The state of the group that a pass returns.
    type State: Send + Sync;

    /// Runs one pass: reads the group, reconciles and stores its ledger, and applies the decision. Passes never
    /// overlap, but the future may be dropped at any await point.
    async fn reconcile(&self, requests: &Requests) -> Result<(Self::State, Responses), ProviderError>;

    /// The longest delay between two passes while a caller is waiting.
    fn poll_interval(&self) -> Duration;
}

/// The results of a pass for the waiting callers. A request that has no entry keeps waiting.
#[derive(Debug, Default)]
pub struct Responses {
    /// The machine of each launch, or the reason why the launch was refused.
    pub launches: BTreeMap<LaunchToken, Result<CloudId, ProviderError>>,
    /// Whether each termination was accepted.
    pub terminations: BTreeMap<CloudId, Result<(), ProviderError>>,
}

impl Responses {
    /// Derives the responses from a reconciled ledger. `explain` converts a refusal to the provider's own error.
    pub fn new(
        ledger: &Ledger,
        requests: &Requests,
        refused: &[(LaunchToken, Refusal)],
        explain: impl Fn(&LaunchToken, &Refusal) -> ProviderError,
    ) -> Self {
        let mut responses = Self::default();

        // Active machines come last, so that they override a removed machine of the same launch.
        let removed = ledger.removed.iter().map(|removed| (&removed.id, &removed.launch));
        for (id, launch) in removed.chain(&ledger.machines) {
            if let Some(launch) = launch
                && requests.launches.contains(launch)
            {
                responses.launches.insert(launch.clone(), Ok(id.clone()));
            }
        }
        for (launch, refusal) in refused {
            responses.launches.insert(launch.clone(), Err(explain(launch, refusal)));
        }

        // A termination is accepted once its machine is no longer active.
        for id in &requests.terminations {
            if !ledger.machines.contains_key(id) {
                responses.terminations.insert(id.clone(), Ok(()));
            }
        }
        responses
    }
}

/// Batches the calls for one group, so that many launches cost one request to the service. `T` is [`Service::State`].
#[derive(Debug)]
pub struct Scaler<T> {
    launches: Mutex<Calls<LaunchToken, CloudId>>,
    terminations: Mutex<Calls<CloudId, ()>>,
    cancellations: Mutex<Calls<LaunchToken, ()>>,
    /// The latest finished pass. The lock is held during a pass, so that passes never overlap.
    last_pass: tokio::sync::Mutex<Option<FinishedPass<T>>>,
    /// When this process began its first pass, from which [`Requests::uptime`] is measured.
    first_pass_at: OnceLock<Instant>,
}

#[derive(Debug)]
struct FinishedPass<T> {
    started_at: Instant,
    outcome: Outcome<T>,
}

/// The group's state after a pass, or the error with which the pass failed.
type Outcome<T> = Result<Arc<T>, ProviderError>;
/// The calls of one kind, by launch token or machine id.
type Calls<K, R> = BTreeMap<K, Call<R>>;

/// One launch, termination or cancellation, shared by all callers that request it. `R` is its result on success.
#[derive(Debug)]
struct Call<R> {
    /// The number of live [`Caller`] guards.
    callers: usize,
    /// Set for launches only.
    spec: Option<Arc<LaunchSpec>>,
    response: Option<Result<R, ProviderError>>,
    /// Whether a successful pass has processed the call, so that the ledger may contain it.
    is_recorded: bool,
    /// When a caller last stopped waiting.
    last_caller_left_at: Instant,
}

impl<T> Default for Scaler<T> {
    fn default() -> Self {
        Self {
            launches: Mutex::default(),
            terminations: Mutex::default(),
            cancellations: Mutex::default(),
            last_pass: tokio::sync::Mutex::default(),
            first_pass_at: OnceLock::new(),
        }
    }
}

impl<T: Send + Sync> Scaler<T> {
    /// Returns the state after a pass that started at or after `since`. Runs a new pass if the last one is older.
    ///
    /// # Errors
    /// The pass failed.
    pub async fn observe(&self, service: &impl Service<State = T>, since: Instant) -> Outcome<T> {
        let mut last_pass = self.last_pass.lock().await;
        if let Some(pass) = last_pass.as_ref()
            && pass.started_at >= since
        {
            return pass.outcome.clone();
        }

        let started_at = Instant::now();
        let requests = self.collect_requests();
        let outcome = match service.reconcile(&requests).await {
            Ok((state, responses)) => {
                deliver_responses(&self.launches, &requests.launches, responses.launches);
                deliver_responses(&self.terminations, &requests.terminations, responses.terminations);
                Ok(Arc::new(state))
            }
            Err(error) => Err(error),
        };
        *last_pass = Some(FinishedPass { started_at, outcome: outcome.clone() });
        outcome
    }

    /// Requests a launch and waits for its machine. Returns `None` if there is no machine after `timeout`; the launch
    /// then stays in the ledger.
    ///
    /// # Errors
    /// The launch was refused, or a pass has failed.
    pub async fn launch(
        &self,
        service: &impl Service<State = T>,
        spec: &LaunchSpec,
        launch: &LaunchToken,
        timeout: Duration,
    ) -> Result<Option<CloudId>, ProviderError> {
        let caller = Caller::new(&self.launches, launch, Some(spec));
        match self.wait_for_response(service, &caller, timeout).await {
            // An earlier pass may have stored the launch, so its machine may still appear. Only a transient error tells
            // the caller that, and makes it retry with the same token.
            Err(error) if caller.is_in_progress() => {
                Err(ProviderError { class: FailureClass::Transient, ..error })
            }
            result => result,
        }
    }

    /// Requests the termination of a machine. Returns whether it was accepted within `timeout`.
    ///
    /// # Errors
    /// The termination was refused, or a pass has failed.
    pub async fn terminate(
        &self,
        service: &impl Service<State = T>,
        id: &CloudId,
        timeout: Duration,
    ) -> Result<bool, ProviderError> {
        let caller = Caller::new(&self.terminations, id, None);
        Ok(self.wait_for_response(service, &caller, timeout).await?.is_some())
    }

    /// Cancels a launch. Returns whether `is_withdrawn` accepted the state of some pass within `timeout`.
    ///
    /// # Errors
    /// A pass has failed.
    pub async fn cancel(
        &self,
        service: &impl Service<State = T>,
        launch: &LaunchToken,
        timeout: Duration,
        is_withdrawn: impl Fn(&T) -> bool,
    ) -> Result<bool, ProviderError> {
        let _caller = Caller::new(&self.cancellations, launch, None);
        let started_at = Instant::now();
        loop {
            let state = self.observe(service, Instant::now()).await?;
            if is_withdrawn(&state) {
                return Ok(true);
            }
            if started_at.elapsed() + service.poll_interval() >= timeout {
                return Ok(false);
            }
            tokio::time::sleep(service.poll_interval()).await;
        }
    }

    /// Runs or shares passes, with exponential backoff, until the call has a response. Returns `None` on timeout.
    async fn wait_for_response<K: Ord, R: Clone>(
        &self,
        service: &impl Service<State = T>,
        caller: &Caller<'_, K, R>,
        timeout: Duration,
    ) -> Result<Option<R>, ProviderError> {
        let started_at = Instant::now();
        let mut delay = INITIAL_DELAY;
        let mut since = started_at;
        while caller.response().is_none() {
            // A response from an earlier pass takes precedence over the failure of the latest one.
            let outcome = self.observe(service, since).await;
            if caller.response().is_some() {
                break;
            }
            outcome?;

            since = Instant::now();
            delay = delay.min(service.poll_interval());
            if started_at.elapsed() + delay >= timeout {
                break;
            }
            tokio::time::sleep(delay).await;
            delay *= 2;
        }
        caller.response().transpose()
    }

    /// Drops the calls that are no longer needed, and returns the requests for the next pass.
    fn collect_requests(&self) -> Requests {
        // A launch outlives its callers, because it stays in the ledger and will probably be retried.
        let mut launches = self.launches.lock();
        let mut terminations = self.terminations.lock();
        launches.retain(|_, call| call.callers > 0 || elapsed(call.last_caller_left_at) < REMOVED_RETENTION);
        terminations.retain(|_, call| call.callers > 0);
        let mut cancellations = self.cancellations.lock();
        cancellations.retain(|_, call| call.callers > 0);

        let mut specs = BTreeMap::new();
        let mut unattended = BTreeMap::new();
        for (launch, call) in launches.iter() {
            if let Some(spec) = &call.spec {
                specs.insert(launch.clone(), spec.clone());
            }
            if call.callers == 0 {
                unattended.insert(launch.clone(), elapsed(call.last_caller_left_at));
            }
        }
        Requests {
            launches: pending_keys(&launches),
            specs,
            terminations: pending_keys(&terminations),
            cancellations: pending_keys(&cancellations),
            unattended,
            uptime: elapsed(*self.first_pass_at.get_or_init(Instant::now)),
        }
    }
}

fn elapsed(since: Instant) -> Millis {
    Millis(u64::try_from(since.elapsed().as_millis()).unwrap_or(u64::MAX))
}

/// Returns the keys of the calls that have a waiting caller but no response yet.
fn pending_keys<K: Ord + Clone, R>(calls: &Calls<K, R>) -> BTreeSet<K> {
    let pending = calls.iter().filter(|(_, call)| call.callers > 0 && call.response.is_none());
    pending.map(|(key, _)| key.clone()).collect()
}

/// Marks the `requested` calls as recorded, and stores the responses of a pass. A response for which no caller is
/// waiting at the moment is kept for the next caller.
fn deliver_responses<K: Ord, R>(
    calls: &Mutex<Calls<K, R>>,
    requested: &BTreeSet<K>,
    responses: BTreeMap<K, Result<R, ProviderError>>,
) {
    let mut calls = calls.lock();
    for (key, call) in calls.iter_mut() {
        if requested.contains(key) {
            call.is_recorded = true;
        }
    }
    for (key, response) in responses {
        if let Some(call) = calls.get_mut(&key) {
            call.response = Some(response);
        }
    }
}

/// A guard that registers one caller of a [`Call`]. Passes include the call for as long as it has a guard.
struct Caller<'a, K: Ord, R> {
    calls: &'a Mutex<Calls<K, R>>,
    key: &'a K,
}

impl<'a, K: Ord + Clone, R> Caller<'a, K, R> {
    fn new(calls: &'a Mutex<Calls<K, R>>, key: &'a K, spec: Option<&LaunchSpec>) -> Self {
        let mut locked_calls = calls.lock();
        let call = locked_calls.entry(key.clone()).or_insert_with(|| Call {
            callers: 0,
            spec: None,
            response: None,
            is_recorded: false,
            last_caller_left_at: Instant::now(),
        });
        call.callers += 1;
        call.spec = spec.cloned().map(Arc::new);
        Self { calls, key }
    }
}

impl<K: Ord, R: Clone> Caller<'_, K, R> {
    fn response(&self) -> Option<Result<R, ProviderError>> {
        self.calls.lock().get(self.key)?.response.clone()
    }

    /// Whether a pass has processed the call without giving it a response.
    fn is_in_progress(&self) -> bool {
        self.calls.lock().get(self.key).is_some_and(|call| call.is_recorded && call.response.is_none())
    }
}

impl<K: Ord, R> Drop for Caller<'_, K, R> {
    fn drop(&mut self) {
        let mut calls = self.calls.lock();
        let Some(call) = calls.get_mut(self.key) else { return };
        call.callers -= 1;
        call.last_caller_left_at = Instant::now();
        if call.callers > 0 {
            return;
        }

        // The last caller consumes the response.
        match call.response.take() {
            // After a transient error, the launch is still in the ledger, so the call is kept for a retry.
            Some(Err(error)) if error.class == FailureClass::Transient => {}
            Some(_) => {
                calls.remove(self.key);
            }
            None => {}
        }
    }
}
