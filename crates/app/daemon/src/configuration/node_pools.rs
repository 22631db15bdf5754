//! Karpenter's NodePools as the configuration. This stands between the reloads of the file and the main loop.

mod keeper;

use crate::clients::kubernetes::connection;
use crate::clock::now;
use crate::configuration::reload::Reloads;
use crate::error::DaemonError;
use keeper::Keeper;
use ostler_config::{Configuration, NodePoolSettings, ProviderConfig};
use ostler_kube_client::Connection;
use ostler_migrate::karpenter::follow::{Follower, Look, Memory, Reader};
use ostler_model::WorkloadId;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::task::block_in_place;

const LOOK_EVERY: Duration = Duration::from_secs(2);

/// The configuration with the pools of the NodePools as they are now, for a command that runs once.
///
/// # Errors
/// They cannot be listed, or contradict the file.
pub async fn with_node_pools(file: Configuration) -> Result<Configuration, DaemonError> {
    let Some(cluster) = Cluster::of(&file) else { return Ok(file) };
    let unusable =
        |why: String| DaemonError::Unusable(format!("cannot follow the NodePools: {why} [OSTLER-P630]"));

    let look = cluster.reader().map_err(unusable)?.look(true).await.map_err(unusable)?;
    if let Some(why) = look.failure() {
        return Err(unusable(why.to_owned()));
    }

    let mut follower = Follower::new(file, Memory::default());
    follower.take(&look, now());
    follower.configuration().map_err(unusable)
}

/// The first configuration and the later ones, with the pools of the NodePools if the file says so. Only the leader
/// of the store may call this.
///
/// # Errors
/// There is no way to connect, or the NodePools contradict the file.
pub async fn follow_node_pools(
    file: Configuration,
    mut files: Reloads,
) -> Result<(Configuration, Reloads), DaemonError> {
    let mut source = Source::default();
    let mut said = String::new();
    let first = loop {
        match source.take_file(file.clone()).await {
            Ok(first) => break first,
            Err(Refusal::Unusable(why)) => return Err(DaemonError::Unusable(why)),
            Err(Refusal::NotNow(why)) if why == said => {}
            Err(Refusal::NotNow(why)) => {
                tracing::error!("{why}");
                said = why;
            }
        }
        tokio::time::sleep(LOOK_EVERY).await;
    };

    let (sender, reloads) = mpsc::channel(1);
    tokio::spawn(async move {
        loop {
            let news = tokio::select! {
                Some(file) = files.recv() => source.reload(file).await,
                () = tokio::time::sleep(LOOK_EVERY) => source.refresh().await,
                () = sender.closed() => return,
            };
            for one in news {
                let _ = sender.send(one).await; // if nobody listens any more, the loop ends
            }
        }
    });
    Ok((first, reloads))
}

/// Where the NodePools are, and whose machines count.
#[derive(Clone, PartialEq, Eq)]
struct Cluster {
    connection: Connection,
    site: String,
    workload: WorkloadId,
}

impl Cluster {
    fn of(file: &Configuration) -> Option<Self> {
        let following = file.following.as_ref()?;
        let ProviderConfig::NodeClaims(provider) = file.providers.get(&following.provider)? else {
            return None;
        };
        Some(Self {
            connection: connection(&provider.connection),
            site: provider.site.clone(),
            workload: following.workload.clone(),
        })
    }

    fn reader(&self) -> Result<Reader, String> {
        Reader::open(self.connection.clone(), self.site.clone(), self.workload.clone())
            .map_err(|error| error.to_string())
    }
}

enum Refusal {
    Unusable(String),
    /// The same file may be usable in a moment.
    NotNow(String),
}

#[derive(Default)]
struct Source {
    followed: Option<Followed>,
    /// Why the newest file is not in use. Status must go on saying so while the NodePools change.
    refusal: Option<String>,
    /// The newest file, if it is to be tried again.
    waiting: Option<Configuration>,
}

struct Followed {
    cluster: Cluster,
    reader: Reader,
    follower: Follower,
    keeper: Keeper,
    /// Those of the last configuration.
    settings: NodePoolSettings,
}

impl Source {
    async fn reload(&mut self, file: Result<Configuration, String>) -> Vec<Result<Configuration, String>> {
        self.waiting = None;
        let taken = match file {
            Ok(file) => self.take_file(file.clone()).await.map_err(|refusal| match refusal {
                Refusal::Unusable(why) => why,
                Refusal::NotNow(why) => {
                    self.waiting = Some(file);
                    why
                }
            }),
            refused => refused,
        };

        self.refusal = taken.as_ref().err().cloned();
        vec![taken]
    }

    async fn refresh(&mut self) -> Vec<Result<Configuration, String>> {
        if let Some(file) = self.waiting.take() {
            let earlier = self.refusal.clone();
            let news = self.reload(Ok(file)).await;
            if self.refusal != earlier {
                return news;
            }
        }

        let Some(followed) = &mut self.followed else { return Vec::new() };
        let Some(changed) = followed.refresh().await else { return Vec::new() };
        let still_refused = self.refusal.clone().filter(|_| changed.is_ok());
        [changed].into_iter().chain(still_refused.map(Err)).collect()
    }

    /// After a refusal, the earlier file stays in use.
    async fn take_file(&mut self, file: Configuration) -> Result<Configuration, Refusal> {
        let Some(cluster) = Cluster::of(&file) else {
            self.followed = None;
            return Ok(file);
        };

        if let Some(followed) = self.followed.as_mut().filter(|followed| followed.cluster == cluster) {
            let follower = followed.follower.with_file(file);
            let configuration = block_in_place(|| follower.configuration()).map_err(Refusal::Unusable)?;
            followed.follower = follower;
            return Ok(configuration);
        }

        let (followed, configuration) = Followed::begin(cluster, file).await?;
        self.followed = Some(followed);
        Ok(configuration)
    }
}

impl Followed {
    /// Without a list of its NodeClaims, Ostler could take the nodes of a NodePool for those of a removed pool.
    async fn begin(cluster: Cluster, file: Configuration) -> Result<(Self, Configuration), Refusal> {
        let cannot = |why: String| format!("cannot follow the NodePools: {why} [OSTLER-P630]");
        let mut reader = cluster.reader().map_err(|why| Refusal::Unusable(cannot(why)))?;
        let look = reader.look(true).await.map_err(|why| Refusal::NotNow(cannot(why)))?;
        let (keeper, memory) =
            block_in_place(|| Keeper::open(&file)).map_err(|why| Refusal::NotNow(cannot(why)))?;

        let with = |memory: Memory| {
            let mut follower = Follower::new(file.clone(), memory);
            take(&mut follower, &look);
            block_in_place(|| follower.configuration()).map(|configuration| (follower, configuration))
        };
        // The file may have changed in a way that contradicts settings which no NodePool has any more.
        let (follower, configuration) =
            with(memory).or_else(|_| with(Memory::default())).map_err(Refusal::Unusable)?;

        let mut followed = Self { cluster, reader, follower, keeper, settings: NodePoolSettings::default() };
        followed.settle();
        Ok((followed, configuration))
    }

    /// `None` if nothing has changed.
    async fn refresh(&mut self) -> Option<Result<Configuration, String>> {
        let look = match self.reader.look(self.follower.needs_fleets()).await {
            Ok(look) => look,
            // The provider reports that it cannot list the NodeClaims.
            Err(_) => self.reader.look(false).await.ok()?,
        };

        take(&mut self.follower, &look);
        self.settle().then(|| block_in_place(|| self.follower.configuration()))
    }

    /// Stores the follower's memory, and logs its new warnings. Returns whether its settings have changed.
    fn settle(&mut self) -> bool {
        block_in_place(|| self.keeper.keep(self.follower.memory()));

        let settings = self.follower.settings();
        for warning in settings.warnings.iter().filter(|warning| !self.settings.warnings.contains(warning)) {
            tracing::warn!("{warning}");
        }
        std::mem::replace(&mut self.settings, settings) != self.settings
    }
}

fn take(follower: &mut Follower, look: &Look) {
    for note in block_in_place(|| follower.take(look, now())) {
        tracing::info!("{note}");
    }
}
