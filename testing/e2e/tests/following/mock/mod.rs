//! An API server in memory, with the controllers that NodePools need. A control plane for each of a hundred series would
//! take an hour.

mod controllers;
mod server;
mod store;
mod watch;

pub(crate) use store::merge;
pub(super) use watch::WatchFault;

use parking_lot::Mutex;
use serde_json::json;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use store::Store;
use tokio::task::JoinSet;

pub(super) struct Mock {
    store: Arc<Mutex<Store>>,
    home: tempfile::TempDir,
    _tasks: JoinSet<()>,
}

impl Mock {
    pub(super) async fn start() -> Self {
        let store = Arc::new(Mutex::new(Store::default()));
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let kubeconfig = json!({
            "apiVersion": "v1", "kind": "Config", "current-context": "mock",
            "clusters": [{"name": "mock", "cluster": {"server": format!("http://{}", listener.local_addr().expect("an address"))}}],
            "users": [{"name": "mock", "user": {}}],
            "contexts": [{"name": "mock", "context": {"cluster": "mock", "user": "mock"}}],
        });
        let home = tempfile::tempdir().expect("a directory");
        std::fs::write(home.path().join("kubeconfig"), kubeconfig.to_string()).expect("a file");
        for namespace in ["default", "kube-system", "ostler"] {
            store.lock().put("namespaces", json!({"metadata": {"name": namespace}}));
        }

        let mut tasks = JoinSet::new();
        let routes = axum::Router::new().fallback(server::answer).with_state(store.clone());
        tasks.spawn(async { axum::serve(listener, routes).await.expect("it serves") });

        let controlled = store.clone();
        tasks.spawn(async move {
            loop {
                tokio::time::sleep(Duration::from_millis(200)).await;
                controllers::reconcile(&mut controlled.lock());
            }
        });
        Self { store, home, _tasks: tasks }
    }

    pub(super) fn kubeconfig(&self) -> PathBuf {
        self.home.path().join("kubeconfig")
    }

    /// Installs the CRD of Karpenter 1.16. An API server adds defaults when it reads, so existing NodePools get them too.
    pub(super) fn upgrade_crd(&self) {
        let mut store = self.store.lock();
        store.fills_in_reasons = true;
        for node_pool in store.all("nodepools") {
            store.put("nodepools", node_pool);
        }
    }

    /// From now on, each list of the NodePools has this status, and no items. Their watches cannot resume.
    pub(super) fn answer_node_pools_with(&self, status: Option<u16>) {
        self.change(|store| {
            store.node_pools_answer = status;
            store.compact("nodepools");
        });
    }

    /// Breaks the watches of a resource, or lets new ones work again.
    pub(super) fn break_watches(&self, resource: &str, fault: Option<WatchFault>) {
        self.change(|store| match fault {
            Some(fault) => _ = store.watch_faults.insert(resource.to_owned(), fault),
            None => _ = store.watch_faults.remove(resource),
        });
    }

    /// Ends the watches of a resource with 410 Gone.
    pub(super) fn compact(&self, resource: &str) {
        self.store.lock().compact(resource);
    }

    /// From now on, a list of all objects of a resource takes this long.
    pub(super) fn delay_lists(&self, resource: &str, delay: Duration) {
        self.store.lock().list_delays.insert(resource.to_owned(), delay);
    }

    /// Holds back the answers to lists of all objects of a resource, or sends them.
    pub(super) fn hold_lists(&self, resource: &str, is_held: bool) {
        self.change(|store| {
            if is_held {
                store.held_lists.insert(resource.to_owned());
            } else {
                store.held_lists.remove(resource);
            }
        });
    }

    /// The number of requests so far with the verb `create`, `watch` or `list`. Lists by label are not counted.
    pub(super) fn requests(&self, verb: &'static str, resource: &str) -> usize {
        self.store.lock().requests.get(&(verb, resource.to_owned())).copied().unwrap_or(0)
    }

    /// Changes the store, and wakes the open watches and lists.
    fn change(&self, modify: impl FnOnce(&mut Store)) {
        let mut store = self.store.lock();
        modify(&mut store);
        store.changed.send_replace(());
    }
}
