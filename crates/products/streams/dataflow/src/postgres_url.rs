//! Reads the URL of a PostgreSQL server, with the options of libpq.

use crate::{
    Error,
    tls::{self, Check, TlsFiles},
};
use rustls::{
    SupportedProtocolVersion,
    version::{TLS12, TLS13},
};
use std::{collections::BTreeMap, path::PathBuf};
use tokio_postgres::{
    Config,
    config::{Host, SslMode},
};
use url::form_urlencoded;

/// A machine that has vanished is noticed in 10 s. The URL's own options replace these.
const DEFAULTS: &str =
    "connect_timeout=10&tcp_user_timeout=10000&keepalives_idle=5&keepalives_interval=1";
/// The options that `tokio_postgres` leaves to its caller.
const TLS_OPTIONS: [&str; 7] = [
    "sslmode",
    "sslrootcert",
    "sslcert",
    "sslkey",
    "sslsni",
    "ssl_min_protocol_version",
    "ssl_max_protocol_version",
];

pub(crate) struct PostgresUrl {
    pub(crate) config: Config,
    pub(crate) tls: tls::Settings,
    pub(crate) sends_server_name: bool,
}

#[derive(Default)]
struct TlsOptions(BTreeMap<String, String>);

impl PostgresUrl {
    pub(crate) fn parse(url: &str) -> Result<Self, Error> {
        let rest = url.strip_prefix("postgres://").or_else(|| url.strip_prefix("postgresql://"));
        let rest = rest.ok_or_else(|| wrong("The URL has another scheme."))?;
        let (address, query) = rest.split_once('?').unwrap_or((rest, ""));
        let (others, options) = split_options(query)?;
        let mut config = parse_config(address, others)?;
        if config.get_password().is_some() {
            return Err(wrong("The URL has a password, which belongs in a secret."));
        }
        if config.get_hosts().is_empty() {
            // The library opens no TLS connection without a host.
            for address in config.clone().get_hostaddrs() {
                config.host(address.to_string());
            }
        }
        if config.get_hosts().is_empty() {
            return Err(wrong(
                "The URL has neither a host nor `?host=DIRECTORY` for a Unix socket.",
            ));
        }
        let (mode, check) = options.mode()?;
        // PostgreSQL offers no TLS on Unix sockets, so libpq ignores the mode there.
        let is_local = config.get_hostaddrs().is_empty()
            && config.get_hosts().iter().all(|host| matches!(host, Host::Unix(_)));
        config.ssl_mode(if is_local { SslMode::Disable } else { mode });
        let tls = tls::Settings { check, files: options.files()?, versions: options.versions()? };
        Ok(Self { config, tls, sends_server_name: options.get("sslsni") != Some("0") })
    }
}

/// Returns the options for the library, by its names for them, and those for TLS.
fn split_options(query: &str) -> Result<(Vec<(String, String)>, TlsOptions), Error> {
    let (mut others, mut tls) = (Vec::new(), TlsOptions::default());
    let query = query.replace('+', "%2B");
    for (key, value) in form_urlencoded::parse(query.as_bytes()) {
        let unsupported =
            |next: &str| Error::Failed(format!("The option `{key}` is not supported. {next}"));
        let (key, value) = match (&*key, &*value) {
            ("ssl", "true") | ("requiressl", "1") => ("sslmode", "require"),
            ("keepalives_count", count) => ("keepalives_retries", count),
            ("target_session_attrs", "primary") => ("target_session_attrs", "read-write"),
            // Lines are always UTF-8, and the sink names its sessions itself.
            (
                "client_encoding" | "fallback_application_name" | "sslcompression" | "krbsrvname",
                _,
            )
            | ("gssencmode", "disable" | "prefer")
            | ("sslcertmode", "allow")
            | ("requiressl", "0") => continue,
            ("passfile", _) => {
                return Err(unsupported("Store the password with `polity secret set`."));
            }
            ("sslpassword", _) => return Err(unsupported("Decrypt the key with `openssl pkey`.")),
            ("service", _) => return Err(unsupported("Write its settings into the URL.")),
            ("sslcrl" | "sslcrldir" | "requirepeer" | "require_auth" | "gssencmode", _) => {
                return Err(unsupported("Remove it if you can do without its protection."));
            }
            option => option,
        };
        if TLS_OPTIONS.contains(&key) {
            tls.0.insert(key.into(), value.into());
        } else if key == "host" {
            others.extend(value.split(',').map(|host| (key.to_string(), host.to_string())));
        } else {
            others.push((key.to_string(), value.to_string()));
        }
    }
    Ok((others, tls))
}

/// `address` is `USER@HOSTS/DATABASE`.
fn parse_config(address: &str, mut options: Vec<(String, String)>) -> Result<Config, Error> {
    let (server, database) = address.split_once('/').unwrap_or((address, ""));
    let (user, hosts) = server.split_at(server.find('@').map_or(0, |at| at + 1));
    let position = |name| options.iter().position(|(key, _)| key == name);
    let mut hosts = hosts.to_string();
    // The library would count this port in addition to that of each host.
    if let (Some(at), None, false) = (position("port"), position("host"), hosts.is_empty()) {
        let port = options.remove(at).1;
        let with_port = |(host, port): (&str, &str)| {
            let split = host.rsplit_once(':').filter(|_| !host.ends_with(']'));
            format!("{}:{}", split.map_or(host, |(name, _)| name), encode(port))
        };
        hosts = hosts
            .split(',')
            .zip(port.split(',').cycle())
            .map(with_port)
            .collect::<Vec<_>>()
            .join(",");
    }
    let mut url = format!("postgres://{user}{hosts}/{database}?{DEFAULTS}");
    url.extend(options.iter().map(|(key, value)| format!("&{}={}", encode(key), encode(value))));
    url.parse::<Config>()
        .map_err(|error| wrong(&Error::of_connection("Wrong URL", &error).to_string()))
}

impl TlsOptions {
    fn get(&self, key: &str) -> Option<&str> {
        self.0.get(key).map(String::as_str).filter(|value| !value.is_empty())
    }

    fn mode(&self) -> Result<(SslMode, Check), Error> {
        let roots = self.get("sslrootcert");
        let check = if roots.is_some() { Check::Issuer } else { Check::Nothing };
        match (self.0.get("sslmode").map(String::as_str), roots) {
            // Anybody can get a certificate from a public issuer, so the name is always checked.
            // A file may name such an issuer too, so it implies this mode, unlike in libpq.
            (Some("verify-full"), _) | (Some("verify-ca"), None) | (None, Some(_)) => {
                Ok((SslMode::Require, Check::IssuerAndName))
            }
            (_, Some("system")) => {
                Err(Error::Failed("With sslrootcert=system, write sslmode=verify-full.".into()))
            }
            (Some("require" | "verify-ca"), _) => Ok((SslMode::Require, check)),
            (None | Some("allow" | "prefer"), _) => Ok((SslMode::Prefer, check)),
            (Some("disable"), _) => Ok((SslMode::Disable, Check::Nothing)),
            _ => Err(Error::Failed(
                "`sslmode` must be disable, allow, prefer, require, verify-ca or verify-full."
                    .into(),
            )),
        }
    }

    fn files(&self) -> Result<TlsFiles, Error> {
        let files = TlsFiles {
            ca: self.get("sslrootcert").filter(|roots| *roots != "system").map(PathBuf::from),
            certificate: self.get("sslcert").map(PathBuf::from),
            key: self.get("sslkey").map(PathBuf::from),
        };
        files.check().map(|()| files)
    }

    fn versions(&self) -> Result<Vec<&'static SupportedProtocolVersion>, Error> {
        let minor = |key, default| {
            let name = self.get(key).unwrap_or(default);
            ["TLSv1", "TLSv1.1", "TLSv1.2", "TLSv1.3"]
                .iter()
                .position(|it| it.eq_ignore_ascii_case(name))
        };
        let lowest = minor("ssl_min_protocol_version", "TLSv1.2");
        match lowest.zip(minor("ssl_max_protocol_version", "TLSv1.3")) {
            Some((0..=2, 3)) => Ok(vec![&TLS13, &TLS12]),
            Some((0..=2, 2)) => Ok(vec![&TLS12]),
            Some((3, 3)) => Ok(vec![&TLS13]),
            _ => Err(Error::Failed(
                "The protocol versions in the URL must include TLSv1.2 or TLSv1.3.".into(),
            )),
        }
    }
}

fn encode(text: &str) -> String {
    form_urlencoded::byte_serialize(text.as_bytes()).collect::<String>().replace('+', "%20")
}

fn wrong(what: &str) -> Error {
    Error::Failed(format!("{what} Write postgres://USER@HOST:PORT/DATABASE for PostgreSQL."))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_root_certificate_requires_tls_unless_the_url_names_another_mode() {
        for (options, expected) in [
            ("", (SslMode::Prefer, Check::Nothing)),
            ("sslrootcert=/ca.crt", (SslMode::Require, Check::IssuerAndName)),
            ("sslrootcert=/ca.crt&sslmode=prefer", (SslMode::Prefer, Check::Issuer)),
        ] {
            let url = PostgresUrl::parse(&format!("postgres://ann@db/shop?{options}")).unwrap();
            assert_eq!((url.config.get_ssl_mode(), url.tls.check), expected, "{options}");
        }
    }
}
