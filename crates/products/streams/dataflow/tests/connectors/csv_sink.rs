//! The sink for files, with `format = "csv"`.

use crate::support::{assert_has, batch, failure, part};
use dataflow::{Sink, open_csv_sink};
use protocol::flow::SinkAddress;
use std::fs;
use tempfile::TempDir;

async fn open(directory: &TempDir, columns: &[&str]) -> Box<dyn Sink> {
    let path = directory.path().join("out.csv").to_str().unwrap().into();
    let columns: Vec<_> = columns.iter().map(|name| name.to_string()).collect();
    open_csv_sink(&SinkAddress::Files { path }, &columns, &part(directory.path())).await.unwrap()
}

fn read(directory: &TempDir) -> String {
    fs::read_to_string(directory.path().join("out.csv")).unwrap()
}

#[tokio::test]
async fn cells_keep_their_values_and_none_is_a_formula() {
    let directory = TempDir::new().unwrap();
    let (mut sink, mut expected) = (open(&directory, &["*"]).await, String::from("'=v\n"));
    let cases = [
        ("-1.50", "-1.50"),
        ("null", r#""""#),
        (r#""a \"b\"; ä""#, r#""a ""b""; ä""#),
        ("[1,2]", r#""[1,2]""#),
        (r#""=1+1""#, "'=1+1"),
        (r#"" @A1""#, "' @A1"),
        (r#""+5""#, "+5"),
        (r#""-""#, "-"),
    ];
    for (after, (json, cell)) in (0..).zip(cases) {
        sink.write(&[batch(after, &format!("{{\"=v\":{json}}}\n"))], 0).await.unwrap();
        expected.extend([cell, "\n"]);
    }
    assert_eq!(read(&directory), expected);
}

#[tokio::test]
async fn restarts_and_corrections_count_rows_and_leave_one_header() {
    let directory = TempDir::new().unwrap();
    let first = batch(0, "{\"z\":1,\"a\\nb\":\"x\"}\n");
    open(&directory, &["*"]).await.write(std::slice::from_ref(&first), 0).await.unwrap();
    let mut sink = open(&directory, &["*"]).await;
    assert_eq!(sink.lines_held(), Some(1));
    sink.write(&[first, batch(1, "{\"a\\nb\":\"\\n\\\"\\n\",\"z\":2}\n{}\n")], 0).await.unwrap();
    assert_eq!(read(&directory), "z,\"a\nb\"\n1,x\n2,\"\n\"\"\n\"\n,\n");
    sink.take_back(1, 1).await.unwrap();
    assert_eq!(read(&directory), "z,\"a\nb\"\n1,x\n");
    sink.take_back(0, 2).await.unwrap();
    sink.write(&[batch(0, "{\"y\":3}\n")], 2).await.unwrap();
    assert_eq!(read(&directory), "y\n3\n");
}

#[tokio::test]
async fn a_line_that_does_not_fit_the_header_is_named_and_waits() {
    let directory = TempDir::new().unwrap();
    fs::write(directory.path().join("out.csv"), "\u{feff}b,a\r\n").unwrap();
    let lines = [batch(0, "{\"a\":1}\n{\"a\":2,\"c\":3}\ntext\n")];
    let refusal = failure(open(&directory, &["*"]).await.write(&lines, 0).await);
    assert!(refusal.starts_with("Line 2 ") && refusal.contains("field \"c\""), "{refusal}");
    let refusal = failure(open(&directory, &["a"]).await.write(&lines, 0).await);
    assert_has(&refusal, "not a JSON object");
    assert_eq!(read(&directory), "\u{feff}b,a\r\n,1\n,2\n");
}
