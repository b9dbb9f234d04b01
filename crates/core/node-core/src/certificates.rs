//! The API's TLS certificate for addresses other than loopback. It is reloaded from the operator's
//! files, or else renewed by the owner's certificate authority.

use anyhow::{Context, anyhow};
use concurrency::lock;
use data_dir::{
    DataDir,
    tls::{self, Authority, CERTIFICATE_LIFETIME_MS},
};
use gateway::TlsConfig;
use network::Network;
use protocol::{Time, port::Clock};
use rustls::{
    ServerConfig,
    pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject},
    server::{ClientHello, ResolvesServerCert},
    sign::CertifiedKey,
};
use std::{
    fmt,
    path::Path,
    sync::{Arc, Mutex},
};

/// How often a handshake checks whether the files, the owner's key or the addresses have changed.
const REFRESH_MS: u64 = 10_000;

/// The IP addresses of this machine.
pub(crate) type Addresses = Box<dyn Fn() -> Vec<String> + Send + Sync>;

struct Certificates {
    config: TlsConfig,
    data: DataDir,
    clock: Arc<dyn Clock>,
    addresses: Addresses,
    current: Mutex<Option<Current>>,
}

struct Current {
    key: Arc<CertifiedKey>,
    checked: Time,
    issued: Time,
    /// The authority's origin and the names for which it was issued; nothing for given files.
    made_from: Option<(identity::PublicKey, Vec<String>)>,
}

/// The settings of a TLS 1.3 server.
///
/// # Errors
/// If no certificate can be loaded or issued.
pub fn server_config(
    config: TlsConfig,
    data: DataDir,
    clock: Arc<dyn Clock>,
    addresses: Addresses,
) -> anyhow::Result<ServerConfig> {
    let certificates = Certificates { config, data, clock, addresses, current: Mutex::default() };
    certificates.refresh(&mut None).context("the API cannot use TLS")?;
    let builder = ServerConfig::builder_with_provider(tls::provider());
    let builder = builder.with_protocol_versions(&[&rustls::version::TLS13])?;
    let mut server = builder.with_no_client_auth().with_cert_resolver(Arc::new(certificates));
    server.alpn_protocols = vec![b"http/1.1".to_vec()];
    Ok(server)
}

impl Certificates {
    fn refresh(&self, current: &mut Option<Current>) -> anyhow::Result<()> {
        let now = self.clock.now();
        let (chain, key, made_from) = match (&self.config.certificate, &self.config.key) {
            (Some(chain), Some(key)) => {
                let (chain, key) =
                    read_files(&self.data.root().join(chain), &self.data.root().join(key))?;
                (chain, key, None)
            }
            (None, None) => {
                let seed = self.data.authority()?.context(
                    "this machine does not have owner.key; copy it here, or set certificate and key \
                     under [gateway.tls]",
                )?;
                let made_from = Some((seed.origin, self.names()));
                let is_fresh =
                    |it: &Current| now.0.abs_diff(it.issued.0) < CERTIFICATE_LIFETIME_MS / 3;
                if current.as_ref().is_some_and(|it| is_fresh(it) && it.made_from == made_from) {
                    return Ok(());
                }
                let (certificate, key) = Authority::of(&seed)?.issue(self.names(), now)?;
                (vec![certificate], key, made_from)
            }
            _ => {
                return Err(anyhow!(
                    "set both certificate and key under [gateway.tls], or neither"
                ));
            }
        };
        let key = CertifiedKey::from_der(chain, key, &tls::provider());
        let key = Arc::new(key.context("the key does not belong to the certificate")?);
        *current = Some(Current { key, checked: now, issued: now, made_from });
        Ok(())
    }

    fn names(&self) -> Vec<String> {
        // A machine whose name cannot be read is reached by its addresses.
        let host = std::fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default();
        let host = host.trim().to_string();
        let listens = Some(self.config.addr.ip()).filter(|ip| !ip.is_unspecified());
        let mut names = self.config.names.clone();
        names.extend(["localhost", "127.0.0.1", "::1"].map(String::from));
        names.extend(listens.map_or_else(&self.addresses, |ip| vec![ip.to_string()]));
        names.extend(Some(host).filter(|host| !host.is_empty() && host.is_ascii()));
        names.sort();
        names.dedup();
        names
    }
}

fn read_files(
    chain: &Path,
    key: &Path,
) -> anyhow::Result<(Vec<CertificateDer<'static>>, PrivateKeyDer<'static>)> {
    let all = CertificateDer::pem_file_iter(chain).and_then(Iterator::collect::<Result<Vec<_>, _>>);
    let all = all.with_context(|| chain.display().to_string())?;
    anyhow::ensure!(!all.is_empty(), "{} contains no PEM certificate", chain.display());
    Ok((all, PrivateKeyDer::from_pem_file(key).with_context(|| key.display().to_string())?))
}

impl ResolvesServerCert for Certificates {
    fn resolve(&self, _: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        let now = self.clock.now();
        let mut current = lock(&self.current);
        if current.as_ref().is_none_or(|it| now.0.abs_diff(it.checked.0) >= REFRESH_MS) {
            if let Err(error) = self.refresh(&mut current) {
                tracing::warn!(error = format!("{error:#}"), "the API keeps its old certificate");
            }
            current.iter_mut().for_each(|it| it.checked = now);
        }
        current.as_ref().map(|it| it.key.clone())
    }
}

impl fmt::Debug for Certificates {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Certificates").finish_non_exhaustive()
    }
}

/// The IP addresses at which other nodes reach this one, without those of its relays.
pub fn ip_addresses(network: &Network) -> Vec<String> {
    let all = network.addresses().into_iter().map(|address| address.to_string());
    let direct = all.filter(|text| text.starts_with("/ip") && !text.contains("/p2p-circuit"));
    direct.filter_map(|text| text.split('/').nth(2).map(String::from)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use sim::clock::FrozenClock;

    #[test]
    fn a_certificate_is_renewed_long_before_it_ends() {
        let dir = tempfile::tempdir().unwrap();
        let data = DataDir::at(dir.path().join("node"));
        data.owner_key_or_new([1; 32]).unwrap();
        let clock = Arc::new(FrozenClock::at(Time(1_800_000_000_000)));
        let config = toml::from_str("addr = '127.0.0.1:0'").unwrap();
        let addresses = Box::new(Vec::new);
        let current = Mutex::default();
        let certificates = Certificates { config, data, clock: clock.clone(), addresses, current };
        let mut current = None;
        let mut after_days = |days: u64| {
            clock.advance(days * 86_400_000);
            certificates.refresh(&mut current).unwrap();
            current.as_ref().unwrap().key.cert.clone()
        };
        let first = after_days(0);
        assert_eq!(after_days(9), first);
        assert_ne!(after_days(2), first);
    }
}
