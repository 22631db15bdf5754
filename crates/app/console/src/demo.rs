//! The interface between the web console and `ostler demo`.
//!
//! A demo is a simulated cluster whose clock advances only on request. The web console shows extra controls for it, to
//! step through time, add and remove pods, and change one setting with a slider.

use ostler_model::Millis;
use serde::{Deserialize, Serialize};

/// A simulated cluster that can be controlled from the web console.
pub trait DemoControl {
    /// The current state of the demo's controls.
    fn state(&self) -> DemoState;

    /// Applies a user's action to the simulation.
    ///
    /// # Errors
    /// A message for the user, if the action is not possible.
    fn apply(&self, action: DemoAction) -> Result<(), String>;
}

/// The data from which the web console renders the demo's controls.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct DemoState {
    /// The name of the running scenario.
    #[serde(rename = "world")]
    pub scenario: String,
    /// The names of all scenarios.
    #[serde(rename = "worlds")]
    pub scenarios: Vec<String>,
    /// A number that changes with every action.
    pub version: u64,
    /// The number of steps simulated so far.
    pub step: u64,
    /// The simulated time that passes in one step.
    pub step_ms: Millis,
    /// How long a node takes to boot.
    pub boot_ms: Millis,
    /// The utilization, in percent, below which a node may be removed.
    pub threshold: u32,
    /// The kinds of pod that the user can add.
    pub pods: Vec<PodKind>,
    /// The scenario's adjustable setting, if it has one.
    #[serde(rename = "dial")]
    pub slider: Option<Slider>,
    /// The measurements that the scenario displays, as pairs of name and formatted value.
    pub figures: Vec<(String, String)>,
    /// The results of the same scenario at other positions of the slider.
    pub trials: Vec<SliderResult>,
}

/// A kind of pod that the user can add with a button.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct PodKind {
    /// The button's label, such as `small` or `large`.
    pub name: String,
    /// The pod's resource requests, formatted like `500m / 512 MiB`.
    pub requests: String,
}

/// A numeric setting that the user can change with a slider.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Slider {
    /// The name of the setting.
    pub name: String,
    pub value: u32,
    /// The largest allowed value.
    pub max: u32,
}

/// The result of running a scenario with one value of its slider.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct SliderResult {
    /// The slider's value.
    pub value: u32,
    /// The mean time for which pods were pending.
    pub wait: Millis,
    /// The hourly cost, in millionths of the currency unit.
    pub price: u64,
}

/// A user's action in a demo. It is the body of `POST /api/v1/demo`.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case", tag = "do", deny_unknown_fields)]
pub enum DemoAction {
    /// Advances the simulation by one step.
    Step,
    /// Adds a pod.
    Add {
        /// The name of a [`PodKind`].
        pod: String,
    },
    /// Deletes a pod.
    Remove {
        /// The pod's name. `None` selects the oldest pod.
        pod: Option<String>,
    },
    /// Moves the slider.
    Set { value: u32 },
    /// Starts the named scenario from the beginning.
    #[serde(rename = "world")]
    StartScenario { name: String },
}
