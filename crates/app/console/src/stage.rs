//! The parts of the page that only a demo has: buttons, a slider, and a clock that stands still between two steps.

use ostler_model::Millis;
use serde::{Deserialize, Serialize};

/// A simulated cluster that people play with.
pub trait Stage {
    /// How it stands.
    fn scene(&self) -> Scene;

    /// Somebody pressed a button.
    ///
    /// # Errors
    /// Why nothing came of it.
    fn act(&self, act: Act) -> Result<(), String>;
}

/// What the page needs for its buttons.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Scene {
    /// The world on stage.
    pub world: String,
    /// All worlds.
    pub worlds: Vec<String>,
    /// Changes whenever somebody presses a button.
    pub version: u64,
    /// Steps so far.
    pub step: u64,
    /// The length of one.
    pub step_ms: Millis,
    /// How long a node takes to boot.
    pub boot_ms: Millis,
    /// Below this utilization, in percent, a node may be removed.
    pub threshold: u8,
    /// Pods that can be added.
    pub pods: Vec<PodKind>,
    /// Something that can be set.
    pub dial: Option<Dial>,
    /// What this world measures, by name.
    pub figures: Vec<(String, String)>,
    /// What the same world came to with other settings of the dial.
    pub trials: Vec<Trial>,
}

/// A kind of pod with a button of its own.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct PodKind {
    /// `small`, `large` …
    pub name: String,
    /// What it requests.
    pub requests: String,
}

/// A number that can be set.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Dial {
    /// What it is.
    pub name: String,
    pub value: u32,
    /// The largest that it takes.
    pub max: u32,
}

/// What one setting of the dial came to.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Trial {
    /// The setting.
    pub value: u32,
    /// How long pods waited in the mean.
    pub wait: Millis,
    /// What an hour costs, in millionths.
    pub price: u64,
}

/// A button.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case", tag = "do", deny_unknown_fields)]
pub enum Act {
    /// Time passes.
    Step,
    /// A pod is added.
    Add {
        /// Its kind.
        pod: String,
    },
    /// A pod is removed.
    Remove {
        /// Its name; the oldest if there is none.
        pod: Option<String>,
    },
    /// The dial is set.
    Set {
        /// To this.
        value: u32,
    },
    /// A world begins anew.
    World { name: String },
}
