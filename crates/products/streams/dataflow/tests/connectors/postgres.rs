//! The sink for PostgreSQL.

use crate::{
    servers::postgres::Postgres,
    support::{assert_has, batch, failure, numbers, outage, part, part_with_secret},
};
use dataflow::{Error, Part, Sink, check_sink, open_sink};
use protocol::flow::SinkAddress;
use std::{
    io::{BufRead, BufReader, Write},
    process::Stdio,
};

fn address(url: &str, table: &str) -> SinkAddress {
    SinkAddress::Postgres { url: url.into(), table: table.into(), password: None }
}

async fn open(server: &Postgres, table: &str) -> Result<Box<dyn Sink>, Error> {
    open_sink(&address(&server.url(), table), &part(server.path())).await
}

#[tokio::test]
async fn each_line_is_stored_once_through_repetitions_rivals_corrections_and_a_crash() {
    let mut server = Postgres::start();
    let (first, second) = tokio::join!(open(&server, "t"), open(&server, "t"));
    let (mut first, mut second) = (first.unwrap(), second.unwrap());
    let (few, many) =
        ([batch(0, &numbers(1..3))], [batch(0, "1\n"), batch(1, &numbers(2..20_001))]);
    assert_eq!(tokio::join!(first.write(&few, 0), second.write(&many, 0)), (Ok(()), Ok(())));
    let summary = "SELECT count(*), max(line) FROM t WHERE data = line::text";
    assert_eq!(server.query(summary), "20000|20000");

    second.take_back(30_000, 1).await.unwrap();
    second.take_back(2, 2).await.unwrap();
    second.write(&[batch(2, "new\n")], 2).await.unwrap();
    first.take_back(2, 2).await.unwrap();
    assert_has(&failure(first.write(&[batch(3, "old\n")], 1).await), "Another machine leads");
    drop(first);

    server.kill();
    outage(second.write(&[batch(3, "lost\n")], 2).await);
    outage(open(&server, "t").await);
    server.restart();
    let mut sink = open(&server, "t").await.unwrap();
    assert_eq!(sink.lines_held(), Some(3));
    assert_has(&failure(sink.write(&[batch(4, "gap\n")], 2).await), "has 3 lines and gets line 5");
    assert_eq!(server.query("SELECT line, data FROM t ORDER BY line"), "1|1\n2|2\n3|new");
}

#[tokio::test]
async fn names_and_lines_stay_text_and_flows_share_a_table() {
    let server = Postgres::start();
    server.query("CREATE SCHEMA \"My schema\"");
    let line = "'); DROP TABLE t; \\N \\. \t \r \" ä";
    let socket = format!(
        "postgres://postgres@/postgres?port={}&host={}",
        server.port(),
        server.path().display()
    );
    let address = address(&socket, "My schema.a\"'\\b");
    for flow_id in ["1", "2'"] {
        let part = Part { flow_id: flow_id.into(), ..part(server.path()) };
        let mut sink = open_sink(&address, &part).await.unwrap();
        sink.write(&[batch(0, &format!("{line}\n\n"))], 0).await.unwrap();
        if flow_id != "1" {
            sink.take_back(0, 1).await.unwrap();
        }
    }
    let rows = "SELECT flow, sink, line, time AT TIME ZONE 'UTC', data \
                FROM \"My schema\".\"a\"\"'\\b\" ORDER BY line";
    let time = "2026-01-31 23:00:00";
    assert_eq!(server.query(rows), format!("trades|out|1|{time}|{line}\ntrades|out|2|{time}|"));
    assert_eq!(
        server.query("SELECT lines FROM \"My schema\".polity_sinks ORDER BY flow_id"),
        "2\n0"
    );
}

#[tokio::test]
async fn a_refusal_of_the_server_comes_with_advice() {
    let server = Postgres::start();
    server.query("CREATE USER ann PASSWORD 'right'; CREATE TABLE other (id int)");
    assert_has(&failure(open(&server, "other").await), "line bigint");
    assert_has(&failure(open(&server, "nowhere.t").await), "Create it");
    let (url, part) = (server.url() + "?sslmode=require", part(server.path()));
    assert_has(&failure(open_sink(&address(&url, "t"), &part).await), "change `sslmode`");

    let ann = address(&server.url().replace("postgres@", "ann@"), "t");
    assert_has(&failure(open_sink(&ann, &part).await), "wants a password");
    let message = failure(open_sink(&ann, &part_with_secret(server.path(), "hunter2")).await);
    assert!(message.contains("polity secret set") && !message.contains("hunter2"), "{message}");
    let part = part_with_secret(server.path(), "right");
    assert_has(&failure(open_sink(&ann, &part).await), "Grant the user");

    open(&server, "t").await.unwrap();
    server.query("GRANT SELECT, INSERT, DELETE ON t TO ann; GRANT SELECT, INSERT, UPDATE ON polity_sinks TO ann");
    let mut sink = open_sink(&ann, &part).await.unwrap();
    sink.write(&[batch(0, "a\nb\n")], 0).await.unwrap();
    sink.take_back(1, 1).await.unwrap();
    assert_eq!(server.query("SELECT data FROM t"), "a");
}

#[tokio::test]
async fn a_writer_that_has_vanished_with_the_lock_is_ended() {
    let server = Postgres::start();
    let mut sink = open(&server, "t").await.unwrap();
    let name = server.query(
        "SELECT application_name FROM pg_stat_activity WHERE application_name LIKE 'polity%'",
    );
    let mut vanished = server.psql().stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    let lock = format!(
        "SET application_name = '{name}'; BEGIN; UPDATE polity_sinks SET lines = 7 RETURNING lines;\n"
    );
    vanished.stdin.as_mut().unwrap().write_all(lock.as_bytes()).unwrap();
    assert_eq!(
        BufReader::new(vanished.stdout.take().unwrap()).lines().next().unwrap().unwrap(),
        "7"
    );
    sink.write(&[batch(0, "a\n")], 0).await.unwrap();
    assert_eq!(server.query("SELECT lines FROM polity_sinks"), "1");
    vanished.wait().unwrap();
}

#[test]
fn a_wrong_address_is_refused() {
    for (url, table, wanted) in [
        ("mysql://a@db/b", "t", "another scheme"),
        ("postgres://a:b@db/b", "t", "has a password"),
        ("postgres://a@/b", "t", "neither a host"),
        ("postgres://a@db/b?sslmode=maybe", "t", "sslmode"),
        ("postgres://a@db/b", "a.b.c", "SCHEMA.TABLE"),
        ("postgres://a@db/b", "", "SCHEMA.TABLE"),
        ("postgres://a@db/b", "polity_sinks", "SCHEMA.TABLE"),
    ] {
        assert_has(&failure(check_sink(&address(url, table))), wanted);
    }
}
