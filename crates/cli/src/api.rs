//! The client for a running Ostler's HTTP API, used by `ostler status`, `explain`, `journal` and the actions.
//!
//! Requests go either directly to an address ([`direct`]), or through the API server of the Kubernetes cluster in which
//! Ostler runs ([`cluster`]).

mod cluster;
mod direct;
mod discovery;

use crate::args::{ApiArgs, TargetArgs};
use crate::exit::{CliError, print_stderr};
use crate::local_config;
use cluster::ClusterClient;
use direct::DirectClient;
use http::{Response, StatusCode};
use ostler_console::explain::PastDisruptions;
use ostler_console::{EntryQuery, LEADER_HEADER, WARNING_HEADER};
use ostler_model::WorkloadId;
use ostler_planner::Action;
use ostler_store::{JournalQuery, JournalRecord};
use ostler_wire::{Status, WorkloadStatus};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::path::Path;
use std::time::{Duration, Instant};

/// The timeout of a read request, from connecting to the end of the response.
const READ_TIMEOUT: Duration = Duration::from_secs(10);
/// The timeout of an action. It exceeds the 20 s for which Ostler tries to store an action before it responds.
const ACTION_TIMEOUT: Duration = Duration::from_secs(30);
/// How long to wait for the first plan of a replica that has just become the leader.
const FIRST_PLAN_TIMEOUT: Duration = Duration::from_secs(15);
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// A blocking client for one running Ostler.
#[derive(Debug)]
pub(crate) struct Api(Route);

/// How requests reach Ostler.
#[derive(Debug)]
enum Route {
    Direct(DirectClient),
    /// Through the pod proxy of the Kubernetes API server.
    Cluster(Box<ClusterClient>),
}

/// A request to the API, independent of the route that it takes.
#[derive(Debug, Clone, Copy)]
struct ApiCall<'a> {
    /// The path, including the query string.
    path: &'a str,
    /// The JSON of an action, which is sent with POST. `None` for a GET request.
    body: Option<&'a str>,
}

impl ApiCall<'_> {
    const fn timeout(self) -> Duration {
        if self.body.is_some() { ACTION_TIMEOUT } else { READ_TIMEOUT }
    }
}

type ApiResponse = Response<Vec<u8>>;

/// A status, and which replica it is from.
pub(crate) struct StatusResponse {
    pub(crate) status: Status,
    /// The leader's name, if a standby forwarded the request to it. `None` if the addressed replica answered itself.
    pub(crate) forwarded_to: Option<String>,
}

/// Whether a query of the journal (the log of Ostler's decisions) also returns older drains and evictions, which Ostler
/// keeps in a separate archive.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Archive {
    Include,
    Exclude,
}

impl Api {
    /// A client that connects directly to the address in `args`.
    pub(crate) fn new(args: &ApiArgs) -> Result<Self, CliError> {
        DirectClient::new(args).map(|direct| Self(Route::Direct(direct)))
    }

    /// A client for a command that only reads. `configuration` is the file of `-f`. Without any option, this tries the
    /// address in `./ostler.yaml`, then the default address, and then the kubeconfig's current context.
    pub(crate) fn for_reading(args: &TargetArgs, configuration: Option<&Path>) -> Result<Self, CliError> {
        if let Some(path) = configuration {
            return Self::new(&local_config::api_args_for_reading(path, &args.api)?);
        }
        if args.cluster.is_given() {
            return Self::in_cluster(args, cluster::Purpose::Read);
        }

        let has_no_options = args.api.api == ApiArgs::DEFAULT_URL && args.api.token_file.is_none();
        if has_no_options && let Some(local) = local_config::default_api_args() {
            return Self::new(&local);
        }
        if has_no_options
            && direct::nothing_listens_by_default()
            && let Some(found) = ClusterClient::in_current_context(&args.cluster)?
        {
            print_stderr(&format!("Asking {found}"));
            return Ok(Self(Route::Cluster(Box::new(found))));
        }
        Self::new(&args.api)
    }

    /// A client for an Ostler in shadow mode, which only reports what it would do. It is looked for at the given
    /// address, or else on this host, or else in the cluster.
    pub(crate) fn for_shadow(args: &TargetArgs) -> Result<Self, CliError> {
        if args.api.api == ApiArgs::DEFAULT_URL && direct::nothing_listens_by_default() {
            return Self::in_cluster(args, cluster::Purpose::Read);
        }
        Self::new(&args.api)
    }

    /// A client for an operator action, such as a pause or a drain. An action never uses the kubeconfig's current
    /// context implicitly: it reaches a cluster only with `--context` or `-n`.
    pub(crate) fn for_actions(args: &TargetArgs) -> Result<Self, CliError> {
        if args.cluster.has_context_or_namespace() {
            return Self::in_cluster(args, cluster::Purpose::Act);
        }
        if args.cluster.is_given() {
            return Err(CliError::Usage("an action in a cluster needs --context or -n".to_owned()));
        }
        Self::new(&args.api)
    }

    /// A client that finds Ostler through the kubeconfig.
    fn in_cluster(args: &TargetArgs, purpose: cluster::Purpose) -> Result<Self, CliError> {
        // `OSTLER_API` and `OSTLER_TOKEN_FILE` may be left over from work with another Ostler, so only flags count.
        if args.api.has_address_flag() {
            return Err(CliError::Usage("use either --api, or the options for a cluster".to_owned()));
        }

        let found =
            ClusterClient::open(&args.cluster, purpose, direct::read_token(args.api.token_file_flag())?)?;
        Ok(Self(Route::Cluster(Box::new(found))))
    }

    /// The names of the Helm release and its cluster, for messages. `None` for a direct connection.
    pub(crate) fn cluster(&self) -> Option<String> {
        match &self.0 {
            Route::Direct(_) => None,
            Route::Cluster(cluster) => Some(cluster.to_string()),
        }
    }

    /// Fetches the status. In a cluster, the leader may have just taken over, so this waits up to
    /// [`FIRST_PLAN_TIMEOUT`] until every workload has a plan or a failure.
    pub(crate) fn status(&self) -> Result<Status, CliError> {
        let started = Instant::now();
        loop {
            let status = self.status_response()?.status;
            let is_unobserved =
                |workload: &WorkloadStatus| workload.report.is_none() && workload.failure.is_none();
            let is_starting = status.workloads.is_empty() || status.workloads.iter().any(is_unobserved);
            if !is_starting || matches!(self.0, Route::Direct(_)) || started.elapsed() > FIRST_PLAN_TIMEOUT {
                return Ok(status);
            }
            std::thread::sleep(POLL_INTERVAL);
        }
    }

    /// Fetches the status once, without waiting for a first plan.
    pub(crate) fn status_response(&self) -> Result<StatusResponse, CliError> {
        let response = self.fetch("/api/v1/status")?;
        let status = parse_status(&String::from_utf8_lossy(response.body()))
            .map_err(|reason| self.not_ostler_error(reason))?;
        Ok(StatusResponse { status, forwarded_to: header(&response, LEADER_HEADER).map(str::to_owned) })
    }

    /// Fetches the journal entries that match `query`.
    pub(crate) fn journal(
        &self,
        query: &JournalQuery,
        archive: Archive,
    ) -> Result<Vec<JournalRecord>, CliError> {
        let mut query = EntryQuery::from(query);
        query.archived = archive == Archive::Include;
        self.get("/api/v1/entries", &query)
    }

    /// Fetches the past drains and evictions that match the name of a pod or node. `None` for an older Ostler, which
    /// does not record them.
    pub(crate) fn past_disruptions(
        &self,
        name: &str,
        workload: Option<&str>,
    ) -> Result<Option<PastDisruptions>, CliError> {
        match self.get("/api/v1/disruptions", &[("what", Some(name)), ("workload", workload)]) {
            Err(CliError::NotOstler { .. }) => Ok(None),
            past => past.map(Some),
        }
    }

    /// Fetches the latest response to `ostler handover` from an Ostler in shadow mode. A body that is not JSON becomes
    /// `null`.
    pub(crate) fn handover_response(&self) -> Result<serde_json::Value, CliError> {
        Ok(serde_json::from_slice(self.fetch("/api/v1/handover")?.body()).unwrap_or_default())
    }

    /// Submits an action, and returns once Ostler has stored it. Needs the admin token.
    pub(crate) fn submit_action(&self, workload: &WorkloadId, action: &Action) -> Result<(), CliError> {
        let body = serde_json::json!({"workload": workload, "action": action}).to_string();
        let response = self.send(ApiCall { path: "/api/v1/admin/actions", body: Some(&body) })?;
        if response.status().is_success() {
            if let Some(warning) = header(&response, WARNING_HEADER) {
                print_stderr(&format!("warning: {warning}"));
            }
            return Ok(());
        }

        let reason = problem_detail(&response).unwrap_or_else(|| response.status().to_string());
        // This reason comes only from an Ostler that has an admin token, so passing the token would help.
        let hint = if reason.contains("needs the token") && matches!(self.0, Route::Direct(_)) {
            " Pass it with --token-file, or -f OSTLER.YAML"
        } else {
            ""
        };
        Err(CliError::ActionRefused { reason: reason + hint })
    }

    /// Sends a GET request with a query string, and parses the JSON response.
    fn get<T: DeserializeOwned>(&self, path: &str, query: &impl Serialize) -> Result<T, CliError> {
        let query = serde_urlencoded::to_string(query).map_err(|error| CliError::Usage(error.to_string()))?;
        let response = self.fetch(&format!("{path}?{query}"))?;
        serde_json::from_slice(response.body()).map_err(|error| self.not_ostler_error(error.to_string()))
    }

    /// Sends a GET request. Any status other than 200 is an error.
    fn fetch(&self, path: &str) -> Result<ApiResponse, CliError> {
        let response = self.send(ApiCall { path, body: None })?;
        match (response.status(), problem_detail(&response)) {
            (StatusCode::OK, _) => Ok(response),
            (StatusCode::UNAUTHORIZED, _) => Err(CliError::Unauthorized { url: self.location() }),
            (StatusCode::SERVICE_UNAVAILABLE, Some(why)) => Err(CliError::Unavailable { why }),
            (status, _) => Err(self.not_ostler_error(format!("HTTP status {}", status.as_u16()))),
        }
    }

    fn send(&self, call: ApiCall<'_>) -> Result<ApiResponse, CliError> {
        match &self.0 {
            Route::Direct(direct) => direct.send(call),
            Route::Cluster(cluster) => cluster.send(call),
        }
    }

    /// The URL, or the release and its cluster, for error messages.
    fn location(&self) -> String {
        match &self.0 {
            Route::Direct(direct) => direct.url.clone(),
            Route::Cluster(cluster) => cluster.to_string(),
        }
    }

    fn not_ostler_error(&self, reason: String) -> CliError {
        CliError::NotOstler { url: self.location(), reason }
    }
}

fn header<'a>(response: &'a ApiResponse, name: &str) -> Option<&'a str> {
    response.headers().get(name)?.to_str().ok()
}

/// The `detail` field of an error response in the format of RFC 9457.
fn problem_detail(response: &ApiResponse) -> Option<String> {
    if response.status().is_success() {
        return None;
    }
    let problem: serde_json::Value = serde_json::from_slice(response.body()).ok()?;
    problem["detail"].as_str().map(str::to_owned)
}

/// Parses a status document, and rejects one whose format version differs from this binary's.
fn parse_status(text: &str) -> Result<Status, String> {
    let value: serde_json::Value = serde_json::from_str(text).map_err(|error| error.to_string())?;
    match value.get("format").and_then(serde_json::Value::as_u64) {
        Some(format) if format == u64::from(Status::FORMAT) => {
            serde_json::from_value(value).map_err(|error| error.to_string())
        }
        Some(format) => {
            Err(format!("its status has format {format}, this version reads format {}", Status::FORMAT))
        }
        None => Err("unexpected response".to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use crate::args::{Cli, Command};
    use clap::Parser;
    use ostler_config::{Overrides, load_ray};
    use std::path::Path;

    /// By default, the client must connect to the address on which `ostler run` listens.
    #[test]
    fn the_default_address_matches_that_of_ostler_run() {
        let text = "{cluster_name: a, provider: {type: ostler-process, command: x}, available_node_types: {h: {resources: {CPU: 1}, node_config: {}}}}";
        let loaded = load_ray(text, Path::new("a.yaml"), &|_| None, &Overrides::default());
        let listen = loaded.unwrap_or_else(|diagnostics| panic!("{diagnostics}")).configuration.api.listen;
        let Command::Status(status) = Cli::parse_from(["ostler", "status"]).command else { panic!("status") };
        assert_eq!(status.api_address(), format!("http://{listen}"));
    }
}
