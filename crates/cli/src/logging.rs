//! Sets up the log of the commands that run the daemon or parts of it, as text or as JSON on stderr.

use crate::args::Format;
use crate::terminal;
use std::sync::atomic::{AtomicBool, Ordering};

/// Whether [`init_logging`] was called with the JSON format.
static LOG_IS_JSON: AtomicBool = AtomicBool::new(false);

/// Logs a warning of several lines. In JSON it is one record. The text format would escape the line breaks, so there
/// each line is a record of its own.
pub(crate) fn log_multiline_warning(warning: &str) {
    if LOG_IS_JSON.load(Ordering::Relaxed) {
        return tracing::warn!("{warning}");
    }
    for line in warning.lines() {
        tracing::warn!("{line}");
    }
}

/// Installs the global `tracing` subscriber. `filter` is the default filter, which `OSTLER_LOG` replaces.
///
/// Names and messages in the log come from clusters and providers. They are escaped, so that they cannot forge a log
/// line or send control sequences to a terminal.
pub(crate) fn init_logging(format: Format, filter: &str) {
    use tracing_subscriber::field::MakeExt;
    use tracing_subscriber::{EnvFilter, fmt};
    // The Kubernetes client logs every failed request. Silence it, since Ostler reports each problem once itself.
    let filter = format!("{filter},kube_client::client=off,kube_runtime=off");
    let filter = EnvFilter::try_from_env("OSTLER_LOG").unwrap_or_else(|_| EnvFilter::new(filter));
    let builder = fmt().with_env_filter(filter).with_writer(std::io::stderr).with_target(false);
    // Ostler may outlive its terminal. Reporting a failed write to the same stderr would panic.
    let builder = builder.log_internal_errors(false);
    LOG_IS_JSON.store(matches!(format, Format::Json), Ordering::Relaxed);
    match format {
        Format::Text => {
            let fields = fmt::format::debug_fn(|out, field, value| {
                let name = if field.name() == "message" { String::new() } else { format!("{field}=") };
                write!(out, "{name}{}", escape_control_characters(&format!("{value:?}")))
            });
            let ansi = terminal::has_colour(&std::io::stderr());
            builder.with_ansi(ansi).fmt_fields(fields.delimited(" ")).init();
        }
        Format::Json => builder.json().flatten_event(true).init(),
    }
}

/// Replaces control characters and bidirectional marks with Rust's escapes, such as `\n` and `\u{1b}`.
fn escape_control_characters(text: &str) -> String {
    let mut escaped = String::new();
    for character in text.chars() {
        if terminal::is_unsafe(character) {
            escaped.extend(character.escape_default());
        } else {
            escaped.push(character);
        }
    }
    escaped
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_cannot_forge_a_line_of_the_log() {
        assert_eq!(escape_control_characters("a\nERROR b\u{1b}[2J"), r"a\nERROR b\u{1b}[2J");
    }
}
