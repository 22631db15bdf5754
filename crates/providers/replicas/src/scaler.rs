//! Callers that wait for a service, and the passes that they share.

use crate::ledger::Ledger;
use crate::reconcile::{REMEMBERED, Refusal, Requests};
use async_trait::async_trait;
use ostler_model::{CloudId, FailureClass, LaunchToken, Millis};
use ostler_provider::{LaunchSpec, ProviderError};
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

/// The first wait between two passes. It doubles up to [`Service::poll`].
const FIRST_PAUSE: Duration = Duration::from_millis(100);

/// One group of a service.
#[async_trait]
pub trait Service: Sync {
    /// What a pass has observed.
    type State: Send + Sync;

    /// One pass: reads the group, reconciles its ledger, stores it and changes the group. Passes never overlap, but one may be dropped at
    /// any point.
    async fn reconcile(&self, requests: &Requests) -> Result<(Self::State, Answers), ProviderError>;

    /// The longest wait between two passes while a caller waits.
    fn poll(&self) -> Duration;
}

/// What a pass has found out for callers. A request without an answer goes on waiting.
#[derive(Debug, Default)]
pub struct Answers {
    /// The machine of each launch, or why there is none.
    pub launches: BTreeMap<LaunchToken, Result<CloudId, ProviderError>>,
    /// Whether each termination was accepted.
    pub terminations: BTreeMap<CloudId, Result<(), ProviderError>>,
}

impl Answers {
    /// The answers that follow from a reconciled ledger. `explain` puts a refusal into the provider's own words.
    pub fn new(
        ledger: &Ledger,
        requests: &Requests,
        refused: &[(LaunchToken, Refusal)],
        explain: impl Fn(&LaunchToken, &Refusal) -> ProviderError,
    ) -> Self {
        let ended = ledger.ended.iter().map(|ended| (&ended.id, &ended.launch));
        let launched = ended.chain(&ledger.machines).filter_map(|(id, launch)| {
            Some((requests.launches.get(launch.as_ref()?)?.clone(), Ok(id.clone())))
        });
        let refused = refused.iter().map(|(launch, refusal)| (launch.clone(), Err(explain(launch, refusal))));
        let accepted = requests.terminations.iter().filter(|id| !ledger.machines.contains_key(*id));
        Self {
            launches: launched.chain(refused).collect(),
            terminations: accepted.map(|id| (id.clone(), Ok(()))).collect(),
        }
    }
}

/// Gathers the calls for one group, so that many launches cost one request to the service.
#[derive(Debug)]
pub struct Scaler<T> {
    launches: Mutex<Calls<LaunchToken, CloudId>>,
    terminations: Mutex<Calls<CloudId, ()>>,
    cancellations: Mutex<Calls<LaunchToken, ()>>,
    /// When the last pass began, and how it ended.
    last: tokio::sync::Mutex<Option<(Instant, Outcome<T>)>>,
    first_pass: OnceLock<Instant>,
}

type Outcome<T> = Result<Arc<T>, ProviderError>;
type Calls<K, A> = BTreeMap<K, Call<A>>;

#[derive(Debug)]
struct Call<A> {
    callers: usize,
    spec: Option<Arc<LaunchSpec>>,
    answer: Option<Result<A, ProviderError>>,
    /// A pass has left it waiting, so it may be in the ledger.
    is_recorded: bool,
    left_at: Instant,
}

impl<T> Default for Scaler<T> {
    fn default() -> Self {
        let (launches, terminations, cancellations) = Default::default();
        Self {
            launches,
            terminations,
            cancellations,
            last: tokio::sync::Mutex::default(),
            first_pass: OnceLock::new(),
        }
    }
}

impl<T: Send + Sync> Scaler<T> {
    /// The state after a pass that began no earlier than `since`.
    ///
    /// # Errors
    /// That pass has failed.
    pub async fn observe(&self, service: &impl Service<State = T>, since: Instant) -> Outcome<T> {
        let mut last = self.last.lock().await;
        if let Some((_, outcome)) = last.as_ref().filter(|(began, _)| *began >= since) {
            return outcome.clone();
        }
        let began = Instant::now();
        let requests = self.requests();
        let outcome = service.reconcile(&requests).await.map(|(state, answers)| {
            deliver(&self.launches, &requests.launches, answers.launches);
            deliver(&self.terminations, &requests.terminations, answers.terminations);
            Arc::new(state)
        });
        *last = Some((began, outcome.clone()));
        outcome
    }

    /// Waits for the machine of a launch. `None`: there is none after `limit`, and the launch stays recorded.
    ///
    /// # Errors
    /// The launch was refused, or a pass has failed.
    pub async fn launch(
        &self,
        service: &impl Service<State = T>,
        spec: &LaunchSpec,
        launch: &LaunchToken,
        limit: Duration,
    ) -> Result<Option<CloudId>, ProviderError> {
        let caller = Caller::new(&self.launches, launch, Some(spec));
        self.wait(service, &caller, limit).await.map_err(|error| {
            // Only a transient error tells the caller that the machine may still come.
            if caller.is_open() { ProviderError { class: FailureClass::Transient, ..error } } else { error }
        })
    }

    /// Waits until the termination of a machine is accepted. `false`: that has not happened within `limit`.
    ///
    /// # Errors
    /// The termination was refused, or a pass has failed.
    pub async fn terminate(
        &self,
        service: &impl Service<State = T>,
        id: &CloudId,
        limit: Duration,
    ) -> Result<bool, ProviderError> {
        let caller = Caller::new(&self.terminations, id, None);
        Ok(self.wait(service, &caller, limit).await?.is_some())
    }

    /// Withdraws a launch, and waits for a pass that shows it. `false`: there was none within `limit`.
    ///
    /// # Errors
    /// A pass has failed.
    pub async fn cancel(
        &self,
        service: &impl Service<State = T>,
        launch: &LaunchToken,
        limit: Duration,
        is_withdrawn: impl Fn(&T) -> bool,
    ) -> Result<bool, ProviderError> {
        let _caller = Caller::new(&self.cancellations, launch, None);
        let began = Instant::now();
        loop {
            let state = self.observe(service, Instant::now()).await?;
            if is_withdrawn(&state) {
                return Ok(true);
            }
            if began.elapsed() + service.poll() >= limit {
                return Ok(false);
            }
            tokio::time::sleep(service.poll()).await;
        }
    }

    async fn wait<K: Ord, A: Clone>(
        &self,
        service: &impl Service<State = T>,
        caller: &Caller<'_, K, A>,
        limit: Duration,
    ) -> Result<Option<A>, ProviderError> {
        let (began, mut pause) = (Instant::now(), FIRST_PAUSE);
        let mut since = began;
        while caller.answer().is_none() {
            let outcome = self.observe(service, since).await;
            if caller.answer().is_some() {
                break;
            }
            outcome?;
            since = Instant::now();
            pause = pause.min(service.poll());
            if began.elapsed() + pause >= limit {
                break;
            }
            tokio::time::sleep(pause).await;
            pause *= 2;
        }
        caller.answer().transpose()
    }

    fn requests(&self) -> Requests {
        let millis = |since: Instant| Millis(u64::try_from(since.elapsed().as_millis()).unwrap_or(u64::MAX));
        let (mut launches, mut terminations) = (self.launches.lock(), self.terminations.lock());
        launches.retain(|_, call| call.callers > 0 || millis(call.left_at) < REMEMBERED);
        terminations.retain(|_, call| call.callers > 0);
        let mut cancellations = self.cancellations.lock();
        cancellations.retain(|_, call| call.callers > 0);

        let unattended = launches.iter().filter(|(_, call)| call.callers == 0);
        Requests {
            launches: open(&launches),
            specs: launches
                .iter()
                .filter_map(|(launch, call)| Some((launch.clone(), call.spec.clone()?)))
                .collect(),
            terminations: open(&terminations),
            cancellations: open(&cancellations),
            unattended: unattended.map(|(launch, call)| (launch.clone(), millis(call.left_at))).collect(),
            uptime: millis(*self.first_pass.get_or_init(Instant::now)),
        }
    }
}

fn open<K: Ord + Clone, A>(calls: &Calls<K, A>) -> BTreeSet<K> {
    let open = calls.iter().filter(|(_, call)| call.callers > 0 && call.answer.is_none());
    open.map(|(key, _)| key.clone()).collect()
}

/// An answer that nobody waits for at the moment is kept for the next caller.
fn deliver<K: Ord, A>(
    calls: &Mutex<Calls<K, A>>,
    asked: &BTreeSet<K>,
    answers: BTreeMap<K, Result<A, ProviderError>>,
) {
    let mut calls = calls.lock();
    calls.iter_mut().filter(|(key, _)| asked.contains(key)).for_each(|(_, call)| call.is_recorded = true);
    for (key, answer) in answers {
        if let Some(call) = calls.get_mut(&key) {
            call.answer = Some(answer);
        }
    }
}

/// A call is requested for as long as one of these exists.
struct Caller<'a, K: Ord, A> {
    calls: &'a Mutex<Calls<K, A>>,
    key: &'a K,
}

impl<'a, K: Ord + Clone, A> Caller<'a, K, A> {
    fn new(calls: &'a Mutex<Calls<K, A>>, key: &'a K, spec: Option<&LaunchSpec>) -> Self {
        let new =
            || Call { callers: 0, spec: None, answer: None, is_recorded: false, left_at: Instant::now() };
        let mut all = calls.lock();
        let call = all.entry(key.clone()).or_insert_with(new);
        (call.callers, call.spec) = (call.callers + 1, spec.cloned().map(Arc::new));
        Self { calls, key }
    }
}

impl<K: Ord, A: Clone> Caller<'_, K, A> {
    fn answer(&self) -> Option<Result<A, ProviderError>> {
        self.calls.lock().get(self.key)?.answer.clone()
    }

    fn is_open(&self) -> bool {
        self.calls.lock().get(self.key).is_some_and(|call| call.is_recorded && call.answer.is_none())
    }
}

impl<K: Ord, A> Drop for Caller<'_, K, A> {
    fn drop(&mut self) {
        let mut calls = self.calls.lock();
        let Some(call) = calls.get_mut(self.key) else { return };
        (call.callers, call.left_at) = (call.callers - 1, Instant::now());
        if call.callers > 0 {
            return;
        }
        // After a transient error, the launch is still in the ledger.
        match call.answer.take() {
            Some(Err(error)) if error.class == FailureClass::Transient => {}
            Some(_) => drop(calls.remove(self.key)),
            None => {}
        }
    }
}
