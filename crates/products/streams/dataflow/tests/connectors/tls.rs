//! The connectors check the certificates of their servers.

use crate::{
    servers::{http::HttpServer, mosquitto::Mosquitto, postgres::Postgres},
    support::{assert_has, batch, child_argument, child_test, failure, part},
};
use dataflow::{Error, open_sink};
use protocol::flow::SinkAddress;
use rustls::{
    ServerConfig,
    crypto::aws_lc_rs,
    pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject},
};
use std::{
    fs,
    os::unix::fs::{MetadataExt, chown},
    path::Path,
    process::Command,
    sync::Arc,
};

async fn write_to(url: &str) -> Result<(), Error> {
    let address = match url.to_string() {
        url if url.starts_with("https") => SinkAddress::Http { url, token: None },
        url if url.starts_with("mqtts") => SinkAddress::Mqtt { url, password: None },
        url => SinkAddress::Postgres { url, table: "t".into(), password: None },
    };
    open_sink(&address, &part(Path::new("/"))).await?.write(&[batch(0, "a\n")], 0).await
}

fn make_certificate(directory: &Path) {
    let arguments = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -subj /CN=test \
                     -addext subjectAltName=IP:127.0.0.1 -addext basicConstraints=CA:FALSE \
                     -keyout server.key -out server.crt";
    let mut openssl = Command::new("openssl");
    let output =
        openssl.args(arguments.split_whitespace()).current_dir(directory).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    chown(directory.join("server.key"), Some(fs::metadata(directory).unwrap().uid()), None)
        .unwrap();
}

#[tokio::test]
async fn a_certificate_counts_only_if_the_machine_trusts_it() {
    if let Some(urls) = child_argument() {
        for url in urls.split(' ') {
            write_to(url).await.unwrap();
        }
        return;
    }
    let mut postgres = Postgres::start();
    let directory = postgres.path().join("data");
    make_certificate(&directory);
    let (certificate, key) = (directory.join("server.crt"), directory.join("server.key"));
    postgres.query("ALTER SYSTEM SET ssl = on");
    postgres.restart();
    let files = format!("certfile {}\nkeyfile {}", certificate.display(), key.display());
    let broker = Mosquitto::start_with(&format!("allow_anonymous true\n{files}"));
    let config = ServerConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()));
    let config = config.with_safe_default_protocol_versions().unwrap().with_no_client_auth();
    let chain = vec![CertificateDer::from_pem_file(&certificate).unwrap()];
    let config = config.with_single_cert(chain, PrivateKeyDer::from_pem_file(&key).unwrap());
    let receiver = HttpServer::start(Some(Arc::new(config.unwrap())));

    let urls = [
        postgres.url() + "?sslmode=verify-full",
        postgres.url() + "?sslrootcert=system",
        broker.url("t").replace("mqtt", "mqtts"),
        format!("https://127.0.0.1:{}/in", receiver.port),
    ];
    for url in &urls {
        assert_has(&failure(write_to(url).await), "SSL_CERT_FILE");
    }
    let trusting = child_test("true", &urls.join(" ")).env("SSL_CERT_FILE", &certificate).output();
    assert!(trusting.as_ref().unwrap().status.success(), "{trusting:?}");
    assert_eq!(receiver.requests.try_iter().count(), 1);
    assert_eq!(postgres.query("SELECT data FROM t"), "a");
    // As in PostgreSQL's own clients, these modes check no certificate.
    for mode in ["", "?sslmode=require"] {
        write_to(&(postgres.url() + mode)).await.unwrap();
    }
}
