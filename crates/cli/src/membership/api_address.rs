//! The address and the certificate of the owner's API, which a grant's file can have before its
//! line.

use crate::terminal::pasted;
use client::{data::DataDir, failure::Failure, owner_key, tls::Authority};
use std::net::SocketAddr;

const API: &str = "api:";
const BEGIN: &str = "-----BEGIN CERTIFICATE-----";
const END: &str = "-----END CERTIFICATE-----";

/// Checks only the form, because the name may resolve only where the holder is.
pub(crate) fn parse(text: &str) -> Result<String, &'static str> {
    let is_host = |host: &str| {
        !host.is_empty()
            && host.bytes().all(|it| it.is_ascii_alphanumeric() || b".-_:[]".contains(&it))
    };
    match text.rsplit_once(':') {
        Some((host, port)) if is_host(host) && port.parse::<u16>().is_ok() => Ok(text.into()),
        _ => Err("write it as lab.example:8443"),
    }
}

/// Every address has TLS, except that of the node's own API on loopback.
pub(crate) fn write(api: &str, data: &DataDir) -> Result<String, Failure> {
    let addr = api.replace("localhost:", "127.0.0.1:").parse::<SocketAddr>().ok();
    let pem = if let Some(pem) = data.api_authority()? {
        String::from_utf8_lossy(&pem).into_owned()
    } else if data.api()?.is_some_and(|own| Some(own.addr) == addr) {
        String::new()
    } else {
        Authority::of(&data.authority()?.ok_or_else(|| owner_key::missing(data))?)?.pem()
    };
    Ok(format!("{API} {api}\n{pem}\n"))
}

/// The address and the certificate in a text, which may be quoted as in a mail.
pub(crate) fn read(text: &str) -> (Option<String>, Option<Vec<u8>>) {
    let text = pasted::visible(text);
    let lines = || text.lines().map(|line| line.trim_matches([' ', '>']));
    let api = lines().find_map(|line| parse(line.strip_prefix(API)?.trim()).ok());
    let pem: Vec<_> =
        lines().skip_while(|line| *line != BEGIN).take_while(|line| *line != END).collect();
    (api, (!pem.is_empty()).then(|| format!("{}\n{END}\n", pem.join("\n")).into_bytes()))
}
