//! The DaemonSets of a recording. A LimitRange or a VerticalPodAutoscaler may give their pods other requests than their
//! templates have, so those of the largest pod count.

use ostler_model::kube::PodSpec;
use ostler_model::{Resources, SpecIx};
use ostler_wire::changes::Frame;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Each has `NAMESPACE/NAME`, and the spec of its pods.
pub(super) type Daemons = Vec<(Arc<str>, PodSpec)>;

#[derive(Debug, Default)]
pub(super) struct DaemonReading {
    templates: Daemons,
    /// The DaemonSet and the requests of each pod, by its unique id.
    pods: BTreeMap<Arc<str>, (String, Resources)>,
    /// The same the other way round.
    by_size: BTreeMap<String, BTreeSet<(Resources, Arc<str>)>>,
    current: Daemons,
}

impl DaemonReading {
    /// Returns all DaemonSets if the frame has changed any.
    pub(super) fn read(&mut self, frame: &Frame, specs: &[Arc<PodSpec>]) -> Option<Daemons> {
        let mut has_news = frame.daemons.is_some();
        if let Some(daemons) = &frame.daemons {
            let spec = |number: SpecIx| specs.get(number.index()).map(|spec| PodSpec::clone(spec));
            self.templates =
                daemons.iter().filter_map(|one| Some((one.name.clone(), spec(one.spec)?))).collect();
        }

        for uid in frame.pods.gone_from(&self.pods, frame.is_whole) {
            has_news |= self.forget(uid);
        }
        for (uid, pod) in &frame.pods.set {
            let owner = pod.owner.as_ref().filter(|owner| &*owner.kind == "DaemonSet");
            if let Some((owner, spec)) = owner.zip(specs.get(pod.spec.index())) {
                self.remember(uid, format!("{}/{}", spec.namespace, owner.name), &spec.requests);
                has_news = true;
            }
        }

        let daemons =
            has_news.then(|| self.with_real_requests()).filter(|daemons| *daemons != self.current)?;
        self.current.clone_from(&daemons);
        Some(daemons)
    }

    fn remember(&mut self, uid: &Arc<str>, daemon: String, requests: &Resources) {
        self.forget(uid.clone());
        self.by_size.entry(daemon.clone()).or_default().insert((requests.clone(), uid.clone()));
        self.pods.insert(uid.clone(), (daemon, requests.clone()));
    }

    /// Returns whether it was the pod of a DaemonSet.
    fn forget(&mut self, uid: Arc<str>) -> bool {
        let Some((daemon, requests)) = self.pods.remove(&uid) else { return false };
        self.by_size.entry(daemon).or_default().remove(&(requests, uid))
    }

    fn with_real_requests(&self) -> Daemons {
        let mut daemons = self.templates.clone();
        for (name, spec) in &mut daemons {
            if let Some((largest, _)) = self.by_size.get(&**name).and_then(BTreeSet::last) {
                spec.requests = largest.clone();
            }
        }
        daemons
    }
}
