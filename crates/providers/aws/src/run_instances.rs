//! Launches standalone instances, which are in no Auto Scaling group, with `RunInstances`.
//!
//! The launch options (capacity type, instance type, subnet) are tried in order until every launch has an instance.
//! A call whose response was lost is later repeated unchanged, so that its client token prevents duplicate instances.

use crate::api::{Api, Parameters};
use crate::instances::Reservation;
use crate::launch::{Launch, LaunchOption, request};
use crate::network;
use crate::provider::WAIT_TIMEOUT;
use crate::refusal::{ApiError, all_options_failed};
use ostler_model::{CloudId, FailureClass, LaunchToken};
use ostler_provider::ProviderError;
use parking_lot::Mutex;
use serde::de::IgnoredAny;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// How long an option that has failed is tried after all others.
const UNAVAILABLE_TTL: Duration = Duration::from_secs(180);
/// How long a call with an unknown outcome is kept for a retry. After that, a search by tag finds its instances.
const UNCONFIRMED_TTL: Duration = Duration::from_secs(600);
/// The most options that a dry run tests.
const DRY_RUNS_MAX: usize = 12;

/// The machine that each launch has got so far, by its launch token (Ostler's idempotency key for one machine).
pub(crate) type LaunchedMachines = BTreeMap<LaunchToken, CloudId>;

/// Sends `RunInstances` calls, and remembers their recent failures.
#[derive(Debug)]
pub(crate) struct Launcher {
    ec2: Arc<Api>,
    /// When each option last failed for lack of capacity, quota or support.
    unavailable: Mutex<BTreeMap<LaunchOption, Instant>>,
    /// For each launch token, the call with an unknown outcome that may have created its instance. The whole call is
    /// kept, because only identical parameters give the same client token.
    unconfirmed: Mutex<BTreeMap<LaunchToken, Arc<Call>>>,
}

/// One `RunInstances` request.
struct Call {
    /// The parameters may hold secrets, so `Debug` omits them.
    parameters: Parameters,
    /// The launch token of each instance, by launch index.
    tokens: Vec<LaunchToken>,
    sent_at: Instant,
}

impl std::fmt::Debug for Call {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Call").field("tokens", &self.tokens).finish_non_exhaustive()
    }
}

impl Launcher {
    pub(crate) fn new(ec2: Arc<Api>) -> Self {
        Self { ec2, unavailable: Mutex::default(), unconfirmed: Mutex::default() }
    }

    /// Launches an instance for each of `launches` that is not in `launched` yet, and adds it there. An error applies
    /// to the launches that are still missing afterwards.
    pub(crate) async fn run(
        &self,
        launches: &[Launch],
        launched: &mut LaunchedMachines,
    ) -> Result<(), ProviderError> {
        let began_at = Instant::now();
        self.repeat_unconfirmed(launches, launched).await?;

        let Some(&first) = remaining(launches, launched).first() else { return Ok(()) };
        let interfaces = self.interfaces(first).await?;
        let mut failures: Vec<(LaunchOption, ApiError)> = Vec::new();
        for option in self.order_by_availability(first.options.clone()) {
            // Skip an option that an earlier error rules out. The first option is tried even if time is up.
            let is_ruled_out = failures.iter().any(|(other, api_error)| api_error.covers(other, &option));
            if is_ruled_out || !failures.is_empty() && began_at.elapsed() > WAIT_TIMEOUT {
                continue;
            }

            let batch = remaining(launches, launched);
            let tokens: Vec<_> = batch.iter().map(|launch| launch.token.clone()).collect();
            let call = Arc::new(Call {
                parameters: request(&batch, &option, &interfaces),
                tokens,
                sent_at: Instant::now(),
            });

            // Record the call before sending it, and forget it only once its outcome is certain.
            self.unconfirmed.lock().extend(call.tokens.iter().map(|token| (token.clone(), call.clone())));
            let response = self.send(&call, launched).await?;
            if !response.as_ref().is_err_and(|api_error| api_error.class() == FailureClass::Transient) {
                self.unconfirmed.lock().retain(|_, other| !Arc::ptr_eq(other, &call));
            }

            let api_error = match response {
                Ok(()) if remaining(launches, launched).is_empty() => return Ok(()),
                Ok(()) => ApiError::partial_capacity(),
                Err(api_error) if api_error.is_option_specific() => api_error,
                Err(api_error) => return Err(api_error.to_provider_error()),
            };
            self.unavailable.lock().insert(option.clone(), Instant::now());
            failures.push((option, api_error));
        }
        Err(all_options_failed(&first.spec, &failures))
    }

    /// Repeats the earlier calls for `launches` whose outcome is unknown. A search by tag may not show their instances
    /// yet, and a differently composed batch would have another client token and create duplicates.
    async fn repeat_unconfirmed(
        &self,
        launches: &[Launch],
        launched: &mut LaunchedMachines,
    ) -> Result<(), ProviderError> {
        self.unconfirmed.lock().retain(|_, call| call.sent_at.elapsed() < UNCONFIRMED_TTL);
        for token in launches.iter().map(|launch| &launch.token) {
            let call = self.unconfirmed.lock().get(token).cloned();
            if let Some(call) = call
                && !launched.contains_key(token)
                && let Err(api_error) = self.send(&call, launched).await?
            {
                // If the client token had created instances, EC2 would return them. So a definite rejection proves that
                // there are none, and the launch can start afresh.
                let is_definite =
                    api_error.is_option_specific() || api_error.class() == FailureClass::Permanent;
                if !is_definite {
                    return Err(api_error.to_provider_error());
                }
            }
            self.unconfirmed.lock().remove(token);
        }
        Ok(())
    }

    /// Sends `call`, and adds its instances to `launched`. The inner error is AWS's error response.
    async fn send(
        &self,
        call: &Call,
        launched: &mut LaunchedMachines,
    ) -> Result<Result<(), ApiError>, ProviderError> {
        let reservation = match self.ec2.call::<Reservation>("RunInstances", &call.parameters).await? {
            Ok(reservation) => reservation,
            Err(api_error) => return Ok(Err(api_error)),
        };
        for instance in reservation.instances.item {
            if let Some(token) = call.tokens.get(instance.ami_launch_index) {
                launched.insert(token.clone(), instance.id());
            }
        }
        Ok(Ok(()))
    }

    /// Tests the first options of a launch with `DryRun`, and fails if EC2 would reject any of them.
    pub(crate) async fn dry_run(&self, launch: &Launch) -> Result<(), ProviderError> {
        let interfaces = self.interfaces(launch).await?;
        for option in launch.options.iter().take(DRY_RUNS_MAX) {
            let mut parameters = request(&[launch], option, &interfaces);
            parameters.insert("DryRun".to_owned(), "true".to_owned());
            match self.ec2.call::<IgnoredAny>("RunInstances", &parameters).await? {
                Err(api_error) if api_error.code != "DryRunOperation" => {
                    return Err(api_error.to_provider_error());
                }
                _ => {}
            }
        }
        Ok(())
    }

    /// The network interfaces of the launch template. They are only needed if the launch sets a subnet.
    async fn interfaces(&self, launch: &Launch) -> Result<Parameters, ProviderError> {
        if launch.options.iter().all(|option| option.subnet.is_none()) {
            return Ok(Parameters::new());
        }
        network::launch_template_interfaces(&self.ec2, &launch.parameters).await
    }

    /// Moves recently failed options to the end. A launch that is retried after a lost response therefore skips ahead
    /// to the option that it had tried last.
    fn order_by_availability(&self, options: Vec<LaunchOption>) -> Vec<LaunchOption> {
        let mut unavailable = self.unavailable.lock();
        unavailable.retain(|_, since| since.elapsed() < UNAVAILABLE_TTL);
        let (failed, others): (Vec<_>, Vec<_>) =
            options.into_iter().partition(|option| unavailable.contains_key(option));
        others.into_iter().chain(failed).collect()
    }
}

/// The launches that have no instance yet, sorted by token and without duplicates.
fn remaining<'l>(launches: &'l [Launch], launched: &LaunchedMachines) -> Vec<&'l Launch> {
    let missing = launches.iter().filter(|launch| !launched.contains_key(&launch.token));
    let by_token: BTreeMap<_, _> = missing.map(|launch| (&launch.token, launch)).collect();
    by_token.into_values().collect()
}
