//! Environment variables of Ray's autoscaler.
#![allow(non_snake_case, reason = "a setting has the name of its variable")]

use crate::reader::cursor::Cursor;
use crate::reader::diagnostic::{Code, Place};
use crate::reader::file::File;
use crate::reader::settings::{Range, Section, Settings, settings};
use crate::reader::value::Value;
use crate::reader::yaml::{self, Entry, Node};
use ostler_model::Millis;
use serde_json::{Value as Json, json};
use std::rc::Rc;

settings! {
    /// These variables of Ray's autoscaler apply together with a Ray cluster file. Numbers can also be `inf`. Ostler also
    /// follows `RAY_ADDRESS`, `RAY_AUTH_MODE`, `RAY_AUTH_TOKEN`, `RAY_AUTH_TOKEN_PATH`, `RAY_USE_TLS` and the `RAY_TLS_…`
    /// variables, with `ostler.yaml` as well.
    struct RayVariables("Environment variables") {
        /// Seconds between two observations when nothing changes. Ray's own default is 5.
        AUTOSCALER_UPDATE_INTERVAL_S: Whole [1..=Whole::MAX] = 1;
        /// Maximum number of launches in progress, over all node types.
        AUTOSCALER_MAX_CONCURRENT_LAUNCHES: Whole [0..=Whole::MAX] = 10;
        /// `0` uses machines with GPUs like any other for work that needs none.
        AUTOSCALER_CONSERVE_GPU_NODES: Whole = 1;
        /// Seconds until a node type whose machines failed to start is fully trusted again.
        RAY_AUTOSCALER_AVAILABILITY_RECOVERY_S: Whole [0..=Whole::MAX] = 600;
        /// Cancel launches that have not been needed for this many seconds. Negative means never. If it is not set, the
        /// default of `pending_idle_timeout` applies.
        RAY_AUTOSCALER_PENDING_NODE_IDLE_TIMEOUT_S: Whole = "-1";
        /// Seconds to wait for a launched machine to appear before launching again.
        RAY_AUTOSCALER_RECONCILE_REQUEST_STATUS_TIMEOUT_S: Whole [0..=Whole::MAX] = 600;
        /// How many times to launch again before giving up.
        RAY_AUTOSCALER_RECONCILE_MAX_NUM_RETRY_REQUEST_TO_ALLOCATE: Whole [0..=Whole::MAX] = 3;
        /// Seconds that a machine may take to join the cluster.
        RAY_AUTOSCALER_RECONCILE_ALLOCATE_STATUS_TIMEOUT_S: Whole [0..=Whole::MAX] = 3600;
        /// Seconds that installing Ray on a machine may take.
        RAY_AUTOSCALER_RECONCILE_RAY_INSTALL_STATUS_TIMEOUT_S: Whole [0..=Whole::MAX] = 1800;
        /// Seconds to wait for Ray to accept a drain.
        RAY_AUTOSCALER_RECONCILE_RAY_STOP_REQUESTED_STATUS_TIMEOUT_S: Whole [0..=Whole::MAX] = 300;
        /// Seconds that a terminated machine may still be listed before it is terminated again.
        RAY_AUTOSCALER_RECONCILE_TERMINATING_STATUS_TIMEOUT_S: Whole [0..=Whole::MAX] = 300;
        /// Seconds that any other step may take before there is a warning.
        RAY_AUTOSCALER_RECONCILE_TRANSIENT_STATUS_WARN_INTERVAL_S: Whole [0..=Whole::MAX] = 90;
    }
}

/// The number in an environment variable of Ray's autoscaler.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Whole(pub(crate) i64);

impl Whole {
    const MAX: u64 = i64::MAX as u64;

    pub(crate) fn count(self) -> u32 {
        u32::try_from(self.0).unwrap_or(u32::MAX)
    }

    /// At most a hundred years, so that sums never overflow.
    pub(crate) fn seconds(self) -> Millis {
        Millis::secs(self.0.unsigned_abs().min(3_200_000_000))
    }
}

impl Value for Whole {
    fn what() -> String {
        "a whole number".to_owned()
    }
    fn schema(_: Range) -> Json {
        json!({ "type": "integer" })
    }
    fn read(at: &Cursor<'_>) -> Option<Self> {
        let text = at.scalar()?;
        let number = if text == "inf" { Some(i64::MAX) } else { text.trim().parse().ok() };
        let least = at.range.map_or(i64::MIN, |(least, _)| least as i64);
        number.filter(|n| *n >= least).map(Self).or_else(|| {
            let hint = match at.range {
                Some((least, _)) => format!("use a whole number of at least {least}, or `inf`"),
                None => "use a whole number".to_owned(),
            };
            at.error(Code::BadVariable, format!("{at}: `{text}` is not a valid value"), hint);
            None
        })
    }
    fn unset(_: &Cursor<'_>) -> Self {
        Self(0)
    }
}

impl RayVariables {
    /// Each variable is read like a setting.
    pub(crate) fn of(file: &File<'_>) -> Self {
        let entry = |key: &str| {
            let value = Rc::new(Node::new(Place::default(), yaml::Value::Text(file.variable(key)?)));
            Some(Entry { key: key.to_owned(), key_at: Place::default(), value })
        };
        let known = Section::of::<Self>().settings;
        let map = known.iter().filter_map(|setting| entry(setting.spec.name)).collect();
        let node = Node::new(Place::default(), yaml::Value::Map(map));
        Settings::read(&Cursor::root(file, Some(&node)))
    }
}
