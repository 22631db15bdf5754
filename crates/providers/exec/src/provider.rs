//! The provider contract on top of a command or webhook.

use crate::command::Command;
use crate::map;
use crate::recent::Recent;
use crate::webhook::Webhook;
use async_trait::async_trait;
use ostler_config::{CallsConfig, ExecConfig, WebhookConfig};
use ostler_model::{Access, CloudId, CloudInstance, CloudPhase, FailureClass, LaunchToken, Millis};
use ostler_provider::launches::{Launches, complete, own_dir};
use ostler_provider::{Capabilities, LaunchSpec, Listing, Provider, ProviderError, ServedPool, tags};
use std::fs::File;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::Semaphore;

/// Calls that run at the same time.
const CALLS_MAX: usize = 16;
/// A termination trusts a listing of this age. Ostler lists more often than this anyway.
const RECENT: Duration = Duration::from_secs(30);

/// Machines from your own command or webhook.
#[derive(Debug, Clone)]
pub struct ExecProvider(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    config: CallsConfig,
    calls: Calls,
    running: Semaphore,
    launches: Launches,
    recent: Recent,
}

#[derive(Debug)]
enum Calls {
    Command(Command),
    Webhook(Webhook),
}

impl ExecProvider {
    /// Prepares the state directory of a command. Makes no call yet.
    ///
    /// # Errors
    /// `OSTLER-P401` if the state directory cannot be used.
    pub fn command(config: &ExecConfig, access: Access) -> Result<Self, ProviderError> {
        Self::open(&config.calls, Calls::Command(Command::new(config.clone())), access)
    }

    /// Prepares the state directory of a webhook. Makes no call yet.
    ///
    /// # Errors
    /// `OSTLER-P401` if the state directory or `ca_file` cannot be used.
    pub fn webhook(config: &WebhookConfig, access: Access) -> Result<Self, ProviderError> {
        Self::open(&config.calls, Calls::Webhook(Webhook::new(config.clone())?), access)
    }

    fn open(config: &CallsConfig, calls: Calls, access: Access) -> Result<Self, ProviderError> {
        let config = CallsConfig { state_dir: own_dir(&config.state_dir, access), ..config.clone() };
        let launches = Launches::open(&config.state_dir)?;
        Ok(Self(Arc::new(Inner {
            config,
            calls,
            running: Semaphore::new(CALLS_MAX),
            launches,
            recent: Recent::default(),
        })))
    }
}

#[async_trait]
impl Provider for ExecProvider {
    fn capabilities(&self) -> Capabilities {
        let config = &self.0.config;
        Capabilities {
            joins_by_itself: true,
            chooses_victims: false,
            // A repeated launch looks for its machine first, and may have to wait for the call before it.
            answers_within: Millis(3 * config.timeout.0),
            appears_within: config.appears_within,
            gone_within: config.gone_within,
            shows_tags: true,
            ..Capabilities::default()
        }
    }

    async fn list(&self) -> Result<Listing, ProviderError> {
        let inner = self.0.clone();
        let listing = complete(async move { inner.list().await }).await?;
        self.0.launches.forget_old();
        Ok(listing)
    }

    async fn launch(&self, spec: &LaunchSpec, token: &LaunchToken) -> Result<CloudId, ProviderError> {
        let tags = tags::write(&self.0.config.site, spec, token)?;
        let request = map::launch_request(spec, token, &tags);
        let (inner, token) = (self.0.clone(), token.clone());
        complete(async move { inner.launch(&token, &request).await }).await
    }

    async fn terminate(&self, id: &CloudId) -> Result<(), ProviderError> {
        let (inner, id) = (self.0.clone(), id.clone());
        complete(async move { inner.terminate(&id).await }).await
    }

    async fn peek(&self, _: &[ServedPool]) -> Option<Vec<CloudInstance>> {
        Some(self.list().await.ok()?.instances)
    }

    fn details(&self, _: &CloudId) -> Option<String> {
        let dir = self.0.config.state_dir.display();
        matches!(self.0.calls, Calls::Command(_)).then(|| format!("logs of the command: {dir}"))
    }
}

impl Inner {
    /// Makes one call. `log` is a command's standard error; as long as it is open, a launch is locked.
    async fn call(&self, operation: &str, request: &str, log: File) -> Result<String, ProviderError> {
        let slot = self.running.acquire().await;
        let _slot = slot.map_err(|error| map::failed(operation, &error.to_string()))?;
        match &self.calls {
            Calls::Command(command) => command.run(operation, request, log).await,
            Calls::Webhook(webhook) => webhook.run(operation, request).await,
        }
    }

    async fn machines(&self) -> Result<Vec<map::Machine>, ProviderError> {
        map::machines(&self.call("list", "", self.launches.log("list")?).await?)
    }

    /// Launches a machine for this token, unless that has been done before.
    async fn launch(&self, token: &LaunchToken, request: &str) -> Result<CloudId, ProviderError> {
        if let Some(id) = self.launches.made(token)? {
            return Ok(id);
        }
        let attempt = self.launches.begin(token, self.config.timeout).await?;
        if let Some(id) = self.launches.made(token)? {
            return Ok(id);
        }
        if attempt.is_repeated
            && let Some(id) = self.find(token).await?
        {
            self.launches.remember(token, &id)?;
            return Ok(id);
        }
        // The attempt keeps the lock until the outcome is stored. A repetition that got it earlier would not find the id.
        let log = attempt.log.try_clone().map_err(|error| map::failed("launch", &error.to_string()))?;
        let answer = self.call("launch", request, log).await;
        match answer.and_then(|output| map::launched(&output)) {
            Ok(id) => {
                self.launches.remember(token, &id)?;
                Ok(id)
            }
            Err(error) => {
                if error.class != FailureClass::Transient {
                    self.launches.forget(token);
                }
                Err(error)
            }
        }
    }

    async fn list(&self) -> Result<Listing, ProviderError> {
        let (began, mut listing) = (Instant::now(), Listing::default());
        for machine in self.machines().await? {
            match machine.read(&self.config.site) {
                Some(Ok((instance, _))) => listing.instances.push(instance),
                Some(Err(reason)) => listing.skipped.push(reason),
                None => {}
            }
        }
        listing.instances.sort_by(|a, b| a.id.cmp(&b.id));
        self.recent.remember(began, &listing);
        Ok(listing)
    }

    /// Only machines of this site may be terminated, whatever the id says.
    async fn terminate(&self, id: &CloudId) -> Result<(), ProviderError> {
        let now = Instant::now();
        let running = async |since| {
            let machine = self.recent.find(id, since, self.list()).await?;
            Ok::<_, ProviderError>(machine.filter(|machine| machine.phase != CloudPhase::Stopping))
        };
        let machine = match running(now.checked_sub(RECENT).unwrap_or(now)).await? {
            Some(machine) => Some(machine),
            // It may be newer than that listing.
            None => running(now).await?,
        };
        let Some(machine) = machine else { return Ok(()) };
        let request = map::terminate_request(&machine);
        let answer = self.call("terminate", &request, self.launches.log("terminate")?).await;
        match answer {
            // A command may fail because the machine has ended since it was listed.
            Err(error) if running(Instant::now()).await != Ok(None) => Err(error),
            _ => {
                self.recent.forget(id);
                Ok(())
            }
        }
    }

    async fn find(&self, token: &LaunchToken) -> Result<Option<CloudId>, ProviderError> {
        let ours = self.machines().await?.into_iter().filter_map(|m| m.read(&self.config.site)?.ok());
        let mut ours = ours.into_iter();
        Ok(ours.find(|(_, launched_by)| launched_by == token).map(|(machine, _)| machine.id))
    }
}
