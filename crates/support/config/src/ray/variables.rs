//! The environment variables of Ray's autoscaler that Ostler honours. They are declared as settings, so that they are
//! validated and documented like those in a file.
//!
//! `reader/settings.rs` explains the syntax of `settings!`: ranges, defaults, `required` and `flat`.
#![allow(non_snake_case, reason = "a setting has the name of its variable")]

use crate::reader::cursor::Cursor;
use crate::reader::diagnostic::{Code, Location};
use crate::reader::file::SourceFile;
use crate::reader::settings::{Range, Section, Settings, settings};
use crate::reader::value::Value;
use crate::reader::yaml::{self, Entry, Node};
use ostler_model::Millis;
use serde_json::{Value as Json, json};
use std::rc::Rc;

settings! {
    /// These variables of Ray's autoscaler apply together with a Ray cluster file. Numbers can also be `inf`. Ostler
    /// also follows `RAY_ADDRESS`, `RAY_AUTH_MODE`, `RAY_AUTH_TOKEN`, `RAY_AUTH_TOKEN_PATH`, `RAY_USE_TLS` and the
    /// `RAY_TLS_…` variables, with `ostler.yaml` as well.
    struct RayVariables("Environment variables") {
        /// Seconds between two polls of the cluster when nothing changes. Ray's own default is 5.
        AUTOSCALER_UPDATE_INTERVAL_S: EnvInteger [1..=EnvInteger::MAX] = 1;
        /// Maximum number of launches in progress, over all node types.
        AUTOSCALER_MAX_CONCURRENT_LAUNCHES: EnvInteger [0..=EnvInteger::MAX] = 10;
        /// Use machines with GPUs only as a last resort for work that needs none. `0` turns this off.
        AUTOSCALER_CONSERVE_GPU_NODES: EnvInteger = 1;
        /// Seconds for which other node types are preferred after the machines of a type failed to start.
        RAY_AUTOSCALER_AVAILABILITY_RECOVERY_S: EnvInteger [0..=EnvInteger::MAX] = 600;
        /// Cancel launches that have not been needed for this many seconds. Negative means never. If it is not set, the
        /// default of `pending_idle_timeout` applies.
        RAY_AUTOSCALER_PENDING_NODE_IDLE_TIMEOUT_S: EnvInteger = "-1";
        /// Seconds to wait for a launched machine to appear before launching again.
        RAY_AUTOSCALER_RECONCILE_REQUEST_STATUS_TIMEOUT_S: EnvInteger [0..=EnvInteger::MAX] = 600;
        /// How many times to repeat a launch whose machine does not appear.
        RAY_AUTOSCALER_RECONCILE_MAX_NUM_RETRY_REQUEST_TO_ALLOCATE: EnvInteger [0..=EnvInteger::MAX] = 3;
        /// Seconds that a machine may take to join the cluster.
        RAY_AUTOSCALER_RECONCILE_ALLOCATE_STATUS_TIMEOUT_S: EnvInteger [0..=EnvInteger::MAX] = 3600;
        /// Seconds that installing Ray on a machine may take.
        RAY_AUTOSCALER_RECONCILE_RAY_INSTALL_STATUS_TIMEOUT_S: EnvInteger [0..=EnvInteger::MAX] = 1800;
        /// Seconds to wait for Ray to accept a drain.
        RAY_AUTOSCALER_RECONCILE_RAY_STOP_REQUESTED_STATUS_TIMEOUT_S: EnvInteger [0..=EnvInteger::MAX] = 300;
        /// Seconds that a terminated machine may still be listed before it is terminated again.
        RAY_AUTOSCALER_RECONCILE_TERMINATING_STATUS_TIMEOUT_S: EnvInteger [0..=EnvInteger::MAX] = 300;
        /// Seconds that a machine may stay in another transitional state, such as draining, before Ostler warns that it
        /// is stuck.
        RAY_AUTOSCALER_RECONCILE_TRANSIENT_STATUS_WARN_INTERVAL_S: EnvInteger [0..=EnvInteger::MAX] = 90;
    }
}

/// An integer from an environment variable of Ray's autoscaler. `inf` is read as `i64::MAX`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct EnvInteger(pub(crate) i64);

impl EnvInteger {
    const MAX: u64 = i64::MAX as u64;

    /// The value as a count, saturating at `u32::MAX`.
    pub(crate) fn count(self) -> u32 {
        u32::try_from(self.0).unwrap_or(u32::MAX)
    }

    /// The value as a number of seconds. It is capped at about 100 years, so that adding it to a timestamp cannot
    /// overflow.
    pub(crate) fn seconds(self) -> Millis {
        Millis::secs(self.0.unsigned_abs().min(3_200_000_000))
    }
}

impl Value for EnvInteger {
    fn description() -> String {
        "a whole number".to_owned()
    }
    fn schema(_: Range) -> Json {
        json!({ "type": "integer" })
    }
    fn read(cursor: &Cursor<'_>) -> Option<Self> {
        let text = cursor.scalar()?;
        let number = if text == "inf" { Some(i64::MAX) } else { text.trim().parse().ok() };
        let min = cursor.range.map_or(i64::MIN, |(min, _)| min as i64);
        if let Some(number) = number
            && number >= min
        {
            return Some(Self(number));
        }

        let hint = match cursor.range {
            Some((min, _)) => format!("use a whole number of at least {min}, or `inf`"),
            None => "use a whole number".to_owned(),
        };
        cursor.error(Code::BadVariable, format!("{cursor}: `{text}` is not a valid value"), hint);
        None
    }
    fn fallback(_: &Cursor<'_>) -> Self {
        Self(0)
    }
}

impl RayVariables {
    /// Reads the variables by putting those that are set into a YAML mapping, and reading it as a section.
    pub(crate) fn from_env(file: &SourceFile<'_>) -> Self {
        let mut entries = Vec::new();
        for setting in Section::new::<Self>().settings {
            let name = setting.spec.name;
            let Some(text) = file.env_var(name) else { continue };
            let value = Rc::new(Node::new(Location::default(), yaml::Value::Text(text)));
            entries.push(Entry { key: name.to_owned(), key_location: Location::default(), value });
        }

        let node = Node::new(Location::default(), yaml::Value::Map(entries.into_iter().collect()));
        Settings::read(&Cursor::root(file, Some(&node)))
    }
}
