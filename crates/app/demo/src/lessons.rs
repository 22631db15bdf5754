//! The lessons of the demo. Each has a cluster configuration, initial pods, and possibly a slider and a script that
//! changes the cluster at every step. The web console's API calls a lesson a `world`.

use ostler_model::Millis;

/// The step of the lessons that follow single pods and nodes. Their machines boot in three steps.
const TICK: Millis = Millis::secs(10);

/// One selectable setup of the demo.
#[derive(Debug)]
pub(crate) struct Lesson {
    pub(crate) name: &'static str,
    /// The YAML of a simulator scenario file, with the pools and their scaling settings.
    pub(crate) settings: &'static str,
    /// The simulated time that passes in one step.
    pub(crate) step: Millis,
    /// The pods that exist when the lesson begins.
    pub(crate) initial_pods: &'static [PodSize],
    /// The sizes of the pods that the user can add.
    pub(crate) pod_sizes: &'static [PodSize],
    pub(crate) script: Script,
    /// `None` if the lesson has no number to adjust.
    pub(crate) slider: Option<Slider>,
}

/// A number that the user can adjust. The lesson's [`Script`] determines what it means.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Slider {
    pub(crate) name: &'static str,
    pub(crate) initial: u32,
    pub(crate) max: u32,
}

/// The resource requests of a pod, under a name.
#[derive(Debug, Clone, Copy)]
pub(crate) struct PodSize {
    pub(crate) name: &'static str,
    /// The CPU request, in millicores.
    pub(crate) cpu: i64,
    /// The memory request, in MiB.
    pub(crate) memory: i64,
}

/// How a lesson changes its cluster at each step.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Script {
    /// Only the user and the timeline in the lesson's settings change the cluster.
    Manual,
    /// The slider sets the requests per second, and a HorizontalPodAutoscaler scales an app to serve them.
    Load,
    /// An app alternates between few and many replicas. The slider sets the number of placeholder pods, whose low
    /// priority lets them reserve room for the app.
    Bursts,
    /// The slider sets how many machines the provider has available for the `spot` pool.
    SpotCapacity,
}

const SMALL: PodSize = PodSize { name: "small", cpu: 500, memory: 512 };
const LARGE: PodSize = PodSize { name: "large", cpu: 1500, memory: 1536 };
const HUGE: PodSize = PodSize { name: "huge", cpu: 4000, memory: 4096 };
/// Fits none of the instance types of the first lesson.
const GIANT: PodSize = PodSize { name: "huge", cpu: 16_000, memory: 16_384 };
/// Requests just over half a node, so each pod needs its own node.
const MEDIUM: PodSize = PodSize { name: "medium", cpu: 1100, memory: 1100 };

/// All lessons. The demo begins with the first.
pub(crate) const LESSONS: &[Lesson] = &[
    Lesson {
        name: "cluster",
        settings: include_str!("../lessons/cluster.yaml"),
        step: Millis::secs(60),
        initial_pods: &[],
        pod_sizes: &[SMALL, LARGE, GIANT],
        script: Script::Manual,
        slider: None,
    },
    Lesson {
        name: "tutorial",
        settings: include_str!("../lessons/tutorial.yaml"),
        step: TICK,
        initial_pods: &[],
        pod_sizes: &[SMALL, LARGE, HUGE],
        script: Script::Manual,
        slider: None,
    },
    Lesson {
        name: "layers",
        settings: include_str!("../lessons/layers.yaml"),
        step: TICK,
        initial_pods: &[],
        pod_sizes: &[],
        script: Script::Load,
        slider: Some(Slider { name: "load", initial: 200, max: 2000 }),
    },
    Lesson {
        name: "placeholders",
        settings: include_str!("../lessons/placeholders.yaml"),
        step: TICK,
        initial_pods: &[],
        pod_sizes: &[],
        script: Script::Bursts,
        slider: Some(Slider { name: "placeholders", initial: 0, max: 8 }),
    },
    Lesson {
        name: "fragmentation",
        settings: include_str!("../lessons/fragmentation.yaml"),
        step: TICK,
        initial_pods: &[MEDIUM, MEDIUM, MEDIUM],
        pod_sizes: &[SMALL, MEDIUM],
        script: Script::Manual,
        slider: None,
    },
    Lesson {
        name: "sold-out",
        settings: include_str!("../lessons/sold-out.yaml"),
        step: TICK,
        initial_pods: &[SMALL],
        pod_sizes: &[SMALL, LARGE],
        script: Script::SpotCapacity,
        slider: Some(Slider { name: "stock", initial: 1, max: 4 }),
    },
];
