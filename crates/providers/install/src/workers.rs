//! What is at work on a host, as the host itself reports it. Start commands usually stop Ray, so they need this answer first.

use crate::installer::{Installer, file_name};
use crate::ssh::Host;
use ostler_model::{CloudId, LaunchToken, Node, NodeId};
use ostler_provider::ProviderError;
use std::collections::BTreeSet;
use std::time::Duration;

/// How long a host may take to answer.
const LIMIT: Duration = Duration::from_secs(9);

/// All workers on one host, including those that Ostler did not start.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Workers {
    /// The Ray nodes of all clusters, heads included.
    pub raylets: Vec<Raylet>,
    /// The launches of any Ostler that have processes there.
    pub tokens: BTreeSet<LaunchToken>,
}

/// The process of one Ray node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Raylet {
    /// Ray draws this id at random, so it proves which cluster the process belongs to.
    pub node: NodeId,
    /// The address of its head.
    pub gcs: String,
    /// `None` also if its environment cannot be read, as in a container with another user.
    pub token: Option<LaunchToken>,
}

impl Workers {
    /// Defines the shell function `workers`.
    pub const SCRIPT: &str = include_str!("workers.sh");

    /// Reads what that function has printed, and skips other lines.
    pub fn read(output: &str) -> Self {
        let mut workers = Self::default();
        for line in output.lines() {
            match line.split('\t').collect::<Vec<_>>()[..] {
                ["raylet", node, gcs, token] => workers.raylets.push(Raylet {
                    node: node.into(),
                    gcs: gcs.to_owned(),
                    token: (!token.is_empty()).then(|| token.into()),
                }),
                ["token", token] => drop(workers.tokens.insert(token.into())),
                _ => {}
            }
        }
        workers
    }
}

impl Installer {
    /// Prepares a machine that another Ostler has set up for a new installation. False: it may be at work, or the host that answers at
    /// its address is not that machine. `token` is that of its launch, and `nodes` are those of our own cluster.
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
        let notes =
            r#"for note in env started; do if [ -e ~/.ostler/"$1.$note" ]; then echo "$note"; fi; done"#;
        let script = format!("{}{notes}\nworkers", Workers::SCRIPT);
        let output = self.ssh().run(host, &script, &[&name], LIMIT).await?;
        let (workers, has_note) = (Workers::read(&output), |note| output.lines().any(|line| line == note));
        let is_of_another_machine = |raylet: &Raylet| {
            let node = nodes.iter().find(|node| node.id == raylet.node);
            node.is_some_and(|node| node.head || node.cloud.as_ref().is_some_and(|cloud| cloud != id))
        };
        // Addresses repeat across networks. Only the files of its installation show that this is the machine.
        let is_abandoned =
            if has_note("env") { !workers.tokens.contains(token) } else { has_note("started") };
        if !is_abandoned || !workers.raylets.iter().all(is_of_another_machine) {
            return Ok(false);
        }
        self.ssh().run(host, r#"rm -f ~/.ostler/"$1.started""#, &[&name], LIMIT).await?;
        Ok(true)
    }
}
