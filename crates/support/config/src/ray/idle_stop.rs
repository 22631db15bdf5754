//! What to do when a whole Ray cluster is idle.

use crate::providers::custom::Url;
use crate::reader::cursor::Cursor;
use crate::reader::diagnostic::Code;
use crate::reader::settings::settings;
use crate::reader::value::Command;
use crate::service::{DAY, SECOND};
use ostler_model::{IdleStop, Millis, Policy, WorkloadPolicy};
use std::path::PathBuf;

settings! {
    /// Runs your command or calls your webhook when nothing has run or waited in the cluster for a while. It may be repeated,
    /// after a failure or a restart of Ostler.
    struct IdleStopConfig("workloads.NAME.idle_stop (kind: ray)") {
        /// How long all nodes, including the head, must have been idle.
        after: Millis [SECOND..=30 * DAY] = required;
        /// How long before the stop to warn, in the log, in `ostler status` and in Ray's events.
        warning: Millis [SECOND..=DAY] = "5min";
        /// What stops the cluster.
        stop: Hook = flat;
        /// Another command or webhook for the warning, for example to post it in a chat.
        notify: Option<Hook> = ("none");
    }

    /// A command or a webhook.
    struct Hook("workloads.NAME.idle_stop.notify") {
        /// The command. Its environment has `OSTLER_WORKLOAD`, `OSTLER_EVENT` (`idle_warning` or `idle_stop`) and `OSTLER_TEXT`.
        command: Option<Command> = ("none");
        /// Directory to run the command in.
        working_dir: PathBuf = ".";
        /// Instead of `command`: where to `POST` a JSON object with `workload`, `event` and `text`.
        url: Option<Url> = ("none");
        /// File with a bearer token for `url`.
        token_file: Option<PathBuf> = ("no token");
        /// How long it may take. A command that takes longer is killed.
        timeout: Millis [100..=DAY] = "10min";
    }
}

/// Checks the section, and gives the planner its times.
pub(crate) fn apply(settings: Option<&IdleStopConfig>, workload: &Cursor<'_>, policy: &mut Policy) {
    let (Some(settings), WorkloadPolicy::Ray(ray)) = (settings, &mut policy.workload) else { return };
    let (at, after, warning) = (workload.key("idle_stop"), settings.after, settings.warning);
    if after > Millis(0) && warning > after {
        let at = at.key("after");
        at.error(
            Code::Conflict,
            format!("{at} is {after}, but `warning` is {warning}"),
            "set a shorter `warning`",
        );
    }
    check(&settings.stop, &at);
    if let Some(notify) = &settings.notify {
        check(notify, &at.key("notify"));
    }
    ray.idle_stop = Some(IdleStop { after, warning });
}

fn check(hook: &Hook, at: &Cursor<'_>) {
    let command = at.key("command");
    match (command.is_set(), at.key("url").is_set()) {
        (true, true) => command.error(
            Code::Conflict,
            format!("{command} and `url` exclude each other"),
            "remove one of them",
        ),
        (false, false) => at.error(Code::MissingKey, format!("{at}: `command` or `url` is required"), ""),
        _ => {}
    }
    if hook.token_file.is_some() && hook.url.as_ref().is_some_and(Url::is_exposed) {
        at.key("url").warning(
            Code::Unencrypted,
            format!("{at}: the token is sent unencrypted"),
            "use `https://`",
        );
    }
}
