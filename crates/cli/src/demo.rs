//! `ostler demo`: simulated clusters to play with, in the browser.

use crate::exit::{Exit, Trouble};
use crate::out::Out;
use crate::run::{runtime, signalled, trouble};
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

/// Serves the demo to this host only, until it is stopped.
pub(crate) fn demo(args: &DemoArgs, out: &mut Out) -> Result<Exit, Trouble> {
    let wanted = SocketAddr::from((Ipv4Addr::LOCALHOST, args.port));
    runtime()?.block_on(async {
        let stopped = signalled()?;
        let listener = TcpListener::bind(wanted).await.map_err(|error| {
            trouble(ostler_daemon::DaemonError::Listen { address: wanted, reason: error.to_string() })
        })?;
        let page = format!("http://{}/", listener.local_addr().unwrap_or(wanted));
        out.line(&format!("The demo runs at {page} until you press Ctrl-C."))?;
        out.line("Its clock is paused. Add a few pods, and then press Run.")?;
        out.flush()?;
        if !args.no_browser {
            open(&page);
        }
        ostler_console::serve(listener, Arc::new(Demo::default()), Tokens::default(), stopped).await;
        Ok(Exit::Done)
    })
}

/// Without a desktop there is nothing to open, and `xdg-open` would start a browser in the terminal.
fn open(page: &str) {
    let has_desktop = ["DISPLAY", "WAYLAND_DISPLAY"].iter().any(|name| std::env::var_os(name).is_some());
    if has_desktop {
        let mut browser = Command::new("xdg-open");
        let _ = browser.arg(page).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null()).spawn();
    }
}
