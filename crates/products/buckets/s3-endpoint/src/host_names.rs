//! Decides whether the host name of a request contains a bucket.
//!
//! `photos.lab.example/data/a` is either `a` in the bucket `data`, or `data/a` in the bucket
//! `photos`. Both can have the same signature, so only the endpoint's own names tell them apart.

use crate::ServerConfig;
use concurrency::lock;
use s3s::{
    S3Result,
    host::{S3Host, VirtualHost},
    s3_error,
};
use std::{
    fs,
    net::IpAddr,
    sync::{Arc, Mutex},
};
use tokio_rustls::rustls::{
    client::verify_server_name,
    pki_types::ServerName,
    server::{ClientHello, ParsedCertificate, ResolvesServerCert},
    sign::CertifiedKey,
};

/// No server has one of these as its whole name.
const TOP_LEVEL_DOMAINS: [&str; 5] = ["com", "edu", "gov", "net", "org"];

#[derive(Clone)]
pub(crate) struct HostNames {
    /// Names in front of which a client may put a bucket.
    domains: Vec<String>,
    machine: Vec<String>,
    certificate: Option<Arc<ServedCertificate>>,
}

impl HostNames {
    pub(crate) fn new(domains: &[String], tls: Option<&mut ServerConfig>) -> Self {
        let certificate = tls.map(|tls| {
            let resolver = tls.cert_resolver.clone();
            let served = Arc::new(ServedCertificate { resolver, latest: Mutex::default() });
            tls.cert_resolver = served.clone();
            served
        });
        // Without one of these files, the endpoint knows fewer names and refuses more.
        let [name, hosts, resolver] =
            ["/proc/sys/kernel/hostname", "/etc/hosts", "/etc/resolv.conf"]
                .map(|path| fs::read_to_string(path).unwrap_or_default().to_ascii_lowercase());
        let domains = domains.iter().map(|domain| normalize(domain)).collect();
        Self { domains, machine: machine_names(name.trim(), &hosts, &resolver), certificate }
    }

    fn is_domain(&self, name: &str) -> bool {
        name == "localhost"
            || name.trim_matches(['[', ']']).parse::<IpAddr>().is_ok()
            || self.domains.iter().any(|domain| domain == name)
    }

    fn is_own(&self, name: &str) -> bool {
        self.machine.iter().any(|own| own == name)
            || self.certificate.as_ref().is_some_and(|served| served.lists(name))
    }
}

impl S3Host for HostNames {
    fn parse_host_header<'a>(&'a self, header: &'a str) -> S3Result<VirtualHost<'a>> {
        let host = normalize(header);
        // Invalid names of buckets count too, because DuckDB sends them unchecked.
        let splits: Vec<_> = host
            .match_indices('.')
            .map(|(dot, _)| (&host[..dot], &host[dot + 1..]))
            .filter(|(bucket, server)| *bucket != "s3" && !TOP_LEVEL_DOMAINS.contains(server))
            .collect();
        if splits.is_empty() || self.is_domain(&host) {
            return Ok(VirtualHost::new(header));
        }
        // The longest name of the endpoint decides, so `data.s3.localhost` is not the bucket `data.s3`.
        let is_name = |name: &str| self.is_own(name) || name.starts_with("s3.");
        match splits.iter().find(|(_, server)| self.is_domain(server) || is_name(server)) {
            Some((bucket, server)) if self.is_domain(server) && !self.is_own(&host) => {
                return Ok(VirtualHost::new(header).with_bucket(bucket.to_string()));
            }
            None if is_name(&host) => return Ok(VirtualHost::new(header)),
            _ => {}
        }
        Err(s3_error!(
            InvalidRequest,
            "the host name {host} may begin with a bucket; give the endpoint its name, without a \
             bucket: polity s3 --domain NAME; or keep the bucket out of the name with path-style \
             addressing (forcePathStyle, url_style 'path')"
        ))
    }
}

/// In lower case, without a port or a final dot.
fn normalize(host: &str) -> String {
    let with_port = host.rsplit_once(':').filter(|_| !host.ends_with(']'));
    with_port.map_or(host, |(name, _)| name).trim_end_matches('.').to_ascii_lowercase()
}

/// The machine's name, alone and in its domains, and the names by which its containers reach it.
fn machine_names(name: &str, hosts: &str, resolver: &str) -> Vec<String> {
    let start = format!("{name}.");
    let lines = resolver.lines();
    let searched =
        lines.filter_map(|line| line.strip_prefix("search").or(line.strip_prefix("domain")));
    let listed = hosts.split_whitespace().filter_map(|word| word.strip_prefix(&start));
    let domains = searched.flat_map(str::split_whitespace).chain(listed).chain(["local"]);
    let fixed = [name, "localhost.localdomain", "host.docker.internal", "host.containers.internal"];
    domains
        .map(|domain| normalize(&format!("{start}{domain}")))
        .chain(fixed.map(String::from))
        .collect()
}

/// Remembers the certificate of the latest handshake, because it can change while the endpoint runs.
#[derive(Debug)]
struct ServedCertificate {
    resolver: Arc<dyn ResolvesServerCert>,
    latest: Mutex<Option<Arc<CertifiedKey>>>,
}

impl ServedCertificate {
    /// A wildcard does not count, because it covers buckets too.
    fn lists(&self, name: &str) -> bool {
        let latest = lock(&self.latest).clone();
        let covers = |name: &str| {
            let parsed = ParsedCertificate::try_from(latest.as_ref()?.cert.first()?).ok()?;
            verify_server_name(&parsed, &ServerName::try_from(name).ok()?).ok()
        };
        let parent = name.split_once('.').map_or("", |(_, parent)| parent);
        covers(name).is_some() && covers(&format!("any-bucket.{parent}")).is_none()
    }
}

impl ResolvesServerCert for ServedCertificate {
    fn resolve(&self, hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        let key = self.resolver.resolve(hello)?;
        *lock(&self.latest) = Some(key.clone());
        Some(key)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use client::{DataDir, tls};
    use tokio_rustls::rustls::sign::SingleCertAndKey;

    fn names() -> HostNames {
        let dir = tempfile::tempdir().unwrap();
        let data = DataDir::at(dir.path().join("node"));
        data.owner_key_or_new([1; 32]).unwrap();
        let authority = tls::Authority::of(&data.authority().unwrap().unwrap()).unwrap();
        let listed = ["tls.lab.example", "data.tls.lab.example", "*.wild.example"];
        let now = protocol::Time(1_800_000_000_000);
        let (certificate, key) = authority.issue(listed.map(String::from).to_vec(), now).unwrap();
        let key = CertifiedKey::from_der(vec![certificate], key, &tls::provider()).unwrap();
        let latest = Mutex::new(Some(Arc::new(key.clone())));
        let resolver = Arc::new(SingleCertAndKey::from(key));
        let hosts = "10.0.0.1 nas.lab.example nas data.nas";
        HostNames {
            machine: machine_names("nas", hosts, "search my-server.example b.example."),
            certificate: Some(Arc::new(ServedCertificate { resolver, latest })),
            ..HostNames::new(&["My-Server.example".into(), "proxy.localhost".into()], None)
        }
    }

    #[test]
    fn a_bucket_in_front_of_a_domain_is_honoured() {
        let names = names();
        for (host, bucket) in [
            ("data.localhost:9000", "data"),
            ("DATA.LocalHost.:9000", "data"),
            ("b.localhost", "b"),
            ("my.data.localhost", "my.data"),
            ("data.127.0.0.1:9000", "data"),
            ("data.[::1]", "data"),
            ("s3.data.my-server.example", "s3.data"),
            ("data.proxy.localhost", "data"),
        ] {
            assert_eq!(names.parse_host_header(host).unwrap().bucket(), Some(bucket), "{host}");
        }
    }

    #[test]
    fn the_names_of_the_endpoint_have_no_bucket() {
        let names = names();
        let hosts = "localhost:9000 10.0.0.1 [::ffff:10.0.0.1] [::1]:9000 alias NAS.local \
            nas.lab.example nas.b.example tls.lab.example:9000 my-server.example. proxy.localhost \
            s3.localhost s3.example.org example.org host.docker.internal s3.lab.example.org";
        for host in hosts.split(' ') {
            assert_eq!(names.parse_host_header(host).unwrap().bucket(), None, "{host}");
        }
    }

    #[test]
    fn a_name_that_may_have_a_bucket_is_refused_with_both_settings() {
        let names = names();
        let hosts = "data.alias b.alias data.nas data.nas.lab.example nas.other.example \
            data.wild.example data.tls.lab.example data.example.org data.s3.localhost \
            data.not-my-server.example nas.my-server.example data.nas.my-server.example";
        for host in hosts.split(' ') {
            let error = names.parse_host_header(host).unwrap_err();
            let message = error.message().unwrap();
            assert!(message.contains("forcePathStyle") && message.contains("--domain"), "{host}");
        }
    }
}
