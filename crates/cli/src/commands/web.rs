//! `polity web`: serves the view of a node or of a simulated network, and opens it in a browser.

use super::{Context, service::listen_address, simulate::SimulateOptions};
use crate::connect;
use client::{
    exit::Exit,
    failure::Failure,
    node::{RunningView, ViewedNode},
    whole_file,
};
use serde_json::json;
use std::{
    env, fs,
    io::{self, IsTerminal, Write},
    net::SocketAddr,
    process::{Command, Stdio},
};
use tempfile::NamedTempFile;
use tokio::{
    io::{AsyncBufReadExt, BufReader},
    signal::unix::{SignalKind, signal},
};

const AFTER: &str = "\
The command prints a link that lets one browser in with all your rights, and
opens it. Enter prints another link. Ctrl-C ends the view, but not your node.

Others come in with a token of 'polity grant token', or with a link for reading
that the view makes for you. Beyond loopback the view uses TLS; a browser trusts
it after it has imported the output of: polity key authority

Examples:
  polity web
  polity web --simulate --nodes 50 --liars 3
  polity web --listen :8443              for other machines, too";

/// `polity web`
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER)]
pub(super) struct Args {
    /// Where the view answers. Default: a free port of loopback
    #[arg(long, value_name = "[IP]:PORT", value_parser = listen_address)]
    listen: Option<SocketAddr>,
    /// Only print the link
    #[arg(long)]
    no_open: bool,
    #[command(flatten)]
    simulation: SimulateOptions,
}

pub(super) async fn run(args: Args, context: &Context<'_>) -> Result<Exit, Failure> {
    let out = context.out;
    let addr = args.listen.unwrap_or(SocketAddr::from(([127, 0, 0, 1], 0)));
    let node = match args.simulation.chosen() {
        Some(_) if !addr.ip().is_loopback() => {
            return Err(Failure::usage("a simulated network has no owner who could vouch for TLS")
                .next("listen on loopback: --listen 127.0.0.1:8080"));
        }
        Some(options) => ViewedNode::Simulated(options),
        None => {
            let data = context.data()?;
            ViewedNode::Real { connect: Box::new(connect::connector(&data)?), data }
        }
    };
    let mut interrupt = signal(SignalKind::interrupt()).map_err(Failure::internal)?;
    let mut terminate = signal(SignalKind::terminate()).map_err(Failure::internal)?;
    let serving = context.launch.serve_view(node, addr);
    let view = serving.await.map_err(|error| Failure::usage(format!("{error:#}")))?;
    let print_link = || {
        let link = new_link(&*view)?;
        out.secret_data(&json!({ "link": link }), &link)
    };
    print_link()?;
    out.print_message("This link holds once. Enter prints another one, and Ctrl-C ends the view.");
    let is_watched = !args.no_open && !out.json && io::stdout().is_terminal() && has_desktop();
    let _opened = match is_watched.then(|| new_link(&*view)).transpose()?.map(|it| open(&it)) {
        Some(Err(error)) => {
            out.print_message(format!("No browser opened: {}", whole_file::plain(&error)));
            None
        }
        opened => opened,
    };
    let mut lines = BufReader::new(tokio::io::stdin()).lines();
    let mut reads = reads_freely();
    loop {
        tokio::select! {
            line = lines.next_line(), if reads => match line {
                Ok(Some(_)) => print_link()?,
                // A service has no input, and goes on without it.
                Ok(None) | Err(_) => reads = false,
            },
            _ = interrupt.recv() => return Ok(Exit::Success),
            _ = terminate.recv() => return Ok(Exit::Success),
        }
    }
}

/// The code is in the fragment, which a browser sends to no server.
fn new_link(view: &dyn RunningView) -> Result<String, Failure> {
    let addr = view.addr();
    let origin = match addr.ip() {
        ip if ip.is_loopback() => format!("http://{addr}"),
        ip if ip.is_unspecified() => {
            let host = fs::read_to_string("/proc/sys/kernel/hostname");
            format!("https://{}:{}", host.as_deref().map_or("localhost", str::trim), addr.port())
        }
        _ => format!("https://{addr}"),
    };
    Ok(format!("{origin}/#enter={}", view.new_entry_code().map_err(Failure::internal)?))
}

/// Whether reading stdin cannot stop the process, as it does with a job in the background of a shell.
fn reads_freely() -> bool {
    let foreground = rustix::termios::tcgetpgrp(io::stdin());
    foreground.is_err() || foreground == Ok(rustix::process::getpgrp())
}

fn has_desktop() -> bool {
    ["DISPLAY", "WAYLAND_DISPLAY"].iter().any(|name| env::var_os(name).is_some())
}

/// Opens a link in the user's browser. Every user can read the arguments of a process, so the link goes
/// through a file that only this user can read, and that exists as long as the result.
fn open(link: &str) -> io::Result<NamedTempFile> {
    let mut file = tempfile::Builder::new().prefix("polity-").suffix(".html").tempfile()?;
    write!(file, "<!doctype html><meta http-equiv=\"refresh\" content=\"0;url={link}\">")?;
    let mut browser = Command::new("xdg-open");
    browser.arg(file.path()).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
    // A browser that this starts must outlive Ctrl-C.
    std::os::unix::process::CommandExt::process_group(&mut browser, 0);
    let mut started = browser.spawn()?;
    std::thread::spawn(move || started.wait());
    Ok(file)
}
