//! A real Kubernetes control plane for tests: etcd, kube-apiserver, kube-scheduler and kube-controller-manager as
//! processes of this host, on loopback, and their certain end. There is no kubelet: nodes are either simulated by
//! `ostler-provider-kwok`, or [`Podlet`] runs their pods as processes.
//!
//! A control plane is ready about five seconds after its start and takes 700 MB, so the tests of one process share
//! one ([`Lab::shared`]).

mod audit;
mod controller;
mod flags;
mod lab;
mod large;
mod pki;
mod podlet;
mod server;

pub use audit::Request;
pub use controller::{Controller, karpenter_crds};
pub use lab::{Lab, Options, client_of, wait_until};
pub use large::{Large, POOL as LARGE_POOL};
pub use podlet::{Machine, Podlet};

use std::fmt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::LazyLock;

/// The servers, in the order of their start.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Component {
    /// The store behind the API server.
    Etcd,
    /// What everybody talks to.
    ApiServer,
    /// Binds pods to nodes.
    Scheduler,
    /// Deployments, node lifecycle, disruption budgets, garbage …
    ControllerManager,
}

impl Component {
    /// All of them, in the order of their start.
    pub const ALL: [Self; 4] = [Self::Etcd, Self::ApiServer, Self::Scheduler, Self::ControllerManager];

    /// Its name as a program.
    pub fn name(self) -> &'static str {
        match self {
            Self::Etcd => "etcd",
            Self::ApiServer => "kube-apiserver",
            Self::Scheduler => "kube-scheduler",
            Self::ControllerManager => "kube-controller-manager",
        }
    }
}

impl fmt::Display for Component {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// The program that runs a server or kubectl, as its first argument says. It is `KUBE_LAB` of the environment, or else
/// the newest Kubernetes that is installed: that of `make kube-lab`, or of `make kubernetes-env`.
pub fn program() -> &'static Path {
    static PROGRAM: LazyLock<PathBuf> = LazyLock::new(|| {
        if let Some(set) = std::env::var_os("KUBE_LAB").filter(|value| !value.is_empty()) {
            return set.into();
        }
        let places = [built_by("tools/kube-lab/build.sh"), crate::cache().join("kubernetes-env/run")];
        places.into_iter().find(|place| place.is_file()).expect("no Kubernetes: run `make kubernetes-env`")
    });
    &PROGRAM
}

/// For example, 34 if [`program`] is Kubernetes 1.34.3.
fn minor_version() -> u32 {
    let asked = Command::new(program()).args([Component::ApiServer.name(), "--version"]).output();
    let output = asked.unwrap_or_else(|error| panic!("{}: {error}", program().display()));
    let version = String::from_utf8_lossy(&output.stdout);
    let minor = version.split('.').nth(1).and_then(|minor| minor.parse().ok());
    minor.unwrap_or_else(|| panic!("no version of Kubernetes: {output:?}"))
}

/// Where a script puts what it builds.
fn built_by(script: &str) -> PathBuf {
    let asked = Command::new(crate::project(script)).arg("--where").output();
    let output = asked.unwrap_or_else(|error| panic!("{script}: {error}"));
    String::from_utf8_lossy(&output.stdout).trim().into()
}
