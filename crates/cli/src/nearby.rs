//! What a configuration says about the Ostler that runs with it. Commands that only read use `./ostler.yaml` by default.

use crate::api::Api;
use crate::args::ApiArgs;
use crate::configuration::{self, Source};
use crate::exit::{Trouble, say};
use crate::owner::ConfigurationFile;
use ostler_config::{Configuration, Overrides};
use ostler_wire::Status;
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::path::{Path, PathBuf};

pub(crate) const FILE: &str = "ostler.yaml";

/// The address and the token from the configuration in `path`. Flags and variables take precedence.
pub(crate) fn api_to_read(path: &Path, given: &ApiArgs) -> Result<ApiArgs, Trouble> {
    Ok(api_of(&load(path)?, given))
}

/// The Ostler that runs with the configuration in `path`, with its admin token.
///
/// # Errors
/// The Ostler at that address runs with another configuration.
pub(crate) fn api_to_act(path: &Path, given: &ApiArgs) -> Result<Api, Trouble> {
    let configuration = load(path)?;
    let mut args = api_of(&configuration, given);
    args.token_file = given.token_file.clone().or(configuration.api.admin_token_file).or(args.token_file);
    let api = Api::new(&args)?;

    // With `--api`, the user has chosen the Ostler. One with a store in Kubernetes is used with copies of its file.
    if given.has_address_flag() || configuration.store.kubernetes.is_some() {
        return Ok(api);
    }
    // A standby answers with the status of its leader, which may have another copy of the file.
    if let (status, None) = api.status_and_leader()? {
        ConfigurationFile::at(path).check_answer(&status)?;
    }
    Ok(api)
}

fn api_of(configuration: &Configuration, given: &ApiArgs) -> ApiArgs {
    let is_given = given.api != ApiArgs::DEFAULT_URL;
    let api = if is_given { given.api.clone() } else { format!("http://{}", address(configuration)) };
    ApiArgs { api, token_file: given.token_file.clone().or_else(|| configuration.api.token_file.clone()) }
}

/// Warns if the answer is from an Ostler with another configuration than `file`, or than `./ostler.yaml`.
pub(crate) fn warn_of_other_ostler(api: &Api, status: &Status, args: &ApiArgs, file: Option<&Path>) {
    // With only `--api`, the user has chosen the Ostler, whatever file is in the current directory.
    if file.is_none() && args.has_address_flag() {
        return;
    }
    let file = file.unwrap_or(Path::new(FILE));
    // The paths in a cluster's answers are not those of this host.
    if api.cluster().is_some() || !file.exists() {
        return;
    }
    let given = ConfigurationFile::at(file);
    if let Some(theirs) = given.other_file_in(status) {
        say(&format!("warning: the Ostler that answers runs with {theirs}, not with {given}"));
    }
}

/// Warns if the store belongs to another configuration than `./ostler.yaml`.
pub(crate) fn warn_of_other_owner(store: &Path) {
    if !Path::new(FILE).exists() {
        return;
    }
    let given = ConfigurationFile::at(Path::new(FILE));
    if let Some(owner) = given.other_owner_of(store) {
        say(&format!("warning: the store {} belongs to {owner}, not to {given}", store.display()));
    }
}

/// The API of `./ostler.yaml`, if something listens there. The file may be a stranger's, so it can name only this host.
pub(crate) fn api() -> Option<ApiArgs> {
    let configuration = load(Path::new(FILE)).ok()?;
    let address = address(&configuration);
    let is_served = address.ip().is_loopback() && TcpStream::connect(address).is_ok();
    let token_file = configuration.api.token_file.filter(|file| file.exists());
    is_served.then(|| ApiArgs { api: format!("http://{address}"), token_file })
}

/// The store of `./ostler.yaml`, if it is a file that exists.
pub(crate) fn store() -> Option<PathBuf> {
    let store = load(Path::new(FILE)).ok()?.store;
    (store.kubernetes.is_none() && store.path.exists()).then_some(store.path)
}

fn load(path: &Path) -> Result<Configuration, Trouble> {
    configuration::load(Source::File(path), &Overrides { check_only: true, ..Overrides::default() })
}

fn address(configuration: &Configuration) -> SocketAddr {
    let mut address = configuration.api.listen;
    if address.ip().is_unspecified() {
        address.set_ip(Ipv4Addr::LOCALHOST.into());
    }
    address
}
