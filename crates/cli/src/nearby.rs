//! What a configuration says about the Ostler that runs with it. Commands that only read use `./ostler.yaml` by default.

use crate::args::ApiArgs;
use crate::configuration::{self, Source};
use crate::exit::Trouble;
use ostler_config::{Configuration, Overrides};
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::path::{Path, PathBuf};

pub(crate) const FILE: &str = "ostler.yaml";

/// The address and a token from the configuration in `path`. Flags and variables take precedence.
pub(crate) fn api_of(path: &Path, given: &ApiArgs, is_to_act: bool) -> Result<ApiArgs, Trouble> {
    let configuration = load(path)?;
    let is_given = given.api != ApiArgs::DEFAULT_URL;
    let api = if is_given { given.api.clone() } else { format!("http://{}", address(&configuration)) };

    let admin_token_file = configuration.api.admin_token_file.filter(|_| is_to_act);
    Ok(ApiArgs {
        api,
        token_file: given.token_file.clone().or(admin_token_file).or(configuration.api.token_file),
    })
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
