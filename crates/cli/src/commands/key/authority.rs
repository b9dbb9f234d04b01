//! `polity key authority`: prints the certificate that clients of the owner's API trust.

use crate::context::Context;
use client::{exit::Exit, failure::Failure, owner_key, tls::Authority};
use serde_json::json;

pub(super) const AFTER: &str = "\
Your nodes present certificates from this authority when their API uses TLS
([gateway.tls] in config.toml). It is part of owner.key. A scheduled rotation
keeps it; every other rotation replaces it.
A browser that trusts it lets you impersonate any site, so give it only to
individual tools, or to a browser profile that is only for Polity.

Examples:
  polity key authority > authority.pem";

pub(super) fn run(context: &Context<'_>) -> Result<Exit, Failure> {
    let data = context.data()?;
    let seed = data.authority()?.ok_or_else(|| owner_key::missing(&data))?;
    let pem = Authority::of(&seed)?.pem();
    context.out.data(&json!({ "certificate": pem }), || pem.clone())?;
    Ok(Exit::Success)
}
