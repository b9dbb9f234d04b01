//! The source and the sink for S3.

use crate::{
    servers::s3::{S3, TEMPORARY},
    support::{Feed, assert_has, batch, failure, numbers, part_with_secret},
};
use dataflow::{Part, check_sink, open_sink};
use protocol::flow::{Format, S3Address, SinkAddress, SourceAddress};
use std::path::Path;

fn feed(address: S3Address, follow: bool, format: Format) -> Feed {
    let mut feed = Feed::new(SourceAddress::S3 { address, follow }, format, Path::new("/"));
    feed.part = part_with_secret(Path::new("/"), "right");
    feed
}

#[tokio::test]
async fn objects_are_read_in_the_order_of_their_names_and_from_any_position() {
    let server = S3::start();
    server.put("in/b%20%2B%C3%A4", "y;z\n\"2\n\";3");
    for (key, text) in
        [("in/", ""), ("in/a", "x\n0\n1\n"), ("in/c", ""), ("in/d", "x\n4"), ("other", "x\n9")]
    {
        server.put(key, text);
    }
    let objects = "{\"x\":0}\n{\"x\":1}\n{\"y\":\"2\\n\",\"z\":3}\n{\"x\":4}\n";
    for (max_bytes, reopens) in [(1, true), (1 << 20, false)] {
        let mut feed = feed(server.address("public/in/"), false, Format::Csv);
        feed.max_bytes = max_bytes;
        assert_eq!(feed.read_to_end(reopens).await, (objects.into(), vec![]));
    }

    let keyless = S3Address { access_key: None, ..server.address("private/none") };
    let mut temporary = feed(keyless, false, Format::Lines);
    temporary.part = part_with_secret(Path::new("/"), TEMPORARY);
    // Only a request with the right token and signature gets the empty listing.
    assert_has(&failure(temporary.next().await), "has no object whose name begins");

    server.put("bad", "Report,,\n\"a\"x,b,c\n");
    let refused = feed(server.address("public/bad"), false, Format::Csv).next().await;
    assert_has(&failure(refused), "stray quote in its header");

    let mut followed = feed(server.address("public/later"), true, Format::Lines);
    followed.open().await.unwrap();
    let long = "x".repeat(5 << 20) + "\n";
    server.put("later1", &format!("a\n{long}b\n"));
    followed.expect(&format!("a\n{long}b\n")).await;
    server.put("later2", "old\nolder\n");
    followed.max_bytes = 1;
    followed.expect("old\n").await;
    followed.close();
    server.put("later2", "replaced\n");
    followed.expect("replaced\n").await;
}

#[tokio::test]
async fn repeated_batches_keep_their_objects_and_corrections_cut_them() {
    let server = S3::start();
    let (objects, part) =
        (server.address("private/a b+ä"), part_with_secret(Path::new("/"), "right"));
    let read = async || feed(objects.clone(), false, Format::Lines).read_to_end(false).await.0;
    let address = SinkAddress::S3 { address: objects.clone() };
    let other = Part { flow_id: "f".repeat(16), ..part.clone() };
    open_sink(&address, &other).await.unwrap().write(&[batch(9_000, "other\n")], 0).await.unwrap();

    let mut sink = open_sink(&address, &part).await.unwrap();
    let limits = [0, 2, 1_000, 1_001, 1_002, 1_003, 1_004, 1_005];
    let batches: Vec<_> =
        limits.windows(2).map(|at| batch(at[0], &numbers(at[0]..at[1]))).collect();
    sink.write(&batches[..3], 0).await.unwrap();
    sink.write(&batches[1..], 0).await.unwrap();
    sink.take_back(2_000, 1).await.unwrap();
    assert!(read().await == numbers(0..1_005) + "other\n");
    sink.take_back(900, 2).await.unwrap();
    sink.write(&[batch(900, "new\n")], 2).await.unwrap();
    assert!(read().await == numbers(0..900) + "new\nother\n");
    sink.take_back(0, 3).await.unwrap();
    assert_eq!(read().await, "other\n");

    let mut wrong = open_sink(&address, &part_with_secret(Path::new("/"), "wrong")).await.unwrap();
    let message = failure(wrong.write(&batches, 3).await);
    assert!(message.contains("SignatureDoesNotMatch") && !message.contains("X-Amz"), "{message}");
    for (path, advice) in [("missing/a", "Create the bucket"), ("private/none", "has no object")] {
        assert_has(&failure(feed(server.address(path), false, Format::Lines).next().await), advice);
    }
}

#[tokio::test]
async fn joined_objects_outlast_a_repetition_also_in_stores_that_differ_from_aws() {
    let (server, part) = (S3::start(), part_with_secret(Path::new("/"), "right"));
    let open = async |path: &str| {
        open_sink(&SinkAddress::S3 { address: server.address(path) }, &part).await.unwrap()
    };
    let read = async |path: &str| {
        feed(server.address(path), false, Format::Lines).read_to_end(true).await.0
    };
    let batches: Vec<_> = (0..12).map(|after| batch(after, &numbers(after..after + 1))).collect();
    for bucket in ["private", "google", "old"] {
        // The node fails each time before it records the write.
        for count in [5, 3, 9, 12] {
            open(bucket).await.write(&batches[..count], 0).await.unwrap();
        }
        assert_eq!(read(&format!("{bucket}/{:020}", 2)).await, numbers(1..5));
        assert_eq!(read(bucket).await, numbers(0..12));
        open(bucket).await.take_back(3, 1).await.unwrap();
        assert_eq!(read(bucket).await, numbers(0..3));
    }
    open("locked").await.write(&batches, 0).await.unwrap();
}

#[test]
fn a_wrong_address_is_refused() {
    for (url, endpoint, access_key, wanted) in [
        ("bucket/a", "https://s3", None, "s3://BUCKET/PREFIX"),
        ("s3://bucket/../a", "https://s3", None, "s3://BUCKET/PREFIX"),
        ("s3://bucket", "s3", None, "The URL is wrong"),
        ("s3://bucket", "https://s3", Some("ann".into()), "Give both"),
    ] {
        let (url, endpoint, region) = (url.into(), endpoint.into(), "us-east-1".into());
        let address = S3Address { url, endpoint, region, access_key, secret_key: None };
        assert_has(&failure(check_sink(&SinkAddress::S3 { address })), wanted);
    }
}
