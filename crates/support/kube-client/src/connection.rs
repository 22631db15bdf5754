//! Finds the API server and the credentials in a kubeconfig or a pod's service account, and creates clients from them.

use crate::error::{ErrorCause, KubeError, error_chain};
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

/// How to reach a cluster. By default, Ostler uses the service account inside a pod, and `kubectl`'s settings
/// elsewhere.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Connection {
    /// The path of the kubeconfig. `None` means the service account, `$KUBECONFIG` or `~/.kube/config`.
    pub kubeconfig: Option<PathBuf>,
    /// The context in the kubeconfig. `None` means the current context.
    pub context: Option<String>,
    /// Whether clients may write. By default they are read-only.
    pub access: Access,
}

impl Connection {
    /// Creates a connection from the user's settings.
    pub fn new(settings: &KubeConnection, access: Access) -> Self {
        let KubeConnection { kubeconfig, context } = settings.clone();
        Self { kubeconfig, context, access }
    }

    /// A connection with write access through the current context of a kubeconfig.
    pub fn read_write(kubeconfig: impl Into<PathBuf>) -> Self {
        Self { kubeconfig: Some(kubeconfig.into()), context: None, access: Access::ReadWrite }
    }

    /// Returns the same connection with another access level.
    #[must_use]
    pub fn with_access(self, access: Access) -> Self {
        Self { access, ..self }
    }

    /// Creates a client, which connects on its first request. This must be called in a Tokio runtime.
    ///
    /// # Errors
    /// The kubeconfig or the service account is unusable.
    pub fn client(&self) -> Result<Client, KubeError> {
        // Pin the context, so that reloading the credentials later cannot switch to another cluster.
        let pinned = Self { context: self.context_name(), ..self.clone() };
        let config = pinned.config()?;
        let session = Session::open(pinned, &config)
            .map_err(|error| config_error("the kubeconfig", &error_chain(&*error)))?;

        let service = tower::service_fn(move |request| session.clone().send(request));
        let builder = ClientBuilder::new(service, config.default_namespace);
        Ok(match self.access {
            Access::ReadOnly => builder.with_layer(&FilterLayer::new(read_only::admit)).build(),
            Access::ReadWrite => builder.build(),
        })
    }

    /// Loads the kubeconfig or the service account. kube's automatic retries are turned off, so that callers see an
    /// error at once.
    ///
    /// # Errors
    /// The kubeconfig or the service account is unusable.
    pub fn config(&self) -> Result<Config, KubeError> {
        let is_in_cluster = std::env::var_os("KUBERNETES_SERVICE_HOST").is_some();
        let mut config = match (&self.kubeconfig, &self.context) {
            (None, None) if is_in_cluster => {
                Config::incluster().map_err(|error| config_error("the pod's service account", &error))?
            }
            _ => self.read_kubeconfig()?,
        };
        config.connect_timeout = Some(CONNECT_TIMEOUT);
        config.default_retry = false;
        Ok(config)
    }

    /// The name of the context in use. `None` for a pod's service account, or if the kubeconfig names none.
    pub fn context_name(&self) -> Option<String> {
        if self.kubeconfig.is_none() && std::env::var_os("KUBERNETES_SERVICE_HOST").is_some() {
            return self.context.clone();
        }
        if self.context.is_some() {
            return self.context.clone();
        }
        self.kubeconfig.as_ref().map_or_else(Kubeconfig::read, Kubeconfig::read_from).ok()?.current_context
    }

    fn read_kubeconfig(&self) -> Result<Config, KubeError> {
        let source = match &self.kubeconfig {
            Some(path) => path.display().to_string(),
            None => "no `kubeconfig` is set, and the default one".to_owned(),
        };
        let read = self.kubeconfig.as_ref().map_or_else(Kubeconfig::read, Kubeconfig::read_from);
        let mut file = read.map_err(|error| config_error(&source, &error_chain(&error)))?;
        if self.context.is_some() {
            file.current_context.clone_from(&self.context);
        }

        // kube uses `HTTPS_PROXY` for every server without a `proxy-url`, so apply `kubectl`'s exceptions here.
        let has_configured_proxy = configured_proxy(&file).is_some();
        let mut config =
            Config::try_from(file).map_err(|error| config_error(&source, &error_chain(&error)))?;
        if !has_configured_proxy && !proxy::applies_to(&config.cluster_url) {
            config.proxy_url = None;
        }
        Ok(config)
    }
}

/// Returns the `proxy-url` of the current context's cluster.
fn configured_proxy(file: &Kubeconfig) -> Option<&str> {
    let current = file.current_context.as_ref()?;
    let context = file.contexts.iter().find(|named| named.name == *current)?.context.as_ref()?;
    let cluster = file.clusters.iter().find(|named| named.name == context.cluster)?.cluster.as_ref()?;
    cluster.proxy_url.as_deref().filter(|url| !url.is_empty())
}

fn config_error(source: &str, error: &dyn Display) -> KubeError {
    KubeError {
        cause: ErrorCause::Config,
        message: format!("cannot connect to Kubernetes: {source} is unusable: {error}"),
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
