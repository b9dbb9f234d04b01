//! The pacer with receivers that refuse sizes and lines, or are slow.

use crate::{
    servers::{http::HttpServer, mosquitto::Mosquitto, postgres::Postgres},
    support::{Feed, assert_has, batch, failure, numbers, part, part_with_secret},
};
use dataflow::{Delivery, Error, Pacer, Part, Setback, Sink, open_sink};
use protocol::flow::{Format, MAX_WRITE_BYTES, SinkAddress, SinkSpec, SourceAddress};
use std::{fs, path::Path};
use tempfile::TempDir;

/// Plays the node for a sink, without its pauses.
struct Writer {
    spec: SinkSpec,
    part: Part,
    pacer: Pacer,
    waiting: Vec<Delivery>,
}

impl Writer {
    fn new(to: SinkAddress, part: Part, text: &str) -> Self {
        let spec = SinkSpec::of("in".into(), to);
        Self { pacer: Pacer::new(&spec), spec, part, waiting: vec![batch(0, text)] }
    }

    async fn open(&self) -> Box<dyn Sink> {
        open_sink(&self.spec.to, &self.part).await.unwrap()
    }

    /// Writes until all lines are done, or the sink has to wait.
    async fn run(&mut self) -> Option<Setback> {
        let mut sink = self.open().await;
        for _ in 0..200 {
            match self.pacer.write(sink.as_mut(), &mut self.waiting, 0).await.setback {
                None if self.waiting.is_empty() => return None,
                None => {}
                Some(Setback::Broken(Error::TooSlow(_) | Error::Unavailable(_))) => {
                    drop(sink);
                    sink = self.open().await;
                }
                setback => return setback,
            }
        }
        panic!("the sink does not get on");
    }

    /// Expects the sink to stop at a line twice, and then lets it skip the line.
    async fn stop_at(&mut self, line: u64, reason: &str) {
        for _ in 0..2 {
            match self.run().await {
                Some(Setback::Line { number, error, .. }) if number == line => {
                    assert_has(&error.to_string(), reason);
                }
                other => panic!("expected line {line}, got {other:?}"),
            }
        }
        self.spec.skip.insert(line);
        self.pacer = Pacer::new(&self.spec);
    }
}

fn table(url: String) -> SinkAddress {
    SinkAddress::Postgres { url, table: "t".into(), password: None }
}

const TABLE: &str = "CREATE TABLE t (flow text, flow_id text, sink text, line bigint, \
                     time timestamptz, data jsonb)";

#[tokio::test]
async fn retry_after_sets_the_pause_and_the_repetition_has_the_same_key() {
    let server = HttpServer::start(None);
    for (path, expected_ms) in [
        ("429", [100, 200]),
        ("429?after=7", [7_000; 2]),
        ("429?after=soon", [100, 200]),
        ("500?after=99999999999", [86_400_000; 2]),
        ("503?after=Sat,+31+Jan+2026+23:01:30+GMT", [90_000; 2]),
        ("503?after=Sat,+31+Jan+2026+22:00:00+GMT", [100, 200]),
    ] {
        let url = format!("http://127.0.0.1:{}/status/{path}", server.port);
        let mut writer =
            Writer::new(SinkAddress::Http { url, token: None }, part(Path::new("/")), "a\n");
        for (after, ms) in (1..).zip(expected_ms) {
            writer.waiting.push(batch(after, "b\n"));
            let Some(Setback::Wait { pause, .. }) = writer.run().await else { panic!("{path}") };
            assert_eq!(pause.as_millis(), ms, "{path}");
            let request = server.requests.recv().unwrap();
            assert_eq!(request.body, "a\nb\n");
            assert_has(&request.headers["idempotency-key"], "/0/1-2");
        }
        assert_eq!(writer.pacer.gap().as_millis(), 50, "refusals in a row count once");
    }
}

#[tokio::test]
async fn a_message_that_the_broker_refuses_is_named_and_its_neighbours_come_once() {
    for limit in ["message_size_limit", "max_packet_size"] {
        let broker = Mosquitto::start_with(&format!("allow_anonymous true\n{limit} 1000"));
        let from = SourceAddress::Mqtt { url: broker.url("t"), password: None };
        let mut feed = Feed::new(from, Format::Lines, broker.path());
        feed.part.name = "in".into();
        feed.open().await.unwrap();
        let to = SinkAddress::Mqtt { url: broker.url("t"), password: None };
        let text = format!("a\nb\n{}\nc\n", "x".repeat(2_000));
        let mut writer = Writer::new(to, part(broker.path()), &text);
        writer.stop_at(3, "too large for the broker").await;
        assert_eq!(writer.run().await, None);
        broker.publish("t", "end\n");
        feed.expect("a\nb\nc\nend\n").await;
    }
}

#[tokio::test]
async fn a_slow_write_is_halved_and_later_writes_grow_again() {
    let server = Postgres::start();
    // The trigger outlasts the timeout for more than 600 rows.
    server.query(&format!(
        "{TABLE}; CREATE FUNCTION slow() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN \
         IF (SELECT count(*) FROM added) > 600 THEN PERFORM pg_sleep(20); END IF; RETURN NULL; END $$; \
         CREATE TRIGGER slow AFTER INSERT ON t REFERENCING NEW TABLE AS added EXECUTE FUNCTION slow(); \
         CREATE USER ann SUPERUSER PASSWORD 'right'; ALTER USER ann SET statement_timeout = '2s'"
    ));
    let (to, part) = (
        table(server.url().replace("postgres@", "ann@")),
        part_with_secret(server.path(), "right"),
    );
    let mut writer = Writer::new(to, part, &numbers(1..1_001));
    assert_eq!(writer.run().await, None);
    let halved = writer.pacer.limit_bytes();
    assert!(halved < MAX_WRITE_BYTES);
    server.query("DROP TRIGGER slow ON t");
    writer.waiting.push(batch(1_000, &numbers(1_001..20_001)));
    assert_eq!(writer.run().await, None);
    assert!(writer.pacer.limit_bytes() > 4 * halved);
    let summary = "SELECT count(*), count(DISTINCT line) FROM t WHERE data::text = line::text";
    assert_eq!(server.query(summary), "20000|20000");
}

#[tokio::test]
async fn refused_rows_are_named_with_and_without_row_level_security() {
    let server = Postgres::start();
    // The position is stored as the release f90a517 stores it.
    server.query(&format!(
        "{TABLE}; CREATE TABLE polity_sinks (flow text NOT NULL, flow_id text, sink text, \
         lines bigint NOT NULL, correction bigint NOT NULL, PRIMARY KEY (flow_id, sink)); \
         INSERT INTO polity_sinks VALUES ('trades', '0123456789abcdef', 'out', 1, 0); \
         CREATE USER ann PASSWORD 'right'; GRANT ALL ON t, polity_sinks TO ann"
    ));
    let (to, part) = (
        table(server.url().replace("postgres@", "ann@")),
        part_with_secret(server.path(), "right"),
    );
    let quoted = r#""it's \\ \" ä""#;
    let mut writer = Writer::new(to, part, &format!("1\n2\noops\n4\n{quoted}\n6\n7\n"));
    writer.stop_at(3, "invalid input syntax").await;
    server.query(
        "ALTER TABLE t ENABLE ROW LEVEL SECURITY; CREATE POLICY reads ON t FOR SELECT USING (true); \
         CREATE POLICY adds ON t FOR INSERT WITH CHECK (data <> '6')",
    );
    writer.stop_at(6, "row-level security").await;
    assert_eq!(writer.run().await, None);
    let rows = || server.query("SELECT line, data FROM t ORDER BY line");
    assert_eq!(rows(), format!("2|2\n4|4\n5|{quoted}\n7|7"));
    assert_has(&failure(writer.open().await.take_back(3, 1).await), "Add a policy");
    server.query("CREATE POLICY deletes ON t FOR DELETE USING (true)");
    writer.open().await.take_back(3, 1).await.unwrap();
    assert_eq!(rows(), "2|2");
}

#[tokio::test]
async fn a_line_that_crashes_the_receiver_is_found() {
    let directory = TempDir::new().unwrap();
    let script = "cat > got; if grep -x 13 got >&2; then exit 1; fi; cat got >> out";
    let to = SinkAddress::Program {
        command: ["sh", "-c", script].map(Into::into).into(),
        directory: directory.path().display().to_string(),
    };
    let mut writer = Writer::new(to, part(directory.path()), &numbers(1..30));
    writer.stop_at(13, "13").await;
    assert_eq!(writer.run().await, None);
    let written = fs::read_to_string(directory.path().join("out")).unwrap();
    assert_eq!(written, numbers(1..13) + &numbers(14..30));
}
