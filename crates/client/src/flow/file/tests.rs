//! Tests of reading flow files.

use super::*;
use crate::job::program::Program;
use protocol::flow::{FlowSpec, S3Address};
use std::{fs, path::PathBuf};

const SMALL: &str = "[source.a]\nfrom = \"stdin\"\n[stage.b]\nrun = \"dedup\"\nin = \"a\"\n";

/// A directory `my project` with a program, for flow files.
struct Project(tempfile::TempDir);

impl Project {
    fn new() -> Self {
        let project = Self(tempfile::tempdir().unwrap());
        fs::create_dir(project.path("")).unwrap();
        fs::write(project.path("a.wasm"), "program").unwrap();
        project
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().canonicalize().unwrap().join("my project").join(name)
    }

    fn text(&self, name: &str) -> String {
        self.path(name).to_str().unwrap().into()
    }

    fn read(&self, name: &str, content: impl AsRef<[u8]>) -> Result<FlowFile, Failure> {
        fs::write(self.path(name), content).unwrap();
        FlowFile::read(&self.path(name))
    }

    fn spec(&self, content: &str) -> Result<FlowSpec, Failure> {
        let open = |path: &Path| Ok((Program::open(path, None, |_| Ok(()))?, None));
        Ok(self.read("flow.toml", content)?.draft.prepare(&open)?.spec)
    }
}

#[test]
fn every_key_of_a_stage_reaches_its_description() {
    let project = Project::new();
    let spec = project.spec(
        r#"period = "1s"
        order = "2d"
        source.a.from = "http"
        source.b.from = "stdin"
        [stage.s]
        run = "a.wasm"
        in = ["a", "b.dead"]
        key = { a = 2, "b.dead" = "reason" }
        shards = 4
        verify = "2of3"
        early = true
        memory = "256M"
        fuel = 5_000
        wall = "30s"
        state = "100M"
        every = "0s"
        keep = "7d"
        buffer = "1G"
        args = ["-v", 1]
        with = { size = "1m", sum = ["x", "y"], exact = true, limit = 0.50 }
        env = { MODE = "fast" }
        files = "a.wasm"
        rules = "a.wasm"
        labels = { zone = "north" }"#,
    );
    let spec = spec.unwrap();
    assert_eq!((spec.period_ms, spec.order_ms), (1_000, Some(2 * 86_400_000)));
    let stage = &spec.stages["s"];
    let keys: Vec<_> = stage.inputs.iter().map(|input| input.key.as_deref().unwrap()).collect();
    assert_eq!(keys, ["2", "reason"]);
    assert_eq!((stage.shards, stage.verify, stage.early), (4, "2of3".parse().ok(), true));
    let limits =
        Limits { fuel: 5_000, memory_bytes: 256 << 20, output_bytes: 164 << 20, wall_ms: 30_000 };
    assert_eq!((stage.limits, stage.state_bytes, stage.every_ms), (limits, 100 << 20, Some(0)));
    assert_eq!(stage.retention, Retention { keep_ms: 7 * 86_400_000, buffer_bytes: 1 << 30 });
    let code = &stage.code;
    assert_eq!(
        code.arguments.join(" "),
        "-v 1 --size=1m --sum=x --sum=y --exact=true --limit=0.50"
    );
    assert_eq!((code.files["a.wasm"], code.rules), (code.program, Some(code.program)));
    assert_eq!((&*code.environment["MODE"], &*stage.needs.labels["zone"]), ("fast", "north"));
}

#[test]
fn addresses_are_told_apart_and_paths_start_at_the_file() {
    let project = Project::new();
    let spec = project.spec(
        r#"[source]
        files = { from = "./data/*.csv", format = "csv" }
        broker = { from = "mqtt://ann@127.0.0.1/t", password = "secret:mq" }
        tail = { command = ["tail", "-n", 5] }
        [sink]
        days = { in = "files", to = "out/", wait = "agreed", depth = 6 }
        trades = { in = "broker", to = "postgres://127.0.0.1/db" }
        store = { in = "tail", to = "s3://b/p", endpoint = "http://127.0.0.1:9" }"#,
    );
    let FlowSpec { sources, sinks, .. } = spec.unwrap();
    let files = SourceAddress::Files { path: project.text("data/*.csv"), follow: true };
    assert_eq!((&sources["files"].from, sources["files"].format), (&files, Format::Csv));
    assert_eq!(sources["broker"].from.secret(), Some("mq"));
    let directory = project.text("").trim_end_matches('/').into();
    let command = ["tail", "-n", "5"].map(String::from).into();
    assert_eq!(sources["tail"].from, SourceAddress::Program { command, directory });
    assert_eq!(sinks["days"].to, SinkAddress::Files { path: project.text("out/{date}.txt") });
    assert_eq!(sinks["days"].wait, Wait { agreed: true, depth: 6 });
    assert!(
        matches!(&sinks["trades"].to, SinkAddress::Postgres { table, .. } if table == "trades")
    );
    let is_usual = |address: &S3Address| address.region == "us-east-1";
    assert!(matches!(&sinks["store"].to, SinkAddress::S3 { address } if is_usual(address)));
}

#[test]
fn the_name_comes_from_the_key_the_file_or_the_directory() {
    let project = Project::new();
    let name = |file, head: &str| project.read(file, format!("{head}{SMALL}")).unwrap().name;
    assert_eq!(name("a.toml", "name = \"own\"\n").as_deref(), Some("own"));
    assert_eq!(name("trades.v2.toml", "").as_deref(), Some("trades-v2"));
    assert_eq!(name("flow.toml", "").as_deref(), Some("my-project"));
    assert_eq!(name("流.toml", ""), None);
}

#[test]
fn a_file_from_windows_is_the_same_flow() {
    let project = Project::new();
    let expected = project.read("a.toml", SMALL).unwrap();
    assert_eq!(expected.stdin.as_deref(), Some("a"));
    let marked = format!("\u{feff}{}", SMALL.replace('\n', "\r\n"));
    let utf_16: Vec<u8> = marked.encode_utf16().flat_map(u16::to_le_bytes).collect();
    for bytes in [marked.into_bytes(), utf_16] {
        assert_eq!(project.read("a.toml", bytes).unwrap(), expected);
    }
}

#[test]
fn a_mistake_is_named_with_its_line_and_a_remedy() {
    let project = Project::new();
    for (more, expected) in [
        ("shard = 2", "line 6: shard: a stage has no such key\n  did you mean 'shards'?"),
        ("[sinks.x]", "line 6: sinks: a flow has no such key\n  did you mean 'sink'?"),
        ("memory = \"8G\"", "line 6: memory: at most 4G"),
        ("keep = 7", "line 6: keep: '7' is not a duration, because a unit is missing"),
        ("early = \"yes\"", "line 6: early: write true or false"),
        ("key = “id”", "is not a plain quote"),
        ("key = { c = 1 }", "line 6: c: the stage does not read this stream"),
        ("shards = 2", "stage b: several shards need a 'key'"),
        ("rules = \"gone\"", "gone: No such file"),
        ("[stage.c]\nrun = \"windows\"", "did you mean the ready-made stage 'window'?"),
        ("[stage.c]\nrun = \"a.wasm\"", "line 6: c: it lacks the key 'in'"),
        ("[stage.c]\nrun = \"a.wasm\"\nin = \"c\"", "the stages form a cycle"),
        ("[sink]\nin = \"b\"", "line 7: in: this key belongs to no sink"),
        ("[sink.c]\nin = \"b\"\nto = \"{day}\"", "line 8: to: only {date} and {hour}"),
        ("[sink.c]\nin = \"b\"\nto = \"x\"\ntable = \"t\"", "line 9: table: this key has no"),
        ("[source.c]\nfrom = \"d\"\n[sink.e]\nin = \"c\"\nto = \"d/\"", "c would read what"),
        ("[source.c]\nfrom = \"stdin\"", "line 6: c: the source a reads stdin already"),
        ("[source.c]\nfrom = \"gone\"\nfollow = false", "line 7: from: there is no such file"),
        ("[source.c]\ncommand = \"tail -f x\"", "line 7: command: its value must be a list"),
    ] {
        let failure = format!("{:?}", project.spec(&format!("{SMALL}{more}\n")).unwrap_err());
        assert!(failure.contains(expected), "{more}: {failure}");
    }
}

#[test]
fn no_error_repeats_a_password() {
    let project = Project::new();
    for lines in [
        "to = \"postgres://db/x\"\npassword = \"hunter2\"",
        "to = \"postgres://db/x\"\npassword = \"secret:hunter2!\"",
        "to = \"postgres://db/x\"\npassword = hunter2",
        "to = \"postgres://db/x\"\npassword = \"hunter2",
        "to = \"postgres://db/x\"\npasswd = \"hunter2\"",
        "to = \"postgres://ann:hunter2@db/x\"",
        "to = \"mysql://ann:hunter2@db/x\"",
        "to = \"https://example.org\"\ntoken = [\"hunter2\"]",
    ] {
        let failure = project.spec(&format!("{SMALL}[sink.db]\nin = \"b\"\n{lines}\n"));
        let failure = format!("{:?}", failure.unwrap_err());
        assert!(!failure.contains("hunter2"), "{failure}");
    }
}

#[test]
fn the_manual_has_every_key() {
    let manual = include_str!("../../../../../docs/reference/flow-file.md");
    for key in [&FLOW_KEYS[..3], SOURCE_KEYS, STAGE_KEYS, SINK_KEYS].concat() {
        assert!(manual.contains(&format!("`{key}`")), "docs/reference/flow-file.md lacks {key}");
    }
}

#[test]
fn a_flow_does_not_read_what_it_writes() {
    let project = Project::new();
    let flow = |from: &str| {
        project.spec(&format!(
            "source.a.from = '{from}'\nsink.b = {{ in = 'a', to = 'out/{{date}}.txt' }}"
        ))
    };
    for from in ["out", "out/*.txt", "**/2*"] {
        assert!(flow(from).is_err(), "{from}");
    }
    for from in ["*.txt", "out/*.csv"] {
        flow(from).unwrap();
    }
}

#[test]
fn a_mistyped_server_does_not_become_a_file_and_its_password_is_not_repeated() {
    let project = Project::new();
    for to in ["host=db user=ann password=hunter2", "postgres:/ann:hunter2@db/shop", "http"] {
        let flow =
            project.spec(&format!("source.a.from = 'http'\nsink.b = {{ in = 'a', to = '{to}' }}"));
        let failure = format!("{:?}", flow.unwrap_err());
        assert!(failure.contains("URL") && !failure.contains("hunter2"), "{failure}");
    }
}
