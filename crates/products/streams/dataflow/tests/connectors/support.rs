//! Plays the node for a connector.

use dataflow::{Chunk, Delivery, Error, Part, Source, open_source};
use protocol::{
    Time,
    flow::{Format, POSITION_BYTES, SourceAddress, SourceSpec},
};
use std::{ops::Range, path::Path, process::Command, time::Duration};

/// 2026-01-31 23:00 UTC.
pub(crate) const EVENING: Time = Time(1_769_900_400_000);
/// A test fails if an event takes this long.
pub(crate) const DEADLINE: Duration = Duration::from_secs(120);
const CHILD_VARIABLE: &str = "CONNECTORS_TEST_CHILD";

pub(crate) fn part(directory: &Path) -> Part {
    Part {
        flow: "trades".into(),
        flow_id: "0123456789abcdef".into(),
        name: "out".into(),
        directory: directory.join(".part"),
        secret: None,
    }
}

pub(crate) fn part_with_secret(directory: &Path, secret: &str) -> Part {
    Part { secret: Some(secret.to_string().into()), ..part(directory) }
}

pub(crate) fn batch(after: u64, text: &str) -> Delivery {
    Delivery { after, text: text.to_string().into(), time: EVENING, unverified: false }
}

/// A line for each number.
pub(crate) fn numbers(range: Range<u64>) -> String {
    range.map(|number| format!("{number}\n")).collect()
}

/// The message of an error that must last until somebody changes something.
#[track_caller]
pub(crate) fn failure<T>(result: Result<T, Error>) -> String {
    match result.err() {
        Some(Error::Failed(message) | Error::Rejected(message)) => message,
        other => panic!("expected a lasting failure, got {other:?}"),
    }
}

/// The message of an error that must be temporary.
#[track_caller]
pub(crate) fn outage<T>(result: Result<T, Error>) -> String {
    match result.err() {
        Some(
            Error::Unavailable(message) | Error::Deferred { message, .. } | Error::TooSlow(message),
        ) => message,
        other => panic!("expected a passing failure, got {other:?}"),
    }
}

#[track_caller]
pub(crate) fn assert_has(text: &str, wanted: &str) {
    assert!(text.contains(wanted), "{wanted:?} is not in {text:?}");
}

/// Runs the current test again in a process of its own, in which [`child_argument`] is `argument`.
/// `setup` is a command of the shell that runs before it.
pub(crate) fn child_test(setup: &str, argument: &str) -> Command {
    let test = std::thread::current().name().unwrap().to_string();
    let mut command = Command::new("sh");
    command.args(["-c", &format!("{setup}; exec \"$@\""), "sh"]);
    command.arg(std::env::current_exe().unwrap()).args(["--exact", &test]);
    command.env(CHILD_VARIABLE, argument);
    command
}

pub(crate) fn child_argument() -> Option<String> {
    std::env::var(CHILD_VARIABLE).ok()
}

/// A source with the position that the cluster has accepted.
pub(crate) struct Feed {
    pub(crate) spec: SourceSpec,
    pub(crate) part: Part,
    pub(crate) position: Option<String>,
    pub(crate) max_bytes: usize,
    source: Option<Box<dyn Source>>,
}

impl Feed {
    pub(crate) fn new(from: SourceAddress, format: Format, directory: &Path) -> Self {
        let spec = SourceSpec { format, ..SourceSpec::of(from) };
        Self { spec, part: part(directory), position: None, max_bytes: 1 << 20, source: None }
    }

    pub(crate) async fn open(&mut self) -> Result<&mut Box<dyn Source>, Error> {
        if self.source.is_none() {
            self.source =
                Some(open_source(&self.spec, &self.part, self.position.as_deref()).await?);
        }
        Ok(self.source.as_mut().unwrap())
    }

    /// Drops the source. The next call opens it again.
    pub(crate) fn close(&mut self) {
        self.source = None;
    }

    /// The next chunk, which the cluster does not accept.
    pub(crate) async fn peek(&mut self) -> Result<Chunk, Error> {
        let max_bytes = self.max_bytes;
        let next = self.open().await?.next(max_bytes);
        let chunk = tokio::time::timeout(DEADLINE, next).await.expect("a chunk comes");
        if let Ok(chunk) = &chunk {
            assert!(chunk.position.len() <= POSITION_BYTES);
        }
        chunk.inspect_err(|_| self.close())
    }

    pub(crate) async fn next(&mut self) -> Result<Chunk, Error> {
        let chunk = self.peek().await?;
        self.position = Some(chunk.position.clone());
        self.open().await?.accepted().await.inspect_err(|_| self.close())?;
        Ok(chunk)
    }

    /// Reads until it has as many bytes as `expected`, and compares them.
    pub(crate) async fn expect(&mut self, expected: &str) {
        let mut text = String::new();
        while text.len() < expected.len() {
            let chunk = self.next().await.unwrap();
            assert_eq!(chunk.content.dead, []);
            text += &text_of(&chunk);
            assert!(!chunk.ended || text.len() >= expected.len(), "it ends after {text:?}");
        }
        assert!(text == expected, "{:.300?} in place of {:.300?}", text, expected);
    }

    /// All lines up to the end, and the reasons of the dead ones. `reopens` after each chunk.
    pub(crate) async fn read_to_end(&mut self, reopens: bool) -> (String, Vec<String>) {
        let (mut text, mut reasons) = (String::new(), Vec::new());
        loop {
            let chunk = self.next().await.unwrap();
            text += &text_of(&chunk);
            reasons.extend(chunk.content.dead.into_iter().map(|dead| dead.reason));
            if chunk.ended {
                return (text, reasons);
            }
            if reopens {
                self.close();
            }
        }
    }
}

pub(crate) fn text_of(chunk: &Chunk) -> String {
    String::from_utf8(chunk.content.lines.clone()).unwrap()
}
