//! `polity key signer`: lets the key of a program sign transactions.

use crate::{context::Context, local_node::connect, terminal::out};
use api::{
    SIGNER_PREFIX,
    request::{
        call,
        list::{AddSigner, RemoveSigner, SearchNames},
    },
};
use client::{exit::Exit, failure::Failure, names, text, text_file, whole_file};
use serde_json::json;
use std::path::{Path, PathBuf};

const FILE_BYTES: u64 = 64 << 10;

const AFTER: &str = "\
Your nodes accept requests to /consensus/transactions that this key has signed,
and put them on the ledger. The program also needs a token. Without arguments
the command lists the keys.

Examples:
  polity key signer ci public.pem
  polity key signer ci --remove";

/// `polity key signer`
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER)]
pub(in crate::commands) struct Args {
    /// A name for the key
    #[arg(value_name = "NAME", requires = "action")]
    name: Option<String>,
    /// An ECDSA P-256 or Ed25519 public key, as 'openssl pkey -pubout' prints it
    #[arg(value_name = "PUBLIC.pem", group = "action")]
    file: Option<PathBuf>,
    /// Stop accepting the key's signatures
    #[arg(long, group = "action", requires = "name")]
    remove: bool,
}

pub(super) async fn run(args: Args, context: &Context<'_>) -> Result<Exit, Failure> {
    let public_key = args.file.as_deref().map(read_public_key).transpose()?;
    let node = connect::node(&context.data()?)?;
    let Some(name) = args.name else {
        let search = SearchNames {
            under: Some(SIGNER_PREFIX.into()),
            query: "key>=\"\"".into(),
            ..SearchNames::default()
        };
        let (mut whole, mut rows) = (Vec::new(), Vec::new());
        for entry in names::search_all(&node, search, usize::MAX).await? {
            let name = entry.name.trim_start_matches(SIGNER_PREFIX);
            let field =
                |field| entry.metadata.get(field).and_then(|it| it.as_str()).unwrap_or_default();
            whole.push(json!({ "name": name, "algorithm": field("algorithm"), "key": field("key"), "since": entry.time }));
            rows.push(vec![name.into(), field("algorithm").into(), text::format_time(entry.time)]);
        }
        context.out.data(&whole, || out::list(&["NAME", "ALGORITHM", "SINCE"], &rows))?;
        return Ok(Exit::Success);
    };
    let (request, verb) = match public_key {
        Some(public_key) => (call(&node, AddSigner { name: name.clone(), public_key }), "accept"),
        None => (call(&node, RemoveSigner { name: name.clone() }), "refuse"),
    };
    request.await?;
    context.out.data(&json!({ "name": name }), String::new)?;
    context.out.print_message(format!("Your nodes {verb} transactions that the key {name} signs."));
    Ok(Exit::Success)
}

fn read_public_key(path: &Path) -> Result<String, Failure> {
    let bytes =
        whole_file::read_bounded(path, FILE_BYTES).map_err(|error| Failure::file(path, &error))?;
    let pem = text_file::decode(bytes)
        .map_err(|why| Failure::usage(format!("{}: {why}", text::path(path))))?;
    if pem.contains("PRIVATE KEY") {
        return Err(Failure::usage(format!(
            "{} has a private key, which stays with its program",
            text::path(path)
        ))
        .next("get the public one with: openssl pkey -in KEY.pem -pubout"));
    }
    Ok(pem)
}
