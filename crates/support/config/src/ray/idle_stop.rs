//! The `idle_stop` section of a Ray workload, which runs a command or calls a webhook once the whole cluster is idle.
//!
//! `reader/settings.rs` explains the syntax of `settings!`: ranges, defaults, `required` and `flat`.

use crate::providers::custom::Url;
use crate::reader::cursor::Cursor;
use crate::reader::diagnostic::Code;
use crate::reader::settings::settings;
use crate::reader::value::Command;
use crate::service::{DAY, SECOND};
use ostler_model::{IdleStop, Millis, Policy, WorkloadPolicy};
use std::path::PathBuf;

settings! {
    /// Runs your command or calls your webhook when nothing has run or waited in the cluster for a while. The call may
    /// be repeated after a failure or a restart of Ostler.
    struct IdleStopConfig("workloads.NAME.idle_stop (kind: ray)") {
        /// How long all nodes, including the head, must have been idle.
        after: Millis [SECOND..=30 * DAY] = required;
        /// How long before the stop to warn, in the log, in `ostler status` and in Ray's events.
        warning: Millis [SECOND..=DAY] = "5min";
        /// The command or webhook that stops the cluster.
        stop: Hook = flat;
        /// Another command or webhook for the warning, for example to post it in a chat.
        notify: Option<Hook> = ("none");
    }

    /// A command to run or a webhook to call. Set either `command` or `url`.
    struct Hook("workloads.NAME.idle_stop.notify") {
        /// The command to run. Its environment has `OSTLER_WORKLOAD`, `OSTLER_EVENT` (`idle_warning` or `idle_stop`)
        /// and `OSTLER_TEXT`.
        command: Option<Command> = ("none");
        /// Directory to run the command in.
        working_dir: PathBuf = ".";
        /// Instead of `command`: where to `POST` a JSON object with `workload`, `event` and `text`.
        url: Option<Url> = ("none");
        /// File with a bearer token for `url`.
        token_file: Option<PathBuf> = ("no token");
        /// How long the command or the webhook may take. A command that takes longer is killed.
        timeout: Millis [100..=DAY] = "10min";
    }
}

/// Validates the `idle_stop` section of a Ray workload, if it has one, and copies its durations into the planner's
/// policy. `workload` points at the workload's section in the file.
pub(crate) fn apply(settings: Option<&IdleStopConfig>, workload: &Cursor<'_>, policy: &mut Policy) {
    let Some(settings) = settings else { return };
    let WorkloadPolicy::Ray(ray) = &mut policy.workload else { return };
    let cursor = workload.key("idle_stop");
    let IdleStopConfig { after, warning, .. } = *settings;

    // `after` is zero only if it is missing or invalid, which has already been reported.
    if after > Millis(0) && warning > after {
        let cursor = cursor.key("after");
        cursor.error(
            Code::Conflict,
            format!("{cursor} is {after}, but `warning` is {warning}"),
            "set a shorter `warning`",
        );
    }
    check_hook(&settings.stop, &cursor);
    if let Some(notify) = &settings.notify {
        check_hook(notify, &cursor.key("notify"));
    }

    ray.idle_stop = Some(IdleStop { after, warning });
}

/// Checks that a hook has exactly one of `command` and `url`, and warns if its token would be sent unencrypted.
fn check_hook(hook: &Hook, cursor: &Cursor<'_>) {
    let command = cursor.key("command");
    let has_url = cursor.key("url").is_set();
    if command.is_set() && has_url {
        command.error(
            Code::Conflict,
            format!("{command} and `url` exclude each other"),
            "remove one of them",
        );
    } else if !command.is_set() && !has_url {
        cursor.error(Code::MissingKey, format!("{cursor}: `command` or `url` is required"), "");
    }

    if hook.token_file.is_some() && hook.url.as_ref().is_some_and(Url::is_unencrypted_remote) {
        let message = format!("{cursor}: the token is sent unencrypted");
        cursor.key("url").warning(Code::Unencrypted, message, "use `https://`");
    }
}
