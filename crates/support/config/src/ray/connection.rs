//! Determines how to connect to a Ray cluster: the address of its GCS, the auth token and the TLS certificates. What
//! the configuration leaves open comes from the environment variables that Ray itself reads.

use super::{Auth, AuthMode, Ray, RayAuthMode, RayTls};
use crate::configuration::{RayAuth, RayConfig};
use crate::reader::diagnostic::Code;
use crate::reader::file::SourceFile;
use crate::reader::value::{Address, Text};
use std::path::{Path, PathBuf};

/// Where KubeRay mounts the service account token for Kubernetes token authentication.
const KUBERNETES_TOKEN_PATH: &str = "/var/run/secrets/ray.io/serviceaccount/token";

/// Combines the settings of a Ray workload with the command line and the environment.
pub(crate) fn resolve_connection(settings: &Ray, file: &SourceFile<'_>) -> RayConfig {
    RayConfig {
        address: gcs_address(settings.address.as_ref(), file),
        auth: token_source(&settings.auth, file),
        tls: settings.tls.clone().or_else(|| tls_from_env(file)),
        poll_interval: settings.poll_interval,
        metrics_port: file.overrides.metrics_port,
        idle_stop: settings.idle_stop.clone().map(Box::new),
    }
}

/// Like [`resolve_connection`], for a Ray cluster file. Its `auth_mode` applies if the workload's `auth.mode` is
/// `auto`.
pub(crate) fn cluster_file_connection(
    auth_mode: Option<RayAuthMode>,
    settings: &Ray,
    file: &SourceFile<'_>,
) -> RayConfig {
    let mut settings = settings.clone();
    if settings.auth.mode == AuthMode::Auto
        && let Some(RayAuthMode(mode)) = auth_mode
    {
        settings.auth.mode = mode;
    }
    resolve_connection(&settings, file)
}

/// The address of the GCS: from `--address`, the file, `$RAY_ADDRESS`, or else Ray's default port on this host.
fn gcs_address(configured: Option<&Address>, file: &SourceFile<'_>) -> String {
    let from_env = file.env_var("RAY_ADDRESS");
    if let Some(address) = &file.overrides.address {
        check_external_address(address, "command line", "--address", file);
        return address.clone();
    }
    if let Some(address) = configured {
        return address.0.clone();
    }
    if let Some(address) = from_env
        && address != "auto"
    {
        check_external_address(&address, "environment", "RAY_ADDRESS", file);
        return address;
    }
    // The example address is Ray's default, `127.0.0.1:6379`.
    Address::EXAMPLE.to_owned()
}

/// Validates an address from outside the file. `name` is the option or variable in `source` that provided it.
fn check_external_address(address: &str, source: &str, name: &str, file: &SourceFile<'_>) {
    let problem = if address.starts_with("ray://") {
        "is for Ray clients"
    } else if Address::parse(address).is_none() {
        "is not valid"
    } else {
        return;
    };
    let hint = format!("use the address of the GCS, such as `{}`", Address::EXAMPLE);
    file.external_error(
        source,
        Code::BadVariable,
        format!("`{name}`: the address `{address}` {problem}"),
        hint,
    );
}

/// The certificates that Ray itself would use. `None` if `$RAY_USE_TLS` is off, or a variable is missing, which is
/// reported.
fn tls_from_env(file: &SourceFile<'_>) -> Option<RayTls> {
    let use_tls = file.env_var("RAY_USE_TLS")?.to_lowercase();
    if !["1", "true"].contains(&use_tls.as_str()) {
        return None;
    }

    // Look up all three before returning, so that each missing one is reported.
    let ca_file = required_tls_path("RAY_TLS_CA_CERT", file);
    let cert_file = required_tls_path("RAY_TLS_SERVER_CERT", file);
    let key_file = required_tls_path("RAY_TLS_SERVER_KEY", file);
    Some(RayTls { ca_file: ca_file?, cert_file: cert_file?, key_file: key_file? })
}

/// The path in the environment variable `name`. Reports an error if it is not set.
fn required_tls_path(name: &str, file: &SourceFile<'_>) -> Option<PathBuf> {
    let path = file.env_var(name).map(PathBuf::from);
    if path.is_none() {
        let message = format!("`RAY_USE_TLS` is set, but `{name}` is not");
        file.external_error(
            "environment",
            Code::MissingKey,
            message,
            "set all variables that Ray needs for TLS",
        );
    }
    path
}

/// Where to find the auth token: in `token_file`, or else wherever Ray itself would look for it.
fn token_source(settings: &Auth, file: &SourceFile<'_>) -> RayAuth {
    let env_mode = file.env_var("RAY_AUTH_MODE").map(|mode| mode.to_lowercase());
    let is_required = match (settings.mode, env_mode.as_deref()) {
        (AuthMode::None, _) | (AuthMode::Auto, Some("disabled")) => return RayAuth::None,
        (AuthMode::Token, _) | (AuthMode::Auto, Some("token")) => true,
        (AuthMode::Auto, None) => false,
        (AuthMode::Auto, Some(other)) => {
            let message = format!("`RAY_AUTH_MODE`: `{other}` is not a valid value");
            file.external_error("environment", Code::BadVariable, message, "use `token` or `disabled`");
            false
        }
    };

    if let Some(path) = &settings.token_file {
        return RayAuth::File(path.clone());
    }
    if file.env_var("RAY_AUTH_TOKEN").is_some() {
        return RayAuth::Variable("RAY_AUTH_TOKEN".to_owned());
    }
    if let Some(path) = file.env_var("RAY_AUTH_TOKEN_PATH") {
        return RayAuth::File(path.into());
    }
    if let Some(value) = file.env_var("RAY_ENABLE_K8S_TOKEN_AUTH")
        && (value == "1" || value.eq_ignore_ascii_case("true"))
    {
        return RayAuth::File(KUBERNETES_TOKEN_PATH.into());
    }
    if let Some(home) = file.env_var("HOME") {
        let path = Path::new(&home).join(".ray/auth_token");
        return if is_required { RayAuth::File(path) } else { RayAuth::FileIfThere(path) };
    }

    if is_required {
        let message = "a token is required, but there is none".to_owned();
        file.external_error("environment", Code::MissingKey, message, "set `RAY_AUTH_TOKEN_PATH`");
    }
    RayAuth::None
}
