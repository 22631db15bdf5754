//! What an operator does with the chart and only a kubeconfig. It needs `tools/suite/sandbox.sh --as namespace-root`.

mod guide;
mod permissions;
mod release;

pub(crate) use release::new_address;
