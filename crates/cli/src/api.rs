//! The client of a running Ostler's API.

mod cluster;
mod direct;
mod discovery;

use crate::args::{ApiArgs, TargetArgs};
use crate::exit::{Trouble, say};
use crate::nearby;
use cluster::InCluster;
use direct::Direct;
use http::{Response, StatusCode};
use ostler_console::explain::Past;
use ostler_console::{EntryQuery, LEADER_HEADER, WARNING_HEADER};
use ostler_model::WorkloadId;
use ostler_planner::Action;
use ostler_store::{JournalQuery, JournalRecord};
use ostler_wire::{Status, WorkloadStatus};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::path::Path;
use std::time::{Duration, Instant};

/// For the whole call.
const DEADLINE: Duration = Duration::from_secs(10);
/// Ostler gives an action 20 s to reach the store, and its answer says whether it did.
const ACTION_DEADLINE: Duration = Duration::from_secs(30);
/// A replica that has just taken over needs a moment to read the cluster.
const FIRST_PLAN_WITHIN: Duration = Duration::from_secs(15);
const POLL: Duration = Duration::from_millis(250);

/// Asks a running Ostler again and again.
#[derive(Debug)]
pub(crate) struct Api(Route);

#[derive(Debug)]
enum Route {
    Direct(Direct),
    /// Through the API server of the cluster in which it runs.
    Cluster(Box<InCluster>),
}

/// One request. With a body, it is an action.
#[derive(Debug, Clone, Copy)]
struct Call<'a> {
    path: &'a str,
    body: Option<&'a str>,
}

impl Call<'_> {
    const fn deadline(self) -> Duration {
        if self.body.is_some() { ACTION_DEADLINE } else { DEADLINE }
    }
}

type Answer = Response<Vec<u8>>;

impl Api {
    pub(crate) fn new(args: &ApiArgs) -> Result<Self, Trouble> {
        Direct::new(args).map(|direct| Self(Route::Direct(direct)))
    }

    /// For a command that only reads. Without options, it tries `./ostler.yaml`, the usual address, and the kubeconfig.
    pub(crate) fn to_read(args: &TargetArgs, configuration: Option<&Path>) -> Result<Self, Trouble> {
        if let Some(path) = configuration {
            return Self::new(&nearby::api_to_read(path, &args.api)?);
        }
        if args.cluster.is_given() {
            return Self::in_cluster(args, cluster::Purpose::Read);
        }

        let is_untold = args.api.api == ApiArgs::DEFAULT_URL && args.api.token_file.is_none();
        if is_untold && let Some(nearby) = nearby::api() {
            return Self::new(&nearby);
        }
        if is_untold
            && direct::nothing_listens_by_default()
            && let Some(found) = InCluster::in_current_context(&args.cluster)?
        {
            say(&format!("Asking {found}"));
            return Ok(Self(Route::Cluster(Box::new(found))));
        }
        Self::new(&args.api)
    }

    /// A shadow's: at the address that is given, or else on this host, or else in the cluster that the command works on.
    pub(crate) fn of_shadow(args: &TargetArgs) -> Result<Self, Trouble> {
        if args.api.api == ApiArgs::DEFAULT_URL && direct::nothing_listens_by_default() {
            return Self::in_cluster(args, cluster::Purpose::Read);
        }
        Self::new(&args.api)
    }

    /// For an action, which must never reach a cluster only because its context happens to be the current one.
    pub(crate) fn to_act(args: &TargetArgs) -> Result<Self, Trouble> {
        if args.cluster.names_a_place() {
            return Self::in_cluster(args, cluster::Purpose::Act);
        }
        if args.cluster.is_given() {
            return Err(Trouble::Usage("an action in a cluster needs --context or -n".to_owned()));
        }
        Self::new(&args.api)
    }

    fn in_cluster(args: &TargetArgs, purpose: cluster::Purpose) -> Result<Self, Trouble> {
        // Variables may be left over from work with another Ostler, and give way to flags.
        if args.api.has_address_flag() {
            return Err(Trouble::Usage("use either --api, or the options for a cluster".to_owned()));
        }

        let found = InCluster::open(&args.cluster, purpose, direct::token_in(args.api.token_file_flag())?)?;
        Ok(Self(Route::Cluster(Box::new(found))))
    }

    /// The Ostler and its cluster, if it is reached through a kubeconfig.
    pub(crate) fn cluster(&self) -> Option<String> {
        match &self.0 {
            Route::Direct(_) => None,
            Route::Cluster(cluster) => Some(cluster.to_string()),
        }
    }

    /// Everything about it, as it is now.
    pub(crate) fn status(&self) -> Result<Status, Trouble> {
        let begun = Instant::now();
        loop {
            let (status, _) = self.status_and_leader()?;
            let is_unread = |one: &WorkloadStatus| one.report.is_none() && one.failure.is_none();
            let is_starting = status.workloads.is_empty() || status.workloads.iter().any(is_unread);
            if !is_starting || matches!(self.0, Route::Direct(_)) || begun.elapsed() > FIRST_PLAN_WITHIN {
                return Ok(status);
            }
            std::thread::sleep(POLL);
        }
    }

    /// The status at once, with the name of the leader if a standby has passed the request on.
    pub(crate) fn status_and_leader(&self) -> Result<(Status, Option<String>), Trouble> {
        let answer = self.fetch("/api/v1/status")?;
        let status = read(&String::from_utf8_lossy(answer.body())).map_err(|why| self.not_ostler(why))?;
        Ok((status, header(&answer, LEADER_HEADER).map(str::to_owned)))
    }

    pub(crate) fn journal(
        &self,
        query: &JournalQuery,
        archived: bool,
    ) -> Result<Vec<JournalRecord>, Trouble> {
        let mut query = EntryQuery::from(query);
        query.archived = archived;
        self.get("/api/v1/entries", &query)
    }

    /// The disruptions that a name may mean. An older Ostler keeps none.
    pub(crate) fn past(&self, what: &str, workload: Option<&str>) -> Result<Option<Past>, Trouble> {
        match self.get("/api/v1/disruptions", &[("what", Some(what)), ("workload", workload)]) {
            Err(Trouble::NotOstler { .. }) => Ok(None),
            past => past.map(Some),
        }
    }

    /// A shadow's latest answer to `ostler handover`.
    pub(crate) fn handover_answer(&self) -> Result<serde_json::Value, Trouble> {
        Ok(serde_json::from_slice(self.fetch("/api/v1/handover")?.body()).unwrap_or_default())
    }

    /// Returns once the action is in the store. Needs the admin token.
    pub(crate) fn act(&self, workload: &WorkloadId, action: &Action) -> Result<(), Trouble> {
        let body = serde_json::json!({"workload": workload, "action": action}).to_string();
        let answer = self.send(Call { path: "/api/v1/admin/actions", body: Some(&body) })?;
        if answer.status().is_success() {
            if let Some(warning) = header(&answer, WARNING_HEADER) {
                say(&format!("warning: {warning}"));
            }
            return Ok(());
        }

        let reason = detail(&answer).unwrap_or_else(|| answer.status().to_string());
        // Only an Ostler that has an admin token asks for it.
        let hint = if reason.contains("needs the token") && matches!(self.0, Route::Direct(_)) {
            " Pass it with --token-file, or -f OSTLER.YAML"
        } else {
            ""
        };
        Err(Trouble::ActionRefused { reason: reason + hint })
    }

    fn get<T: DeserializeOwned>(&self, path: &str, query: &impl Serialize) -> Result<T, Trouble> {
        let query = serde_urlencoded::to_string(query).map_err(|error| Trouble::Usage(error.to_string()))?;
        let answer = self.fetch(&format!("{path}?{query}"))?;
        serde_json::from_slice(answer.body()).map_err(|error| self.not_ostler(error.to_string()))
    }

    fn fetch(&self, path: &str) -> Result<Answer, Trouble> {
        let answer = self.send(Call { path, body: None })?;
        match (answer.status(), detail(&answer)) {
            (StatusCode::OK, _) => Ok(answer),
            (StatusCode::UNAUTHORIZED, _) => Err(Trouble::Refused { url: self.place() }),
            (StatusCode::SERVICE_UNAVAILABLE, Some(why)) => Err(Trouble::DoesNotKnow { why }),
            (status, _) => Err(self.not_ostler(format!("HTTP status {}", status.as_u16()))),
        }
    }

    fn send(&self, call: Call<'_>) -> Result<Answer, Trouble> {
        match &self.0 {
            Route::Direct(direct) => direct.send(call),
            Route::Cluster(cluster) => cluster.send(call),
        }
    }

    fn place(&self) -> String {
        match &self.0 {
            Route::Direct(direct) => direct.url.clone(),
            Route::Cluster(cluster) => cluster.to_string(),
        }
    }

    fn not_ostler(&self, reason: String) -> Trouble {
        Trouble::NotOstler { url: self.place(), reason }
    }
}

fn header<'a>(answer: &'a Answer, name: &str) -> Option<&'a str> {
    answer.headers().get(name)?.to_str().ok()
}

/// What a problem document says.
fn detail(answer: &Answer) -> Option<String> {
    if answer.status().is_success() {
        return None;
    }
    let problem: serde_json::Value = serde_json::from_slice(answer.body()).ok()?;
    problem["detail"].as_str().map(str::to_owned)
}

fn read(text: &str) -> Result<Status, String> {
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

    /// What `run` listens on and what the other commands ask must be the same, untold.
    #[test]
    fn the_usual_address_is_the_one_that_is_listened_on() {
        let text = "{cluster_name: a, provider: {type: ostler-process, command: x}, available_node_types: {h: {resources: {CPU: 1}, node_config: {}}}}";
        let loaded = load_ray(text, Path::new("a.yaml"), &|_| None, &Overrides::default());
        let listen = loaded.unwrap_or_else(|mistakes| panic!("{mistakes}")).configuration.api.listen;
        let Command::Status(status) = Cli::parse_from(["ostler", "status"]).command else { panic!("status") };
        assert_eq!(status.api_address(), format!("http://{listen}"));
    }
}
