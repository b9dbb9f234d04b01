//! `polity model serve`: answers clients of OpenAI's API with verified jobs.

use crate::{context::Context, local_node::connect, terminal::interruption::Interruption};
use client::{
    DataDir, Session, exit::Exit, failure::Failure, machine, text, text_file, whole_file,
};
use inference::Server;
use protocol::Verification;
use serde_json::json;
use std::{net::SocketAddr, path::PathBuf};
use tokio::net::TcpListener;
use zeroize::Zeroizing;

const KEY_FILE: &str = "model-api.key";
const MIN_KEY_BYTES: usize = 16;
const MAX_KEY_BYTES: u64 = 4096;

const AFTER: &str = "\
The routes are /v1/chat/completions, /v1/responses, /v1/embeddings and
/v1/models. Each request is a job of yours. The request header
'Polity-Verify: 2of3' chooses how it is verified. To save and check an answer,
give its id to 'polity job get'.

Clients need the API key, which is in a file that the command names. For a new
key, delete that file and start again.

Examples:
  polity model serve
  polity model serve --listen 127.0.0.1:8000 --verify single";

/// `polity model serve`
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER)]
pub(in crate::commands) struct Args {
    /// A loopback address and a port
    #[arg(long, value_name = "ADDRESS", default_value = "127.0.0.1:4880")]
    listen: SocketAddr,
    /// The verification of requests without the header. Default: as for 'polity run'
    #[arg(long, value_name = "single|KofN")]
    verify: Option<Verification>,
    /// Let web pages of this origin call the server, such as http://localhost:3000, or * for all.
    /// They still need the API key. Can be given several times
    #[arg(long, value_name = "ORIGIN", value_parser = origin)]
    allow_origin: Vec<String>,
}

/// An origin as browsers send it.
fn origin(text: &str) -> Result<String, &'static str> {
    let origin = text.trim_end_matches('/').to_ascii_lowercase();
    let has_host =
        origin.split_once("://").is_some_and(|(_, host)| !host.contains(['/', '*', ',']));
    match has_host || origin == "*" {
        true => Ok(origin),
        false => Err("write one scheme and host without a path, such as http://localhost:3000"),
    }
}

pub(super) async fn run(
    Args { listen, verify, allow_origin }: Args,
    context: &Context<'_>,
) -> Result<Exit, Failure> {
    if !listen.ip().is_loopback() {
        return Err(Failure::usage("this server has no TLS, so it listens only on loopback")
            .next("for other machines, put a reverse proxy or an SSH tunnel in front of it"));
    }
    let (data, out) = (context.data()?, context.out);
    Session::open(connect::node(&data)?, &data).await?;
    let (key_file, key) = api_key(&data)?;
    let listener = TcpListener::bind(listen).await.map_err(|error| {
        Failure::usage(format!("cannot listen on {listen}: {}", whole_file::plain(&error)))
            .next("choose another port with --listen")
    })?;
    let url = format!("http://{}/v1", listener.local_addr().map_err(Failure::internal)?);
    let mut interruption = Interruption::listen()?;
    out.data(&json!({ "url": url, "key_file": key_file }), || {
        let file = text::shell_quote(&key_file.to_string_lossy());
        format!("export OPENAI_BASE_URL='{url}'\nexport OPENAI_API_KEY=$(cat {file})")
    })?;
    out.print_message("The executors see every prompt. Ctrl-C stops the server.");
    let server = Server::new(data.clone(), key.trim(), verify, allow_origin);
    tokio::select! {
        error = server.serve(listener, |failure| out.fail(failure)) => {
            if let Err(failure) = server.cancel_jobs().await {
                out.fail(&failure);
            }
            Err(Failure::internal(format!("the server stopped: {error}")))
        }
        never = connect::hold(Some(data)) => match never {},
        () = interruption.wait() => server.cancel_jobs().await.map(|()| Exit::Success),
    }
}

/// Reads the key, and creates it the first time.
fn api_key(data: &DataDir) -> Result<(PathBuf, Zeroizing<String>), Failure> {
    let path = data.root().join(KEY_FILE);
    if !path.exists() {
        let key = Zeroizing::new(machine::nonce()?.to_string());
        whole_file::replace(&path, key.as_bytes(), 0o600)
            .map_err(|error| Failure::file(&path, &error))?;
    }
    let key = Zeroizing::new(text_file::read(&path, MAX_KEY_BYTES)?);
    if key.trim().len() < MIN_KEY_BYTES {
        return Err(Failure::usage(format!("the key in {} is too short", text::path(&path)))
            .next("delete the file to get a new key"));
    }
    Ok((path, key))
}
