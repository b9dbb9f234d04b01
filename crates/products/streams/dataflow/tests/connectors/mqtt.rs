//! The source and the sink for MQTT.

use crate::{
    servers::mosquitto::Mosquitto,
    support::{Feed, assert_has, batch, failure, numbers, outage, part, part_with_secret, text_of},
};
use dataflow::{Delivery, Error, Part, Sink, check_sink, check_source, open_sink};
use protocol::flow::{Format, SinkAddress, SourceAddress, SourceSpec};
use std::{
    fs,
    io::Read,
    process::{Command, Stdio},
};
use tempfile::TempDir;

async fn subscribed(broker: &Mosquitto, topic: &str, format: Format) -> Feed {
    let from = SourceAddress::Mqtt { url: broker.url(topic), password: None };
    let mut feed = Feed::new(from, format, broker.path());
    feed.part.name = "in".into();
    assert_eq!(text_of(&feed.next().await.unwrap()), "");
    feed
}

async fn sink(url: String, part: &Part) -> Result<Box<dyn Sink>, Error> {
    open_sink(&SinkAddress::Mqtt { url, password: None }, part).await
}

#[tokio::test]
async fn a_message_comes_until_the_cluster_has_it_and_never_after_that() {
    let mut broker = Mosquitto::start();
    broker.publish_with(&["-t", "t/kept", "-r", "-m", "retained"], b"");
    let mut feed = subscribed(&broker, "t/#", Format::Lines).await;
    feed.expect("retained\n").await;
    feed.max_bytes = 1;
    broker.publish("t/a", "same\nsame\nsame\nlast\n");
    // The node dies before the cluster accepts the chunk, and then twice before it acknowledges.
    for is_accepted in [false, true, true] {
        let chunk = feed.peek().await.unwrap();
        assert_eq!(text_of(&chunk), "same\n");
        feed.position = Some(chunk.position).filter(|_| is_accepted).or(feed.position);
        feed.close();
    }
    feed.expect("same\nlast\n").await;

    broker.stop();
    outage(feed.next().await);
    outage(feed.next().await);
    broker.restart();
    broker.publish("t/a", "while away\n");
    feed.expect("while away\n").await;
}

#[tokio::test]
async fn a_lost_session_leaves_a_dead_line() {
    let mut broker = Mosquitto::start();
    let mut feed = subscribed(&broker, "t", Format::Csv).await;
    broker.publish("t", "a;b\n1;2\n");
    feed.expect("{\"a\":1,\"b\":2}\n").await;
    feed.close();
    broker.kill();
    broker.restart();
    assert_has(&feed.next().await.unwrap().content.dead[0].reason, "lost the session");
    broker.publish("t", "3;4\n");
    feed.expect("{\"a\":3,\"b\":4}\n").await;
}

#[tokio::test]
async fn a_session_that_is_lost_before_its_first_message_leaves_a_dead_line() {
    let mut broker = Mosquitto::start();
    let mut feed = subscribed(&broker, "t", Format::Lines).await;
    feed.close();
    broker.publish("t", "lost\n");
    broker.kill();
    broker.restart();
    assert_has(&feed.next().await.unwrap().content.dead[0].reason, "lost the session");
}

#[tokio::test]
async fn many_messages_and_a_large_one_pass_from_the_sink_to_the_source() {
    let broker = Mosquitto::start();
    let mut feed = subscribed(&broker, "t", Format::Lines).await;
    let mut sink = sink(broker.url("t"), &part(broker.path())).await.unwrap();
    let text = numbers(0..10_000) + &"x".repeat(5 << 20) + "\n";
    sink.write(&[batch(0, &text)], 0).await.unwrap();
    sink.close().await.unwrap();
    let chunk = feed.peek().await.unwrap();
    assert!(
        text_of(&chunk).lines().count() > 20,
        "the broker's default caps the messages in flight"
    );
    feed.position = Some(chunk.position.clone());
    feed.close();
    feed.expect(&text[chunk.content.lines.len()..]).await;
}

/// The messages fill the socket, and the broker's shortest keep-alive makes a ping due in 3 s.
#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_source_that_is_not_read_keeps_its_connection() {
    let broker = Mosquitto::start_with("allow_anonymous true\nmax_keepalive 10\nlog_type debug");
    let mut feed = subscribed(&broker, "t", Format::Lines).await;
    let text = ("x".repeat(1 << 20) + "\n").repeat(12);
    broker.publish("t", &text);
    broker.await_log(|line| line.contains("Received PINGREQ from p0123")).unwrap();
    feed.expect(&text).await;
}

#[tokio::test]
async fn the_sink_sends_keys_and_corrections() {
    let broker = Mosquitto::start();
    let mut reader = broker.client("mosquitto_sub");
    reader.args(["-V", "5", "-t", "t/#", "-C", "3", "-W", "120", "-F", "%t %p %P"]);
    let mut reader = reader.stdout(Stdio::piped()).spawn().unwrap();
    broker.await_subscription("t/#");
    let mut sink = sink(broker.url("t"), &part(broker.path())).await.unwrap();
    sink.write(&[batch(4, "a\n"), Delivery { unverified: true, ..batch(5, "b\n") }], 0)
        .await
        .unwrap();
    sink.take_back(5, 1).await.unwrap();
    let mut messages = String::new();
    reader.stdout.take().unwrap().read_to_string(&mut messages).unwrap();
    reader.wait().unwrap();
    assert_eq!(
        messages,
        "t a polity-key:0123456789abcdef/out/0/5\n\
         t b polity-key:0123456789abcdef/out/0/6 polity-unverified:1\n\
         t/undo {\"kept_lines\":5,\"correction\":1} polity-key:0123456789abcdef/out/1/undo\n"
    );
}

#[tokio::test]
async fn a_refusal_of_the_broker_comes_with_advice() {
    let directory = TempDir::new().unwrap();
    let (passwords, rights) = (directory.path().join("passwords"), directory.path().join("rights"));
    let mut add = Command::new("mosquitto_passwd");
    assert!(
        add.args(["-c", "-b"]).arg(&passwords).args(["a@b", "right"]).status().unwrap().success()
    );
    fs::write(&rights, "user a@b\ntopic readwrite t\n").unwrap();
    let (passwords, rights) = (passwords.display(), rights.display());
    let settings = format!("password_file {passwords}\nacl_file {rights}\nmax_packet_size 200");
    let broker = Mosquitto::start_with(&settings);
    let url = |topic| broker.url(topic).replace("//", "//a%40b@");
    let wrong = part_with_secret(broker.path(), "wrong");
    assert_has(&failure(sink(url("t"), &wrong).await), "polity secret set");
    let part = part_with_secret(broker.path(), "right");
    let mut allowed = sink(url("t"), &part).await.unwrap();
    allowed.write(&[batch(0, "a\n")], 0).await.unwrap();
    let long = [batch(1, &("x".repeat(200) + "\n"))];
    assert_has(&failure(allowed.write(&long, 0).await), "Raise its limit");
    let mut other = sink(url("other"), &part).await.unwrap();
    assert_has(&failure(other.write(&[batch(0, "a\n")], 0).await), "Allow the user");
}

#[test]
fn a_wrong_url_is_refused() {
    let source =
        |url: &str| SourceSpec::of(SourceAddress::Mqtt { url: url.into(), password: None });
    for (url, wanted) in [
        ("http://a/t", "another scheme"),
        ("mqtt://a", "no valid topic"),
        ("mqtt:///t", "no host"),
        ("mqtt://a:b/t", "port"),
        ("mqtt://a:b@c/t", "has a password"),
        ("mqtt://a;cafile=%2Fca/t", "Write mqtts://"),
        ("mqtts://a;insecure/t", "Only cafile"),
        ("mqtt://a/#/t", "one level"),
    ] {
        assert_has(&failure(check_source(&source(url))), wanted);
    }
    let url = "mqtts://[::1]/+/t";
    assert_eq!(check_source(&source(url)), Ok(()));
    assert_has(&failure(check_sink(&SinkAddress::Mqtt { url: url.into(), password: None })), "`+`");
}
