//! The worlds: what is there at the beginning, and what happens by itself.

/// A world to play with.
#[derive(Debug)]
pub(crate) struct World {
    pub(crate) name: &'static str,
    /// A scenario file: the pools, and how they are scaled.
    pub(crate) settings: &'static str,
    /// The `utilization_threshold` of the settings.
    pub(crate) threshold: u8,
    /// Pods that are there at the beginning.
    pub(crate) start: &'static [Kind],
    /// Pods that people can add.
    pub(crate) pods: &'static [Kind],
    pub(crate) script: Script,
    /// What people can set: its name, its value at the beginning, and the largest.
    pub(crate) dial: Option<(&'static str, u32, u32)>,
}

/// A kind of pod.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Kind {
    pub(crate) name: &'static str,
    /// In thousandths of a core.
    pub(crate) cpu: i64,
    /// In MiB.
    pub(crate) memory: i64,
}

/// What happens at each step.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Script {
    /// Only what people do.
    Nothing,
    /// The dial is the load, and an app has as many pods as that takes.
    Load,
    /// Work comes in bursts, and the dial is the number of placeholder pods.
    Bursts,
    /// The dial is the number of machines that the cheap pool can give.
    Stock,
}

const SMALL: Kind = Kind { name: "small", cpu: 500, memory: 512 };
const LARGE: Kind = Kind { name: "large", cpu: 1500, memory: 1536 };
const HUGE: Kind = Kind { name: "huge", cpu: 4000, memory: 4096 };
/// Two of them do not fit on one machine, and leave room on each that nobody else can use.
const AWKWARD: Kind = Kind { name: "medium", cpu: 1100, memory: 1100 };

pub(crate) const WORLDS: &[World] = &[
    World {
        name: "tutorial",
        settings: include_str!("../worlds/tutorial.yaml"),
        threshold: 40,
        start: &[],
        pods: &[SMALL, LARGE, HUGE],
        script: Script::Nothing,
        dial: None,
    },
    World {
        name: "layers",
        settings: include_str!("../worlds/layers.yaml"),
        threshold: 60,
        start: &[],
        pods: &[],
        script: Script::Load,
        dial: Some(("load", 200, 2000)),
    },
    World {
        name: "placeholders",
        settings: include_str!("../worlds/placeholders.yaml"),
        threshold: 60,
        start: &[],
        pods: &[],
        script: Script::Bursts,
        dial: Some(("placeholders", 0, 8)),
    },
    World {
        name: "fragmentation",
        settings: include_str!("../worlds/fragmentation.yaml"),
        threshold: 60,
        start: &[AWKWARD, AWKWARD, AWKWARD],
        pods: &[SMALL, AWKWARD],
        script: Script::Nothing,
        dial: None,
    },
    World {
        name: "sold-out",
        settings: include_str!("../worlds/sold-out.yaml"),
        threshold: 40,
        start: &[SMALL],
        pods: &[SMALL, LARGE],
        script: Script::Stock,
        dial: Some(("stock", 1, 4)),
    },
];

#[cfg(test)]
mod tests {
    #[test]
    fn the_threshold_that_is_shown_is_the_one_in_force() {
        for world in super::WORLDS {
            assert!(
                world.settings.contains(&format!("utilization_threshold: {}", world.threshold)),
                "{}",
                world.name
            );
        }
    }
}
