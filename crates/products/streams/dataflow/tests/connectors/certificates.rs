//! Certificates and connection options, compared with what `psql` and `mosquitto_pub` accept.

use crate::{
    servers::{mosquitto::Mosquitto, postgres::Postgres},
    support::{assert_has, failure, part, part_with_secret},
};
use dataflow::{Error, open_sink};
use protocol::flow::SinkAddress;
use rustls::{
    ALL_VERSIONS, ServerConfig,
    crypto::aws_lc_rs,
    pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject},
    sign::{CertifiedKey, SingleCertAndKey},
};
use std::{
    fs,
    os::unix::fs::{MetadataExt, chown},
    path::Path,
    process::Command,
    sync::Arc,
};
use tempfile::TempDir;

const PASSWORD: &str = "right";

struct Certificates(TempDir);

impl Certificates {
    /// `which` is `all` or `few`.
    fn make(which: &str) -> Self {
        let (directory, mut sh) = (TempDir::new().unwrap(), Command::new("sh"));
        sh.args(["-c", include_str!("servers/certificates.sh"), "sh", which]);
        let output = sh.current_dir(&directory).output().unwrap();
        assert!(output.status.success(), "{output:?}");
        Self(directory)
    }

    /// Replaces each `~` by the directory.
    fn expand(&self, text: &str) -> String {
        text.replace('~', self.0.path().to_str().unwrap())
    }

    fn install(&self, name: &str, server: &mut Postgres) {
        let data = server.path().join("data");
        for (from, to, ending) in
            [(name, "server", "crt"), (name, "server", "key"), ("ca", "ca", "crt")]
        {
            let to = data.join(format!("{to}.{ending}"));
            fs::copy(self.expand(&format!("~/{from}.{ending}")), &to).unwrap();
            chown(to, Some(data.metadata().unwrap().uid()), None).unwrap();
        }
        let settings = "ssl = on\nssl_ca_file = 'ca.crt'\n";
        fs::write(data.join("postgresql.auto.conf"), settings).unwrap();
        server.restart();
    }

    fn broker(&self, name: &str, more: &str) -> Mosquitto {
        let settings =
            format!("allow_anonymous true\ncertfile ~/{name}.crt\nkeyfile ~/{name}.key\n{more}");
        Mosquitto::start_with(&self.expand(&settings))
    }

    async fn open_postgres(&self, url: &str) -> Result<(), Error> {
        let address =
            SinkAddress::Postgres { url: self.expand(url), table: "t".into(), password: None };
        open_sink(&address, &part_with_secret(self.0.path(), PASSWORD)).await.map(drop)
    }

    async fn open_mqtt(&self, server: &str) -> Result<(), Error> {
        let url = format!("mqtts://{}/t", self.expand(server).replace('/', "%2F"));
        open_sink(&SinkAddress::Mqtt { url, password: None }, &part(Path::new("/"))).await.map(drop)
    }

    async fn compare_with_psql(&self, server: &Postgres, url: &str, refusal: &str) {
        let mut psql = Command::new(server.psql().get_program());
        psql.env_clear().env("HOME", self.0.path()).env("PGPASSWORD", PASSWORD);
        psql.args(["-Xw", "-c", "SELECT", &self.expand(url)]);
        compare(self.open_postgres(url).await, psql, refusal);
    }

    /// `files` is as in a URL.
    async fn compare_with_mosquitto(
        &self,
        broker: &Mosquitto,
        host: &str,
        files: &str,
        refusal: &str,
    ) {
        let (port, mut publish) = (broker.port().to_string(), Command::new("mosquitto_pub"));
        publish.args(["-h", host, "-p", &port, "-q", "1", "-t", "t", "-n"]);
        for (key, path) in files.split(';').filter_map(|file| file.split_once('=')) {
            let option = if key == "cafile" { key } else { key.trim_end_matches("file") };
            publish.args([format!("--{option}"), self.expand(path)]);
        }
        compare(self.open_mqtt(&format!("{host}:{port};{files}")).await, publish, refusal);
    }

    /// A server that shows one certificate, and signs the handshake with the key of any.
    async fn refusals_of(&self, certificate: &str, key: &str) -> Vec<String> {
        let certificate = CertificateDer::from_pem_file(self.expand(certificate)).unwrap();
        let key = PrivateKeyDer::from_pem_file(self.expand(key)).unwrap();
        let key = aws_lc_rs::sign::any_supported_type(&key).unwrap();
        let pair = Arc::new(SingleCertAndKey::from(CertifiedKey::new(vec![certificate], key)));
        let mut refusals = Vec::new();
        for version in ALL_VERSIONS {
            let config =
                ServerConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()));
            let config = config.with_protocol_versions(&[*version]).unwrap().with_no_client_auth();
            let acceptor =
                tokio_rustls::TlsAcceptor::from(Arc::new(config.with_cert_resolver(pair.clone())));
            let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
            let server =
                format!("localhost:{};cafile=~/ca.crt", listener.local_addr().unwrap().port());
            let serve = async { acceptor.accept(listener.accept().await.unwrap().0).await.is_ok() };
            let (opened, is_accepted) = tokio::join!(self.open_mqtt(&server), serve);
            assert!(!is_accepted);
            refusals.push(failure(opened));
        }
        refusals
    }
}

/// Both clients connect if `refusal` is empty. Otherwise neither does, and ours says `refusal`.
fn compare(ours: Result<(), Error>, mut client: Command, refusal: &str) {
    let theirs = client.output().unwrap();
    assert_eq!(theirs.status.success(), refusal.is_empty(), "{client:?}: {theirs:?}");
    match ours {
        Ok(()) if refusal.is_empty() => {}
        Err(error) if !refusal.is_empty() && error.to_string().contains(refusal) => {}
        ours => panic!("{client:?}: expected {refusal:?}, got {ours:?}"),
    }
}

#[tokio::test]
async fn the_certificate_of_a_server_gets_the_verdict_of_psql_and_mosquitto_pub() {
    let (files, mut server) = (Certificates::make("all"), Postgres::start());
    for (name, trusted, refusal) in [
        ("plain", "ca", ""),
        ("modern", "ca", ""),
        ("common-name", "ca", ""),
        ("address", "ca", ""),
        ("self", "self", ""),
        ("plain-self", "plain-self", ""),
        ("below-middle", "ca", ""),
        ("plain", "other-self", "UnknownIssuer"),
        ("self", "ca", "UnknownIssuer"),
        ("plain-self", "self", "BadSignature"),
        ("below-namesake", "ca", "BadSignature"),
        ("below-server", "ca", "UnknownIssuer"),
        ("below-client", "client", "UnknownIssuer"),
        ("modern-below-server", "server", "invalid peer certificate"),
        ("below-no-signer", "ca", "InvalidPurpose"),
        ("below-too-deep", "ca", "InvalidPurpose"),
        ("for-clients", "ca", "certificate for a server"),
        ("critical", "ca", "openssl req"),
        ("outside", "ca", "openssl req"),
        ("other-name", "ca", "Use a name"),
        ("other-self", "other-self", "Use a name"),
        ("overridden", "ca", "Use a name"),
        ("future", "ca", "NotValidYet"),
        ("expired", "ca", "Renew"),
        ("expired-self", "expired-self", "Renew"),
        ("below-expired-ca", "expired-ca", "Renew"),
        ("below-expired-middle", "ca", "Renew"),
        ("modern-below-expired-ca", "expired-ca", "invalid peer certificate"),
    ] {
        println!("the server shows {name}");
        files.install(name, &mut server);
        let host = if matches!(name, "address" | "outside") { "127.0.0.1" } else { "localhost" };
        let url = server.url().replace("127.0.0.1", host) + "?sslmode=";
        files.compare_with_psql(&server, &format!("{url}require"), "").await;
        let of_issuer = if refusal == "Use a name" { "" } else { refusal };
        // Without its name, nothing of this certificate is outside the constraint.
        let modes = [("verify-full", refusal), ("verify-ca", of_issuer)];
        for (mode, refusal) in modes.into_iter().take(if name == "outside" { 1 } else { 2 }) {
            let url = format!("{url}{mode}&sslrootcert=~/{trusted}.crt");
            files.compare_with_psql(&server, &url, refusal).await;
        }
        let cafile = format!("cafile=~/{trusted}.crt");
        files.compare_with_mosquitto(&files.broker(name, ""), host, &cafile, refusal).await;
    }
    files.install("wildcard", &mut server);
    for (host, refusal) in
        [("A.db.test", ""), ("b.a.db.test", "Use a name"), ("db.test", "Use a name")]
    {
        let options = "?hostaddr=127.0.0.1&sslmode=verify-full&sslrootcert=~/ca.crt";
        let url = server.url().replace("127.0.0.1", host) + options;
        files.compare_with_psql(&server, &url, refusal).await;
    }
    for refusal in files.refusals_of("~/sha1.crt", "~/sha1.key").await {
        assert_has(&refusal, "UnsupportedSignatureAlgorithm");
    }
}

#[tokio::test]
async fn a_server_without_the_key_of_its_certificate_is_refused() {
    for refusal in Certificates::make("few").refusals_of("~/plain.crt", "~/ca.key").await {
        assert_has(&refusal, "BadSignature");
    }
}

#[tokio::test]
async fn the_options_of_a_url_work_as_in_psql() {
    let (files, mut server) = (Certificates::make("few"), Postgres::start());
    server.query(&format!("CREATE USER ann SUPERUSER; CREATE USER ben SUPERUSER; CREATE USER \"c@d\" SUPERUSER PASSWORD '{PASSWORD}'"));
    let rules = "local all all trust\nhostssl all postgres all trust\nhostssl all ann all cert\n\
                 hostnossl all ben all trust\nhostssl all \"c@d\" all scram-sha-256\n";
    fs::write(server.path().join("data/pg_hba.conf"), rules).unwrap();
    files.install("plain", &mut server);
    let (port, socket) = (server.port(), server.path().display());
    let url = |options: &str| format!("postgres://postgres@localhost:{port}/postgres?{options}");
    for (options, refusal) in [
        ("", ""),
        ("sslmode=allow", ""),
        ("sslmode=disable", "pg_hba.conf admits"),
        ("user=ben", ""),
        ("user=ben&sslmode=allow", ""),
        ("user=ben&sslmode=require", "pg_hba.conf admits"),
        ("user=ben&ssl=true", "pg_hba.conf admits"),
        ("user=c@d&channel_binding=require", ""),
        ("sslmode=verify-ca", "UnknownIssuer"),
        ("sslmode=verify%2Dfull", "UnknownIssuer"),
        ("sslmode=verify-full&sslrootcert=system", "UnknownIssuer"),
        ("sslmode=verify-ca&sslrootcert=system", "write sslmode=verify-full"),
        ("sslmode=verify-ca&sslrootcert=~/missing", "cannot be read"),
        ("sslmode=verify-ca&sslrootcert=~", "not a regular file"),
        ("sslmode=verify-ca&sslrootcert=ca.crt", "relative path"),
        ("sslmode=require&sslrootcert=~/ca.key", "has no PEM certificate"),
        ("user=ann&sslcert=~/client.crt&sslkey=~/client.key", ""),
        ("user=ann", "client certificate"),
        ("user=ann&sslcert=~/client.crt&sslkey=~/ca.key", "another certificate"),
        ("user=ann&sslcert=~/client.crt", "no unencrypted PEM key"),
        ("ssl_max_protocol_version=TLSv1.2&sslrootcert=~/ca.crt", ""),
        ("ssl_min_protocol_version=TLSv1.3&sslsni=0&sslcompression=0", ""),
        ("ssl_max_protocol_version=TLSv1.1", "must include"),
        ("gssencmode=disable&client_encoding=utf8&fallback_application_name=a+b", ""),
        ("connect_timeout=60&keepalives_count=3&target_session_attrs=primary", ""),
        ("options=-c%20search_path%3Dpublic", ""),
        ("service=shop", "not supported"),
        ("colour=red", "unknown option"),
    ] {
        files.compare_with_psql(&server, &url(options), refusal).await;
    }
    for rest in [
        "localhost/postgres?sslmode=require".to_string(),
        "/postgres?hostaddr=127.0.0.1".to_string(),
        "/postgres?host=~,localhost".to_string(),
        format!("/postgres?host={socket}&sslmode=verify-full"),
    ] {
        files
            .compare_with_psql(&server, &format!("postgres://postgres@{rest}&port={port}"), "")
            .await;
    }
    // psql knows this value from version 16.
    assert_has(&failure(files.open_postgres(&url("sslrootcert=system")).await), "UnknownIssuer");
}

#[tokio::test]
async fn a_broker_gets_the_client_certificate_that_it_requires() {
    let files = Certificates::make("few");
    let broker = files.broker("plain", "cafile ~/ca.crt\nrequire_certificate true");
    let all = "cafile=~/ca.crt;certfile=~/client.crt;keyfile=~/client.key";
    files.compare_with_mosquitto(&broker, "localhost", all, "").await;
    files
        .compare_with_mosquitto(&broker, "localhost", "cafile=~/ca.crt", "certfile and keyfile")
        .await;
}
