//! Finds a running Ostler's API and its store (the database with its state) from its configuration file. Warns if
//! either was started with another file, as can happen when two files have the same API address or store path.
//!
//! Without `-f`, the commands that only read use `./ostler.yaml`.

use crate::api::{Api, StatusResponse};
use crate::args::ApiArgs;
use crate::configuration::{self, Source};
use crate::exit::{CliError, print_stderr};
use crate::owner::ConfigurationFile;
use ostler_config::{Configuration, Overrides};
use ostler_wire::Status;
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::path::{Path, PathBuf};

/// The configuration file that is used if none is named.
pub(crate) const DEFAULT_FILE: &str = "ostler.yaml";

/// The API address and read token of the configuration in `path`. Flags and variables in `given` take precedence.
pub(crate) fn api_args_for_reading(path: &Path, given: &ApiArgs) -> Result<ApiArgs, CliError> {
    Ok(merge_api_args(&load(path)?, given))
}

/// A client, with the admin token, for the Ostler that runs with the configuration in `path`.
///
/// # Errors
/// The Ostler at that address runs with another configuration.
pub(crate) fn api_for_actions(path: &Path, given: &ApiArgs) -> Result<Api, CliError> {
    let configuration = load(path)?;
    let mut args = merge_api_args(&configuration, given);
    args.token_file = given.token_file.clone().or(configuration.api.admin_token_file).or(args.token_file);
    let api = Api::new(&args)?;

    // Skip the check of the file if the user has chosen the Ostler with `--api`, or if the store is in Kubernetes,
    // where every administrator has their own copy of the file.
    if given.has_address_flag() || configuration.store.kubernetes.is_some() {
        return Ok(api);
    }
    // Also skip it if a standby has forwarded the request, because its leader may have another copy of the file.
    if let StatusResponse { status, forwarded_to: None } = api.status_response()? {
        ConfigurationFile::from_path(path).check_running_file(&status)?;
    }
    Ok(api)
}

/// The address and token in `given`, with those of the configuration as defaults.
fn merge_api_args(configuration: &Configuration, given: &ApiArgs) -> ApiArgs {
    let is_given = given.api != ApiArgs::DEFAULT_URL;
    let api = if is_given { given.api.clone() } else { format!("http://{}", api_address(configuration)) };
    ApiArgs { api, token_file: given.token_file.clone().or_else(|| configuration.api.token_file.clone()) }
}

/// Warns if `status` is from an Ostler that runs with another configuration than `file`, by default `./ostler.yaml`.
pub(crate) fn warn_of_other_ostler(api: &Api, status: &Status, args: &ApiArgs, file: Option<&Path>) {
    // With only `--api`, the user has chosen the Ostler, whatever file is in the current directory.
    if file.is_none() && args.has_address_flag() {
        return;
    }
    let file = file.unwrap_or(Path::new(DEFAULT_FILE));
    // An Ostler in a cluster reports paths in its pod, which cannot be compared with those of this host.
    if api.cluster().is_some() || !file.exists() {
        return;
    }
    let given = ConfigurationFile::from_path(file);
    if let Some(running) = given.other_file_in(status) {
        print_stderr(&format!("warning: the Ostler that answers runs with {running}, not with {given}"));
    }
}

/// Warns if the store belongs to another configuration than `./ostler.yaml`.
pub(crate) fn warn_of_other_owner(store: &Path) {
    if !Path::new(DEFAULT_FILE).exists() {
        return;
    }
    let given = ConfigurationFile::from_path(Path::new(DEFAULT_FILE));
    if let Some(owner) = given.other_owner_of(store) {
        print_stderr(&format!("warning: the store {} belongs to {owner}, not to {given}", store.display()));
    }
}

/// The API address and token of `./ostler.yaml`, if something listens at that address. The user has not named the file
/// and it may be untrusted, so only a loopback address is accepted.
pub(crate) fn default_api_args() -> Option<ApiArgs> {
    let configuration = load(Path::new(DEFAULT_FILE)).ok()?;
    let address = api_address(&configuration);
    let is_served = address.ip().is_loopback() && TcpStream::connect(address).is_ok();
    let token_file = configuration.api.token_file.filter(|file| file.exists());
    is_served.then(|| ApiArgs { api: format!("http://{address}"), token_file })
}

/// The store of `./ostler.yaml`, if it is a file that exists.
pub(crate) fn default_store() -> Option<PathBuf> {
    let store = load(Path::new(DEFAULT_FILE)).ok()?.store;
    (store.kubernetes.is_none() && store.path.exists()).then_some(store.path)
}

fn load(path: &Path) -> Result<Configuration, CliError> {
    configuration::load_once(Source::File(path), &Overrides { check_only: true, ..Overrides::default() })
}

/// The address at which this host reaches the configured API. A wildcard such as `0.0.0.0` becomes `127.0.0.1`.
pub(crate) fn api_address(configuration: &Configuration) -> SocketAddr {
    let mut address = configuration.api.listen;
    if address.ip().is_unspecified() {
        address.set_ip(Ipv4Addr::LOCALHOST.into());
    }
    address
}
