//! Lists the Ray nodes and other workers that run on a host. Start commands usually include `ray stop`, so Ostler must
//! know what is running before it sets up a host that has been used before.

use crate::installer::{Installer, file_name};
use crate::ssh::Host;
use ostler_model::{CloudId, LaunchToken, Node, NodeId};
use ostler_provider::ProviderError;
use std::collections::BTreeSet;
use std::time::Duration;

/// The timeout of each script on the host.
const SCRIPT_TIMEOUT: Duration = Duration::from_secs(9);

/// All workers on one host, including those that Ostler did not start.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Workers {
    /// The Ray nodes of all clusters, heads included.
    pub raylets: Vec<Raylet>,
    /// The launch tokens in the environments of the host's processes, from any Ostler. A token identifies the launch of
    /// one machine, and all processes that Ostler starts for the machine inherit it.
    pub tokens: BTreeSet<LaunchToken>,
}

/// The raylet process of one Ray node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Raylet {
    /// The node's id. Ray generates it at random, so it proves which cluster the process belongs to.
    pub node: NodeId,
    /// The address of the node's GCS.
    pub gcs: String,
    /// The launch token in the process's environment. `None` if there is none or if the environment cannot be read, as
    /// in a container with another user.
    pub token: Option<LaunchToken>,
}

impl Workers {
    /// A shell script that defines the function `workers`, which prints the workers on a host.
    pub const SCRIPT: &str = include_str!("workers.sh");

    /// Parses the output of the shell function `workers`, and skips all other lines.
    pub fn parse(output: &str) -> Self {
        let mut workers = Self::default();
        for line in output.lines() {
            match line.split('\t').collect::<Vec<_>>()[..] {
                ["raylet", node, gcs, token] => workers.raylets.push(Raylet {
                    node: node.into(),
                    gcs: gcs.to_owned(),
                    token: if token.is_empty() { None } else { Some(token.into()) },
                }),
                ["token", token] => {
                    workers.tokens.insert(token.into());
                }
                _ => {}
            }
        }
        workers
    }
}

impl Installer {
    /// Checks whether a machine that another Ostler has set up is abandoned: no installation and no Ray worker of its
    /// own is running on it. If so, removes its `.started` file, with which an installation records that it has started
    /// the worker, and returns `true`. The machine can then be installed again.
    ///
    /// Returns `false` if the machine may be working, or if a different machine responds at its address. `token` is
    /// the machine's launch token, and `nodes` are the nodes of this Ostler's cluster.
    ///
    /// # Errors
    /// Those of [`Ssh::run`](crate::Ssh::run).
    pub async fn reclaim(
        &self,
        id: &CloudId,
        host: &Host,
        token: &LaunchToken,
        nodes: &[Node],
    ) -> Result<bool, ProviderError> {
        let name = file_name(id);
        let list_markers =
            r#"for note in env started; do if [ -e ~/.ostler/"$1.$note" ]; then echo "$note"; fi; done"#;
        let script = format!("{}{list_markers}\nworkers", Workers::SCRIPT);
        let output = self.ssh().run(host, &script, &[&name], SCRIPT_TIMEOUT).await?;
        let workers = Workers::parse(&output);
        let has_marker = |marker| output.lines().any(|line| line == marker);

        // Addresses repeat across networks, so only the files of its installation prove that this is the machine. An
        // `.env` file means an unfinished installation, which is still running if a process has the token.
        let is_abandoned =
            if has_marker("env") { !workers.tokens.contains(token) } else { has_marker("started") };

        // A raylet is harmless only if this cluster knows it as its head, or as the node of another machine. A node's
        // `cloud` is the id of its machine.
        let is_of_another_machine = |raylet: &Raylet| {
            let node = nodes.iter().find(|node| node.id == raylet.node);
            node.is_some_and(|node| node.head || node.cloud.as_ref().is_some_and(|cloud| cloud != id))
        };
        if !is_abandoned || !workers.raylets.iter().all(is_of_another_machine) {
            return Ok(false);
        }

        self.ssh().run(host, r#"rm -f ~/.ostler/"$1.started""#, &[&name], SCRIPT_TIMEOUT).await?;
        Ok(true)
    }
}
