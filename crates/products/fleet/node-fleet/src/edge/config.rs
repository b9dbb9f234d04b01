//! The section `[fleet.mqtt]` of the settings.

use anyhow::{Context, ensure};
use dataflow::{BrokerAddress, TlsFiles};
use serde::{Deserialize, Serialize};
use std::{net::SocketAddr, path::PathBuf};

const URL_BYTES: usize = 512;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Config {
    /// `mqtt://USER@HOST:PORT/TOPIC`, or `mqtts://`.
    pub url: String,
    /// The name of the secret with the user's password.
    pub(crate) secret: Option<String>,
    /// The certificates to trust. Default: the system's roots.
    pub(crate) cafile: Option<PathBuf>,
    /// The node's certificate, for a broker that asks for one.
    pub(crate) certfile: Option<PathBuf>,
    pub(crate) keyfile: Option<PathBuf>,
    /// Default: any port at the address by which the node reaches the broker.
    pub(crate) http_listen: Option<SocketAddr>,
    /// How devices reach `http_listen`. Default: that address.
    pub(crate) http_url: Option<String>,
}

impl Config {
    /// # Errors
    /// The first setting that is wrong.
    pub fn check(&self) -> anyhow::Result<()> {
        self.broker()?;
        if let Some(name) = &self.secret {
            protocol::flow::check_name(name).context("[fleet.mqtt] secret in config.toml")?;
        }
        let Some(url) = &self.http_url else {
            ensure!(
                !self.http_listen.is_some_and(|listen| listen.ip().is_unspecified()),
                "[fleet.mqtt] http_listen in config.toml names no address that devices can use; add \
                 http_url = \"http://HOST:PORT\""
            );
            return Ok(());
        };
        let rest = url.strip_prefix("http://").or_else(|| url.strip_prefix("https://"));
        let is_plain = |byte: u8| byte.is_ascii_graphic() && !b"?#@".contains(&byte);
        ensure!(
            rest.is_some_and(|rest| !rest.trim_matches('/').is_empty())
                && url.len() <= URL_BYTES
                && url.bytes().all(is_plain),
            "[fleet.mqtt] http_url in config.toml must look like http://HOST:PORT"
        );
        ensure!(
            self.http_listen.is_some_and(|listen| listen.port() != 0),
            "[fleet.mqtt] http_url in config.toml needs a fixed port; add http_listen = \
             \"0.0.0.0:PORT\""
        );
        Ok(())
    }

    pub(super) fn broker(&self) -> anyhow::Result<BrokerAddress> {
        ensure!(
            !self.url.is_empty(),
            "[fleet.mqtt] in config.toml names no broker; add url = \"mqtt://HOST\", or start with \
             --mqtt mqtt://HOST"
        );
        let files = TlsFiles {
            ca: self.cafile.clone(),
            certificate: self.certfile.clone(),
            key: self.keyfile.clone(),
        };
        BrokerAddress::parse(&self.url)
            .and_then(|broker| broker.with_files(files))
            .context("the MQTT broker of --mqtt or [fleet.mqtt]")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(text: &str) -> Result<(), String> {
        toml::from_str::<Config>(text).unwrap().check().map_err(|error| format!("{error:#}"))
    }

    #[test]
    fn wrong_settings_are_refused_with_the_next_step() {
        let broker = "url = 'mqtts://node@broker/site/1'\n";
        let public = "http_listen = '0.0.0.0:4880'\nhttp_url = 'http://gateway:4880/'";
        assert_eq!(check(&format!("{broker}secret = 'broker'\n{public}")), Ok(()));
        assert_eq!(check("url = 'mqtt://[::1]/'"), Ok(()));
        for (text, expected) in [
            (String::new(), "names no broker"),
            ("url = 'broker:1883'".into(), "another scheme"),
            ("url = 'mqtt://broker/a/#'".into(), "The topic has"),
            ("url = 'mqtt://node:hunter2@broker'".into(), "belongs in a secret"),
            ("url = 'mqtt://broker'\ncafile = '/ca.crt'".into(), "Write mqtts://"),
            (format!("{broker}cafile = 'ca.crt'"), "relative path"),
            (format!("{broker}keyfile = '/node.key'"), "without a certificate"),
            (format!("{broker}secret = '../key'"), "secret in config.toml"),
            (format!("{broker}http_listen = '0.0.0.0:4880'"), "add http_url"),
            (format!("{broker}http_url = 'http://gateway'"), "needs a fixed port"),
            (format!("{broker}http_url = 'gateway:4880'"), "must look like"),
        ] {
            let error = check(&text).unwrap_err();
            assert!(error.contains(expected) && !error.contains("hunter2"), "{text}: {error}");
        }
    }
}
