//! Where the API server is, and who we are.

use crate::error::{Cause, KubeError, chain};
use crate::session::Session;
use crate::{proxy, read_only};
use kube::client::ClientBuilder;
use kube::config::Kubeconfig;
use kube::{Client, Config};
use ostler_config::KubeConnection;
use ostler_model::Access;
use std::fmt::Display;
use std::path::PathBuf;
use std::time::Duration;
use tower::filter::FilterLayer;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// How to reach a cluster. By default, a pod uses its service account, and everything else what `kubectl` uses.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Connection {
    /// The kubeconfig; `None`: the service account, `$KUBECONFIG` or `~/.kube/config`.
    pub kubeconfig: Option<PathBuf>,
    /// The context in the kubeconfig; `None`: the current one.
    pub context: Option<String>,
    /// What its clients may do. By default they only read.
    pub access: Access,
}

impl Connection {
    /// The connection that the configuration describes.
    pub fn new(settings: &KubeConnection, access: Access) -> Self {
        let KubeConnection { kubeconfig, context } = settings.clone();
        Self { kubeconfig, context, access }
    }

    /// Reads and writes through the current context of a kubeconfig.
    pub fn read_write(kubeconfig: impl Into<PathBuf>) -> Self {
        Self { kubeconfig: Some(kubeconfig.into()), context: None, access: Access::ReadWrite }
    }

    /// The same connection with this access.
    #[must_use]
    pub fn with(self, access: Access) -> Self {
        Self { access, ..self }
    }

    /// A client, which connects with its first request. Needs a Tokio runtime.
    ///
    /// # Errors
    /// [`Cause::Config`]
    pub fn client(&self) -> Result<Client, KubeError> {
        let pinned = Self { context: self.context_name(), ..self.clone() };
        let config = pinned.config()?;
        let session =
            Session::open(pinned, &config).map_err(|error| invalid("the kubeconfig", &chain(&*error)))?;

        let service = tower::service_fn(move |request| session.clone().send(request));
        let builder = ClientBuilder::new(service, config.default_namespace);
        Ok(match self.access {
            Access::ReadOnly => builder.with_layer(&FilterLayer::new(read_only::admit)).build(),
            Access::ReadWrite => builder.build(),
        })
    }

    /// Reads the kubeconfig or the service account. Requests that fail are not repeated, so that callers see the reason at once.
    ///
    /// # Errors
    /// [`Cause::Config`]
    pub fn config(&self) -> Result<Config, KubeError> {
        let is_in_cluster = std::env::var_os("KUBERNETES_SERVICE_HOST").is_some();
        let mut config = match (&self.kubeconfig, &self.context) {
            (None, None) if is_in_cluster => {
                Config::incluster().map_err(|error| invalid("the pod's service account", &error))?
            }
            _ => self.read_kubeconfig()?,
        };
        config.connect_timeout = Some(CONNECT_TIMEOUT);
        config.default_retry = false;
        Ok(config)
    }

    /// The context that is used; `None` for a pod's service account.
    pub fn context_name(&self) -> Option<String> {
        if self.kubeconfig.is_none() && std::env::var_os("KUBERNETES_SERVICE_HOST").is_some() {
            return self.context.clone();
        }
        let current = || self.kubeconfig.as_ref().map_or_else(Kubeconfig::read, Kubeconfig::read_from).ok();
        self.context.clone().or_else(|| current()?.current_context)
    }

    fn read_kubeconfig(&self) -> Result<Config, KubeError> {
        let place = match &self.kubeconfig {
            Some(path) => path.display().to_string(),
            None => "no `kubeconfig` is set, and the default one".to_owned(),
        };
        let read = self.kubeconfig.as_ref().map_or_else(Kubeconfig::read, Kubeconfig::read_from);
        let mut file = read.map_err(|error| invalid(&place, &chain(&error)))?;
        if self.context.is_some() {
            file.current_context.clone_from(&self.context);
        }

        // kube falls back on `HTTPS_PROXY` for every server.
        let has_own_proxy = own_proxy(&file).is_some();
        let mut config = Config::try_from(file).map_err(|error| invalid(&place, &chain(&error)))?;
        if !has_own_proxy && !proxy::applies_to(&config.cluster_url) {
            config.proxy_url = None;
        }
        Ok(config)
    }
}

/// Returns the `proxy-url` of the current context's cluster.
fn own_proxy(file: &Kubeconfig) -> Option<&str> {
    let current = file.current_context.as_ref()?;
    let context = file.contexts.iter().find(|named| named.name == *current)?.context.as_ref()?;
    let cluster = file.clusters.iter().find(|named| named.name == context.cluster)?.cluster.as_ref()?;
    cluster.proxy_url.as_deref().filter(|url| !url.is_empty())
}

fn invalid(what: &str, error: &dyn Display) -> KubeError {
    KubeError {
        cause: Cause::Config,
        message: format!("cannot connect to Kubernetes: {what} is unusable: {error}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FILE: &str = "
apiVersion: v1
kind: Config
clusters:
- {name: one, cluster: {server: 'https://127.0.0.1:1'}}
- {name: two, cluster: {server: 'https://127.0.0.1:2'}}
contexts:
- {name: one, context: {cluster: one}}
- {name: two, context: {cluster: two}}
current-context: one
";

    #[test]
    fn a_context_selects_the_cluster() {
        let file = tempfile::NamedTempFile::new().expect("a file");
        std::fs::write(file.path(), FILE).expect("written");
        let connect = |context: Option<&str>| {
            let context = context.map(str::to_owned);
            Connection { context, ..Connection::read_write(file.path()) }.config()
        };
        let port = |context| connect(context).expect("a connection").cluster_url.port_u16();
        assert_eq!((port(None), port(Some("two"))), (Some(1), Some(2)));
        let error = connect(Some("three")).expect_err("there is no such context");
        assert!(error.message.contains("three"), "{error}");
        assert!(error.message.contains(&file.path().display().to_string()), "{error}");
    }
}
