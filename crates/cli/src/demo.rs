//! `ostler demo`: serves the web console for an interactive, simulated cluster, and opens it in a browser.

use crate::exit::{CliError, Exit};
use crate::output::Output;
use crate::runtime::{build_runtime, shutdown_signal};
use clap::Args;
use ostler_console::Tokens;
use ostler_demo::Demo;
use std::net::{Ipv4Addr, SocketAddr};
use std::process::{Command, Stdio};
use std::sync::Arc;
use tokio::net::TcpListener;

/// Arguments of `ostler demo`.
#[derive(Debug, Args)]
pub(crate) struct DemoArgs {
    /// Port on this host [default: any free port]
    #[arg(long, value_name = "PORT", default_value = "0", hide_default_value = true)]
    port: u16,
    /// Do not open a browser
    #[arg(long)]
    no_browser: bool,
}

/// Serves the demo on the loopback address until SIGINT or SIGTERM.
pub(crate) fn demo(args: &DemoArgs, out: &mut Output) -> Result<Exit, CliError> {
    let listen_address = SocketAddr::from((Ipv4Addr::LOCALHOST, args.port));
    build_runtime()?.block_on(async {
        let shutdown = shutdown_signal()?;
        let listener = TcpListener::bind(listen_address).await.map_err(|error| {
            CliError::daemon(ostler_daemon::DaemonError::Listen {
                address: listen_address,
                reason: error.to_string(),
            })
        })?;
        let url = format!("http://{}/", listener.local_addr().unwrap_or(listen_address));
        out.line(&format!("The demo runs at {url} until you press Ctrl-C."))?;
        out.line("Its clock is paused. Press Run to start it.")?;
        out.flush()?;
        if !args.no_browser {
            open_browser(&url);
        }
        ostler_console::serve(listener, Arc::new(Demo::default()), Tokens::default(), shutdown).await;
        Ok(Exit::Success)
    })
}

/// Opens `url` if there is a graphical session. Without one, `xdg-open` would start a browser in the terminal.
fn open_browser(url: &str) {
    let has_desktop = ["DISPLAY", "WAYLAND_DISPLAY"].iter().any(|name| std::env::var_os(name).is_some());
    if has_desktop {
        let mut browser = Command::new("xdg-open");
        let _ = browser.arg(url).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null()).spawn();
    }
}
