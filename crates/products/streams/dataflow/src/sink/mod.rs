//! Sinks: they write the lines of a stream to a place outside.

mod files;
mod http;
mod mqtt;
mod pacer;
mod postgres;
mod program;
mod s3;

pub use pacer::{Attempt, Pacer, Setback};

use crate::{Error, Part, count_lines, mqtt::Address, program::Program, s3::Bucket};
use bytes::Bytes;
use chrono::{DateTime, SecondsFormat};
use files::FileSink;
use http::HttpSink;
use mqtt::MqttSink;
use postgres::PostgresSink;
use program::ProgramSink;
use protocol::{
    Time,
    flow::{Offset, SinkAddress},
    port::Answer,
};
use s3::S3Sink;

/// The lines of one batch, or some of them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Delivery {
    /// Lines of the stream before these.
    pub after: u64,
    /// At least one line. Each is UTF-8 without NUL, and ends with `\n`.
    pub text: Bytes,
    /// When the cluster accepted the batch. It is the same in a repeated delivery.
    pub time: Time,
    /// Whether the lines depend on an early result that the replicas have not confirmed.
    pub unverified: bool,
}

impl Delivery {
    fn last_line(&self) -> u64 {
        self.after + count_lines(&self.text)
    }

    /// The offset after each newline.
    fn line_ends(&self) -> impl Iterator<Item = usize> {
        memchr::memchr_iter(b'\n', &self.text).map(|at| at + 1)
    }

    /// The lines without their newlines.
    fn lines(&self) -> impl Iterator<Item = &[u8]> {
        let mut start = 0;
        memchr::memchr_iter(b'\n', &self.text)
            .map(move |end| &self.text[std::mem::replace(&mut start, end + 1)..end])
    }
}

/// A correction is the number of a call of [`Sink::take_back`]; it grows, and is 0 before the first.
/// Flow, sink, correction and the number of a line identify that line forever.
pub trait Sink: Send {
    /// For a sink that holds each line exactly once: how many it had when it was opened. The node
    /// resumes from there, whatever the cluster's log says.
    fn lines_held(&self) -> Option<u64> {
        None
    }

    /// Sets [`Self::lines_held`] before the first write to a new address. `lines` went to earlier
    /// addresses; with 0 the sink is new, and an earlier sink of its name does not count.
    ///
    /// A new sink that must keep the lines of an earlier one returns the time of the last of them.
    /// The node then checks that they are lines of its stream.
    fn start_after(&mut self, _lines: u64) -> Answer<'_, Result<Option<Time>, Error>> {
        Box::pin(async { Ok(None) })
    }

    /// Writes consecutive batches, and returns when they are durable. After a failure the
    /// node may deliver them again, in other groups. A former leader of the cluster may still write
    /// at the same time, even with an earlier correction.
    fn write<'a>(
        &'a mut self,
        batches: &'a [Delivery],
        correction: u64,
    ) -> Answer<'a, Result<(), Error>>;

    /// For a sink whose write can succeed in part: the line up to which the latest one did.
    fn last_acknowledged(&self) -> u64 {
        0
    }

    /// Counts the next line as done without writing it.
    fn skip(&mut self, _line: u64, _correction: u64) -> Answer<'_, Result<(), Error>> {
        Box::pin(async { Ok(()) })
    }

    /// Takes back all lines after the first `kept_lines`, which may be more than the sink has. After a
    /// failure the node may repeat the call.
    fn take_back(&mut self, kept_lines: u64, correction: u64) -> Answer<'_, Result<(), Error>>;

    /// The stream has ended, and the sink has all of it.
    fn close(&mut self) -> Answer<'_, Result<(), Error>> {
        Box::pin(async { Ok(()) })
    }
}

/// Checks an address without connecting to it.
///
/// # Errors
/// If the address is invalid. The message names the expected form.
pub fn check_sink(address: &SinkAddress) -> Result<(), Error> {
    match address {
        SinkAddress::Files { path } => FileSink::check(path),
        SinkAddress::Postgres { url, table, .. } => PostgresSink::check(url, table),
        SinkAddress::Mqtt { url, .. } => Address::parse(url, false).map(drop),
        SinkAddress::Http { url, .. } => crate::http::parse_url(url).map(drop),
        SinkAddress::S3 { address } => Bucket::check(address),
        SinkAddress::Program { command, directory } => Program::check(command, directory),
        SinkAddress::Api {} => Ok(()),
    }
}

/// Connects to a sink.
///
/// # Errors
/// Why the sink cannot be written. A sink of the kind `api` has no connector.
pub async fn open_sink(address: &SinkAddress, part: &Part) -> Result<Box<dyn Sink>, Error> {
    check_sink(address)?;
    Ok(match address {
        SinkAddress::Files { path } => Box::new(FileSink::open(path, None, part).await?),
        SinkAddress::Postgres { url, table, .. } => {
            Box::new(PostgresSink::open(url, table, part).await?)
        }
        SinkAddress::Mqtt { url, .. } => Box::new(MqttSink::open(url, part).await?),
        SinkAddress::Http { url, .. } => Box::new(HttpSink::open(url, part).await?),
        SinkAddress::S3 { address } => {
            Box::new(S3Sink::new(Bucket::open(address, part).await?, part))
        }
        SinkAddress::Program { command, directory } => {
            Box::new(ProgramSink::new(Program::new(command, directory, part), part))
        }
        SinkAddress::Api {} => {
            return Err(Error::Failed("A client reads this sink through the API.".into()));
        }
    })
}

/// Opens a sink that writes CSV with these columns.
///
/// # Errors
/// Why the sink cannot be written. Only files can be CSV.
pub async fn open_csv_sink(
    address: &SinkAddress,
    columns: &[String],
    part: &Part,
) -> Result<Box<dyn Sink>, Error> {
    let SinkAddress::Files { path } = address else {
        return Err(Error::Failed("The node writes CSV only to files.".into()));
    };
    FileSink::check(path)?;
    Ok(Box::new(FileSink::open(path, Some(columns.to_vec()), part).await?))
}

/// Builds the idempotency keys by which a receiver recognises duplicates. Lines count from 1.
#[derive(Clone)]
struct Keys(String);

impl Keys {
    fn of(part: &Part) -> Self {
        Self(format!("{}/{}", part.flow_id, part.name))
    }

    fn of_line(&self, correction: u64, line: u64) -> String {
        format!("{}/{correction}/{line}", self.0)
    }

    fn of_lines(&self, correction: u64, first: u64, last: u64) -> String {
        format!("{}/{correction}/{first}-{last}", self.0)
    }

    fn of_undo(&self, correction: u64) -> String {
        format!("{}/{correction}/undo", self.0)
    }
}

/// Removes the first lines, and returns their size.
fn remove_lines(batches: &mut Vec<Delivery>, count: u64) -> Offset {
    let mut removed = Offset::default();
    batches.retain_mut(|batch| {
        let (lines, end) =
            (1..=count - removed.lines).zip(batch.line_ends()).last().unwrap_or_default();
        removed = removed.plus(Offset { lines, bytes: end as u64 });
        (batch.after, batch.text) = (batch.after + lines, batch.text.slice(end..));
        !batch.text.is_empty()
    });
    removed
}

fn joined(batches: &[Delivery]) -> Bytes {
    match batches {
        [batch] => batch.text.clone(),
        _ => batches.iter().map(|batch| &batch.text[..]).collect::<Vec<_>>().concat().into(),
    }
}

/// The batches without the lines that a sink holds already.
fn not_held(batches: &[Delivery], mut held: u64) -> Result<Vec<Delivery>, Error> {
    let mut rest = Vec::new();
    for batch in batches {
        let Some(known) = held.checked_sub(batch.after) else {
            return Err(Error::Failed(format!(
                "The sink has {held} lines and gets line {}, so lines would be missing. Maybe it was \
                 restored from a backup. The node writes them again if the stream still has them.",
                batch.after + 1
            )));
        };
        let start: usize = batch.lines().take(known as usize).map(|line| line.len() + 1).sum();
        let text = batch.text.slice(start..);
        if !text.is_empty() {
            let after = held;
            held += count_lines(&text);
            rest.push(Delivery { after, text, ..*batch });
        }
    }
    Ok(rest)
}

/// Refuses a former leader, which does not know of the latest correction.
fn check_correction(correction: u64, stored: u64) -> Result<(), Error> {
    if correction >= stored {
        return Ok(());
    }
    Err(Error::Failed(format!(
        "The sink has had correction {stored}, and this machine knows only of {correction}. Another \
         machine leads the cluster and writes to the sink."
    )))
}

/// Such as `2026-01-31T23:59:59.000Z`.
fn utc(time: Time) -> String {
    /// The end of the year 9999.
    const LAST_MS: u64 = 253_402_300_799_999;
    let time = DateTime::from_timestamp_millis(time.0.min(LAST_MS) as i64).unwrap_or_default();
    time.to_rfc3339_opts(SecondsFormat::Millis, true)
}
