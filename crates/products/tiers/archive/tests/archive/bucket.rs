//! Buckets on the S3 server of the connectors' tests, and on servers that fail.

#[path = "../../../../streams/dataflow/tests/connectors/servers/s3.rs"]
mod server;

use crate::{
    contract,
    support::{noise, open, serve},
};
use protocol::{
    flow::S3Address,
    port::{ArchiveAddress, ArchiveError},
};
use std::future::{pending, ready};

pub(crate) fn at(endpoint: String) -> ArchiveAddress {
    let (url, region) = ("s3://b".into(), "auto".into());
    ArchiveAddress::Bucket(S3Address { url, endpoint, region, access_key: None, secret_key: None })
}

#[tokio::test]
async fn a_bucket_is_an_archive() {
    let server = server::S3::start();
    let address = |path| ArchiveAddress::Bucket(server.address(path));
    for path in ["private/a tier/ü", "google", "old/tier/"] {
        contract::check(&address(path)).await;
    }
    open(&address("locked")).await.put("a", noise(1, 200)).await.unwrap();

    for key in ["tier/a", "tier/nested/b", "tier-2/c"] {
        server.put(key, "text");
    }
    assert_eq!(open(&address("public/tier")).await.list("").await.unwrap(), ["a"]);

    let keyless =
        ArchiveAddress::Bucket(S3Address { access_key: None, ..server.address("private/role") });
    let temporary = archive::open(&keyless, Some(server::TEMPORARY), "".as_ref()).await.unwrap();
    temporary.put("a", "text".into()).await.unwrap();
    assert_eq!(temporary.list("").await.unwrap(), ["a"]);
    assert_eq!(temporary.get("a").await.unwrap(), "text");
    temporary.delete("a").await.unwrap();

    let error = open(&address("absent")).await.get("a").await.unwrap_err();
    assert!(error.to_string().contains("Create the bucket"), "{error}");
    let wrong = archive::open(&address("private"), Some("wrong"), "".as_ref()).await.unwrap();
    let error = wrong.get("a").await.unwrap_err();
    assert!(error.to_string().contains("polity secret set"), "{error}");
}

#[tokio::test]
async fn a_refusal_names_its_cause_and_is_never_a_loss() {
    for (status, body, cause) in [
        (507, "<Code>XMinioStorageFull</Code>", "The bucket is full"),
        (403, "<Code>QuotaExceeded</Code>", "The bucket is full"),
        (403, "<Code>InvalidObjectState</Code>", "offline storage"),
        (400, "<Code>ExpiredToken</Code>", "credential_process"),
        (404, "<html>a proxy</html>", "Check the endpoint"),
        (200, "everything", "ignores ranges"),
    ] {
        let url = serve(move |_, _| ready((status, body.into()))).await;
        let error = open(&at(url)).await.read("a", 1..2).await.unwrap_err();
        assert!(error.to_string().contains(cause), "{error}");
    }
}

#[tokio::test]
async fn a_temporary_failure_is_retried() {
    let mut answers = vec![(206, "content"), (503, "<Code>SlowDown</Code>")];
    let url = serve(move |_, _| ready(answers.pop().map(|it| (it.0, it.1.into())).unwrap())).await;
    assert_eq!(open(&at(url)).await.get("a").await.unwrap(), "content");
}

#[tokio::test]
async fn a_silent_server_is_given_up() {
    let url = serve(|_, _| {
        tokio::time::pause();
        pending()
    });
    let result = open(&at(url.await)).await.get("a").await;
    assert!(
        matches!(&result, Err(ArchiveError::Unavailable(text)) if text.contains("silent")),
        "{result:?}"
    );
}
