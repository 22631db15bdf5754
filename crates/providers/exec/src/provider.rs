//! Implements the [`Provider`] trait on top of a user's command or webhook.
//!
//! The user's program does not have to be idempotent. An on-disk journal keeps a retried launch from creating a second
//! machine, and each call runs in its own task, so that it finishes even if its caller stops waiting.

use crate::command::Command;
use crate::listing_cache::ListingCache;
use crate::protocol;
use crate::webhook::Webhook;
use async_trait::async_trait;
use ostler_config::{CallsConfig, ExecConfig, WebhookConfig};
use ostler_model::{Access, CloudId, CloudInstance, CloudPhase, FailureClass, LaunchToken, Millis};
use ostler_provider::launches::{LaunchJournal, provider_dir, run_detached};
use ostler_provider::{Capabilities, LaunchSpec, Listing, Provider, ProviderError, ServedPool, tags};
use std::fs::File;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::Semaphore;

/// The most calls that run concurrently.
const CALLS_MAX: usize = 16;
/// The oldest listing that a termination relies on. Ostler normally lists more often than this.
const LISTING_MAX_AGE: Duration = Duration::from_secs(30);

/// The provider whose machines come from a user's command or webhook.
#[derive(Debug, Clone)]
pub struct ExecProvider(Arc<Inner>);

/// The provider's state, shared with the tasks that make its calls.
#[derive(Debug)]
struct Inner {
    config: CallsConfig,
    transport: Transport,
    /// Limits concurrent calls to [`CALLS_MAX`].
    call_slots: Semaphore,
    launches: LaunchJournal,
    listing_cache: ListingCache,
}

/// How the user's program is called.
#[derive(Debug)]
enum Transport {
    Command(Command),
    Webhook(Webhook),
}

impl ExecProvider {
    /// Creates an `exec` provider and its state directory, without running the command.
    ///
    /// # Errors
    /// `OSTLER-P401` if the state directory cannot be used.
    pub fn command(config: &ExecConfig, access: Access) -> Result<Self, ProviderError> {
        Self::open(&config.calls, Transport::Command(Command::new(config.clone())), access)
    }

    /// Creates a `webhook` provider and its state directory, without calling the webhook.
    ///
    /// # Errors
    /// `OSTLER-P401` if the state directory or `ca_file` cannot be used.
    pub fn webhook(config: &WebhookConfig, access: Access) -> Result<Self, ProviderError> {
        Self::open(&config.calls, Transport::Webhook(Webhook::new(config.clone())?), access)
    }

    fn open(config: &CallsConfig, transport: Transport, access: Access) -> Result<Self, ProviderError> {
        let config = CallsConfig { state_dir: provider_dir(&config.state_dir, access), ..config.clone() };
        let launches = LaunchJournal::open(&config.state_dir)?;
        Ok(Self(Arc::new(Inner {
            config,
            transport,
            call_slots: Semaphore::new(CALLS_MAX),
            launches,
            listing_cache: ListingCache::default(),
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
            // A retried launch can take three timeouts: to wait for the previous call, to list, and to launch.
            responds_within: Millis(3 * config.timeout.0),
            appears_within: config.appears_within,
            gone_within: config.gone_within,
            shows_tags: true,
            ..Capabilities::default()
        }
    }

    async fn list(&self) -> Result<Listing, ProviderError> {
        let inner = self.0.clone();
        let listing = run_detached(async move { inner.list().await }).await?;
        self.0.launches.remove_expired();
        Ok(listing)
    }

    async fn launch(&self, spec: &LaunchSpec, token: &LaunchToken) -> Result<CloudId, ProviderError> {
        let tags = tags::write(&self.0.config.site, spec, token)?;
        let request = protocol::launch_request(spec, token, &tags);
        let inner = self.0.clone();
        let token = token.clone();
        run_detached(async move { inner.launch(&token, &request).await }).await
    }

    async fn terminate(&self, id: &CloudId) -> Result<(), ProviderError> {
        let inner = self.0.clone();
        let id = id.clone();
        run_detached(async move { inner.terminate(&id).await }).await
    }

    async fn list_read_only(&self, _: &[ServedPool]) -> Option<Vec<CloudInstance>> {
        Some(self.list().await.ok()?.instances)
    }

    fn details(&self, _: &CloudId) -> Option<String> {
        let dir = self.0.config.state_dir.display();
        matches!(self.0.transport, Transport::Command(_)).then(|| format!("logs of the command: {dir}"))
    }
}

impl Inner {
    /// Makes one call. `log` becomes the command's standard error. For a launch, the open file also holds the token's
    /// lock.
    async fn call(&self, operation: &str, request: &str, log: File) -> Result<String, ProviderError> {
        let slot = self.call_slots.acquire().await;
        let _slot = slot.map_err(|error| protocol::unknown_outcome(operation, &error.to_string()))?;
        match &self.transport {
            Transport::Command(command) => command.run(operation, request, log).await,
            Transport::Webhook(webhook) => webhook.run(operation, request).await,
        }
    }

    /// Calls `list`, and returns all machines in the response, including those that Ostler did not launch.
    async fn fetch_machines(&self) -> Result<Vec<protocol::Machine>, ProviderError> {
        protocol::parse_machines(&self.call("list", "", self.launches.open_operation_log("list")?).await?)
    }

    /// Launches a machine for `token`, the launch's idempotency key, unless an earlier call already has.
    async fn launch(&self, token: &LaunchToken, request: &str) -> Result<CloudId, ProviderError> {
        if let Some(id) = self.launches.launched_id(token)? {
            return Ok(id);
        }

        // Check again once the lock is held, because a concurrent call may have finished meanwhile.
        let attempt = self.launches.begin(token, self.config.timeout).await?;
        if let Some(id) = self.launches.launched_id(token)? {
            return Ok(id);
        }

        // An earlier call may have created the machine without its response getting through.
        if attempt.is_repeated
            && let Some(id) = self.find_by_token(token).await?
        {
            self.launches.record_success(token, &id)?;
            return Ok(id);
        }

        // Pass a clone, so that `attempt` holds the lock until the id is stored. Otherwise a retry could miss the id.
        let log = attempt
            .log
            .try_clone()
            .map_err(|error| protocol::unknown_outcome("launch", &error.to_string()))?;
        let response = self.call("launch", request, log).await;
        match response.and_then(|output| protocol::parse_launch_response(&output)) {
            Ok(id) => {
                self.launches.record_success(token, &id)?;
                Ok(id)
            }
            Err(error) => {
                // After a transient error the machine may exist, so the journal must still show the attempt.
                if error.class != FailureClass::Transient {
                    self.launches.forget(token);
                }
                Err(error)
            }
        }
    }

    async fn list(&self) -> Result<Listing, ProviderError> {
        let began = Instant::now();
        let mut listing = Listing::default();
        for machine in self.fetch_machines().await? {
            match machine.into_instance(&self.config.site) {
                Some(Ok((instance, _))) => listing.instances.push(instance),
                Some(Err(reason)) => listing.skipped.push(reason),
                None => {}
            }
        }
        listing.instances.sort_by(|a, b| a.id.cmp(&b.id));
        self.listing_cache.store(began, &listing);
        Ok(listing)
    }

    /// Terminates a machine only if a listing shows that this installation of Ostler has launched it.
    async fn terminate(&self, id: &CloudId) -> Result<(), ProviderError> {
        let now = Instant::now();
        let machine = match self.find_active(id, now.checked_sub(LISTING_MAX_AGE).unwrap_or(now)).await? {
            Some(machine) => Some(machine),
            // The machine may be newer than the cached listing.
            None => self.find_active(id, now).await?,
        };
        let Some(machine) = machine else { return Ok(()) };

        let request = protocol::terminate_request(&machine);
        let response = self.call("terminate", &request, self.launches.open_operation_log("terminate")?).await;
        match response {
            // The call may have failed because the machine is already gone. Report the error unless a new listing shows
            // that.
            Err(error) if self.find_active(id, Instant::now()).await != Ok(None) => Err(error),
            _ => {
                self.listing_cache.remove(id);
                Ok(())
            }
        }
    }

    /// Looks up a machine in a listing that was started at `since` or later. `None` if it is absent or already
    /// stopping.
    async fn find_active(
        &self,
        id: &CloudId,
        since: Instant,
    ) -> Result<Option<CloudInstance>, ProviderError> {
        let machine = self.listing_cache.find(id, since, self.list()).await?;
        Ok(machine.filter(|machine| machine.phase != CloudPhase::Stopping))
    }

    /// Lists the machines, and returns the id of the one that was launched with `token`.
    async fn find_by_token(&self, token: &LaunchToken) -> Result<Option<CloudId>, ProviderError> {
        for machine in self.fetch_machines().await? {
            if let Some(Ok((instance, launch_token))) = machine.into_instance(&self.config.site)
                && launch_token == *token
            {
                return Ok(Some(instance.id));
            }
        }
        Ok(None)
    }
}
