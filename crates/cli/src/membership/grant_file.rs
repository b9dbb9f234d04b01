//! Checks and stores a grant from a file, for `polity grant accept` and `polity network add`.

use super::{api_address, grants::parse};
use crate::{
    context::Context,
    terminal::{pasted, secret_line},
};
use api::{GrantLine, GrantToken};
use client::{
    data::DataDir, exit::Exit, failure::Failure, fleet::Signer, machine, text, text_file, tls,
    whole_file,
};
use identity::{NetworkId, SecretKey, Signed};
use protocol::fleet::{GrantChain, HolderProof, Permission};
use serde_json::json;
use std::{
    net::{SocketAddr, ToSocketAddrs},
    path::{Path, PathBuf},
};
use zeroize::Zeroizing;

/// Enough for a few certificates.
const AUTHORITY_BYTES: u64 = 16 << 10;

/// The file of a grant, and the API to use it with.
#[derive(Debug, clap::Args)]
pub(crate) struct GrantFileOptions {
    /// The file with the line that 'polity grant' printed; - reads it from stdin
    #[arg(value_name = "FILE|-")]
    source: String,
    /// Use the API of the owner's node at this address, because you have no node
    #[arg(long, value_name = "HOST:PORT")]
    api: Option<String>,
    /// Use TLS for --api, and trust the certificates in this file
    #[arg(long, value_name = "FILE.pem", requires = "api")]
    authority: Option<PathBuf>,
}

/// Keeps a grant to the user's key in `data`: the user's own directory, or that of another network.
pub(crate) async fn keep_in(
    data: &DataDir,
    args: GrantFileOptions,
    context: &Context<'_>,
) -> Result<Exit, Failure> {
    let file = secret_line::read(&args.source, pasted::GRANT)?;
    let (GrantLine { genesis, chain }, own) = (parse(&args.source, &file)?, context.own_data()?);
    let (api, authority) = if data.has_node() { (None, None) } else { api_address::read(&file) };
    let key = own.owner_key()?.ok_or_else(|| {
        Failure::usage(format!("{} has no key", text::path(own.root())))
            .next("create one, and ask for a grant to it: polity key show")
    })?;
    let grant = &chain.last().payload;
    if grant.holder != key.public() && !is_own_id(data, &chain).await? {
        return Err(Failure::usage(format!("the grant is for {}, not for you", grant.holder))
            .next(format!("ask for a grant to {}", key.public())));
    }
    if grant.until <= machine::now() {
        return Err(Failure::usage(format!(
            "the grant ended at {}",
            text::format_time(grant.until)
        ))
        .next("ask for a new one"));
    }
    if args.api.is_some() && data.has_node() {
        return Err(Failure::usage("--api is for a directory without a node")
            .next("with a node of your own, leave it out"));
    }
    // A file alone must not send all later jobs and files of the user to somebody else.
    if let (Some(api), None, None) = (&api, &args.api, data.network_name()) {
        let only_jobs = match grant.allows(&Permission::Submit) {
            true => "; to run only some jobs there: polity network add NAME FILE",
            false => "",
        };
        return Err(Failure::usage(format!("this file would send all your commands to {api}"))
            .next(format!("to agree, add --api {api}{only_jobs}")));
    }
    let api = args.api.or(api).as_deref().map(resolve).transpose()?;
    let authority = args.authority.as_deref().map(read_authority).transpose()?.or(authority);
    if let Some(name) = data.network_name() {
        if !grant.allows(&Permission::Submit) {
            return Err(Failure::usage("this grant does not allow jobs")
                .next("ask for one with: --may submit"));
        }
        if api.is_none() {
            return Err(Failure::usage("the grant's file has no address of a node")
                .next("ask its owner for the address, and add: --api HOST:PORT"));
        }
        if data.genesis()?.is_some_and(|kept| kept.network() != genesis.network()) {
            return Err(Failure::usage(format!("{name} is your name for another network"))
                .next(format!("choose another name, or first run: polity network remove {name}")));
        }
    }
    if api.as_ref().is_some_and(|(addr, _)| !addr.ip().is_loopback()) && authority.is_none() {
        return Err(Failure::usage("beyond loopback the API needs TLS").next(
            "ask its owner for the certificate that 'key authority' prints, and add: --authority FILE",
        ));
    }
    authority.as_deref().map(tls::connector).transpose()?;
    data.keep_genesis(&genesis)?;
    data.keep_grant(&chain)?;
    if let Some((addr, host)) = api {
        // Without TLS the token goes only to the address that was checked.
        let host = host.filter(|_| authority.is_some());
        data.set_foreign_api(
            (addr, host),
            authority.as_deref(),
            &token(chain.clone(), genesis.network(), &key),
        )?;
    }
    context.out.data(&json!({ "grant": chain.id(), "until": grant.until }), String::new)?;
    let (id, until) = (text::short_id(chain.id()), text::format_time(grant.until));
    context.out.print_message(format!("You hold grant {id} until {until}."));
    Ok(Exit::Success)
}

/// The address of `HOST:PORT`, and the host if it is a name.
fn resolve(text: &str) -> Result<(SocketAddr, Option<String>), Failure> {
    let wrong = |why: String| {
        Failure::usage(format!("--api {}: {why}", text::escape(text)))
            .next("write it as lab.example:8443")
    };
    let found = text.to_socket_addrs().map_err(|error| wrong(whole_file::plain(&error)))?;
    let addr = found.min().ok_or_else(|| wrong("it has no address".into()))?;
    let host = text.rsplit_once(':').filter(|_| text.parse::<SocketAddr>().is_err());
    Ok((addr, host.map(|(host, _)| host.into())))
}

fn read_authority(path: &Path) -> Result<Vec<u8>, Failure> {
    let bytes = whole_file::read_bounded(path, AUTHORITY_BYTES)
        .map_err(|error| Failure::file(path, &error))?;
    let pem = text_file::decode(bytes)
        .map_err(|why| Failure::usage(format!("{}: {why}", text::path(path))))?;
    Ok(pem.into_bytes())
}

/// Whether a grant names the user by an earlier key, which only a running node knows.
async fn is_own_id(data: &DataDir, chain: &GrantChain) -> Result<bool, Failure> {
    let Some(node) = client::connect::running(data).ok().filter(|_| data.has_node()) else {
        return Ok(false);
    };
    Ok(Signer::of(&node, data).await?.principal == chain.last().payload.holder)
}

pub(crate) fn token(chain: GrantChain, network: NetworkId, key: &SecretKey) -> Zeroizing<String> {
    let proof = Signed::new(HolderProof { chain, issued: machine::now() }, network, key);
    Zeroizing::new(GrantToken(proof).to_string())
}
