//! Calls of `RunInstances`: one offer after the other, and the same call again if its answer was lost.

use crate::api::{Api, Parameters};
use crate::launch::{Launch, Offer, request};
use crate::map::Reservation;
use crate::network;
use crate::provider::PATIENCE;
use crate::refusal::{Refusal, nothing_left};
use ostler_model::{CloudId, FailureClass, LaunchToken};
use ostler_provider::ProviderError;
use parking_lot::Mutex;
use serde::de::IgnoredAny;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// For this long, an instance that was out of stock is asked for last.
const OUT_OF_STOCK: Duration = Duration::from_secs(180);
/// For this long, a call without an answer is kept. By then, a search by tag finds its instances.
const UNANSWERED: Duration = Duration::from_secs(600);
/// Instances that a check asks for.
const TRIALS_MAX: usize = 12;

pub(crate) type Made = BTreeMap<LaunchToken, CloudId>;

#[derive(Debug)]
pub(crate) struct Runs {
    ec2: Arc<Api>,
    out_of_stock: Mutex<BTreeMap<Offer, Instant>>,
    /// The call that may have made the instance of a launch. Only the very same call has the same client token.
    unanswered: Mutex<BTreeMap<LaunchToken, Arc<Call>>>,
}

struct Call {
    /// May hold secrets.
    parameters: Parameters,
    /// In the order of the instances.
    tokens: Vec<LaunchToken>,
    sent_at: Instant,
}

impl std::fmt::Debug for Call {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Call").field("tokens", &self.tokens).finish_non_exhaustive()
    }
}

impl Runs {
    pub(crate) fn new(ec2: Arc<Api>) -> Self {
        Self { ec2, out_of_stock: Mutex::default(), unanswered: Mutex::default() }
    }

    /// Launches an instance for each launch that `made` lacks, and adds it there. An error concerns those that are still missing.
    pub(crate) async fn run(&self, launches: &[Launch], made: &mut Made) -> Result<(), ProviderError> {
        let began_at = Instant::now();
        self.repeat_unanswered(launches, made).await?;
        let open = |made: &Made| -> Vec<&Launch> {
            let open = launches.iter().filter(|launch| !made.contains_key(&launch.token));
            open.map(|launch| (&launch.token, launch)).collect::<BTreeMap<_, _>>().into_values().collect()
        };
        let Some(&first) = open(made).first() else { return Ok(()) };
        let interfaces = self.interfaces(first).await?;
        let mut refused: Vec<(Offer, Refusal)> = Vec::new();
        for offer in self.in_order(first.offers.clone()) {
            let is_covered = refused.iter().any(|(other, refusal)| refusal.covers(other, &offer));
            if is_covered || !refused.is_empty() && began_at.elapsed() > PATIENCE {
                continue;
            }
            let wanted = open(made);
            let tokens: Vec<_> = wanted.iter().map(|launch| launch.token.clone()).collect();
            let call = Arc::new(Call {
                parameters: request(&wanted, &offer, &interfaces),
                tokens,
                sent_at: Instant::now(),
            });
            self.unanswered.lock().extend(call.tokens.iter().map(|token| (token.clone(), call.clone())));
            let answer = self.send(&call, made).await?;
            if !answer.as_ref().is_err_and(|refusal| refusal.class() == FailureClass::Transient) {
                self.unanswered.lock().retain(|_, other| !Arc::ptr_eq(other, &call));
            }
            let refusal = match answer {
                Ok(()) if open(made).is_empty() => return Ok(()),
                Ok(()) => Refusal::too_few(),
                Err(refusal) if refusal.allows_others() => refusal,
                Err(refusal) => return Err(refusal.error()),
            };
            self.out_of_stock.lock().insert(offer.clone(), Instant::now());
            refused.push((offer, refusal));
        }
        Err(nothing_left(&first.spec, &refused))
    }

    /// A search by tag may not show the instances of such a call yet, and launches that are grouped differently would make them again.
    async fn repeat_unanswered(&self, launches: &[Launch], made: &mut Made) -> Result<(), ProviderError> {
        self.unanswered.lock().retain(|_, call| call.sent_at.elapsed() < UNANSWERED);
        for token in launches.iter().map(|launch| &launch.token) {
            let call = self.unanswered.lock().get(token).cloned();
            if let Some(call) = call.filter(|_| !made.contains_key(token))
                && let Err(refusal) = self.send(&call, made).await?
                // AWS answers a client token that has made instances with those, so such a refusal means that there are none.
                && !(refusal.allows_others() || refusal.class() == FailureClass::Permanent)
            {
                return Err(refusal.error());
            }
            self.unanswered.lock().remove(token);
        }
        Ok(())
    }

    async fn send(&self, call: &Call, made: &mut Made) -> Result<Result<(), Refusal>, ProviderError> {
        let answer = self.ec2.call::<Reservation>("RunInstances", &call.parameters).await?;
        Ok(answer.map(|reservation| {
            let instances = reservation.instances.item.into_iter();
            made.extend(
                instances.filter_map(|one| Some((call.tokens.get(one.ami_launch_index)?.clone(), one.id()))),
            );
        }))
    }

    /// Asks AWS whether it would accept a launch.
    pub(crate) async fn dry_run(&self, launch: &Launch) -> Result<(), ProviderError> {
        let interfaces = self.interfaces(launch).await?;
        for offer in launch.offers.iter().take(TRIALS_MAX) {
            let mut parameters = request(&[launch], offer, &interfaces);
            parameters.insert("DryRun".to_owned(), "true".to_owned());
            match self.ec2.call::<IgnoredAny>("RunInstances", &parameters).await? {
                Err(refusal) if refusal.code != "DryRunOperation" => return Err(refusal.error()),
                _ => {}
            }
        }
        Ok(())
    }

    async fn interfaces(&self, launch: &Launch) -> Result<Parameters, ProviderError> {
        if launch.offers.iter().all(|offer| offer.subnet.is_none()) {
            return Ok(Parameters::new());
        }
        network::of_launch_template(&self.ec2, &launch.parameters).await
    }

    /// Offers that were out of stock a moment ago come last. So a launch that is repeated begins where it succeeded, if only the answer was
    /// lost.
    fn in_order(&self, offers: Vec<Offer>) -> Vec<Offer> {
        let mut out_of_stock = self.out_of_stock.lock();
        out_of_stock.retain(|_, since| since.elapsed() < OUT_OF_STOCK);
        let (last, first): (Vec<_>, Vec<_>) =
            offers.into_iter().partition(|offer| out_of_stock.contains_key(offer));
        first.into_iter().chain(last).collect()
    }
}
