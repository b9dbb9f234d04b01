//! Sources: they read lines from outside, and report their position.

mod files;
mod mqtt;
mod program;
mod s3;

use crate::{Decoded, Error, Part, mqtt::Address, program::Program, s3::Bucket};
pub use files::Loss;
use files::{FileSource, Selection};
use mqtt::MqttSource;
use program::ProgramSource;
use protocol::{
    flow::{SourceAddress, SourceSpec},
    port::Answer,
};
use s3::S3Source;
use serde::{Serialize, de::DeserializeOwned};

/// The lines that a source has read since its previous chunk.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Chunk {
    pub content: Decoded,
    /// A source that is reopened with this text resumes after this chunk. At most
    /// [`protocol::flow::POSITION_BYTES`]; the cluster's log gets it with every chunk.
    pub position: String,
    /// Where the chunk was read, for people, such as `trades.csv, from byte 4096`.
    pub origin: String,
    /// Whether nothing will follow.
    pub ended: bool,
}

pub trait Source: Send {
    /// Waits for input, and returns all that has arrived: about `max_bytes` at most, or
    /// one longer line. The node drops the source if it stops waiting.
    fn next(&mut self, max_bytes: usize) -> Answer<'_, Result<Chunk, Error>>;

    /// The cluster has accepted the previous chunk with its position, so the sender may forget it. The
    /// node calls this between any two calls of [`Self::next`].
    fn accepted(&mut self) -> Answer<'_, Result<(), Error>>;
}

/// Checks an address without connecting to it.
///
/// # Errors
/// If the address is invalid. The message names the expected form.
pub fn check_source(spec: &SourceSpec) -> Result<(), Error> {
    match &spec.from {
        SourceAddress::Files { path, .. } => Selection::new(path).map(drop),
        SourceAddress::Mqtt { url, .. } => Address::parse(url, true).map(drop),
        SourceAddress::S3 { address, .. } => Bucket::check(address),
        SourceAddress::Program { command, directory } => Program::check(command, directory),
        SourceAddress::Api {} => Ok(()),
    }
}

/// Connects to a source, which resumes after the chunk with this position.
///
/// # Errors
/// Why the source cannot be read. A source of the kind `api` has no connector.
pub async fn open_source(
    spec: &SourceSpec,
    part: &Part,
    position: Option<&str>,
) -> Result<Box<dyn Source>, Error> {
    check_source(spec)?;
    let format = spec.format;
    Ok(match &spec.from {
        SourceAddress::Files { path, follow } => {
            Box::new(FileSource::open(path, *follow, format, part, position).await?)
        }
        SourceAddress::Mqtt { url, .. } => {
            Box::new(MqttSource::open(url, format, part, position).await?)
        }
        SourceAddress::S3 { address, follow } => {
            let bucket = Bucket::open(address, part).await?;
            Box::new(S3Source::open(bucket, *follow, format, position).await?)
        }
        SourceAddress::Program { command, directory } => {
            let program = Program::new(command, directory, part);
            Box::new(ProgramSource::open(&program, format, position)?)
        }
        SourceAddress::Api {} => {
            return Err(Error::Failed("Clients write to this source through the API.".into()));
        }
    })
}

fn encode_position(position: &impl Serialize) -> String {
    serde_json::to_string(position).expect("a position has only texts, numbers and lists")
}

fn decode_position<P: DeserializeOwned + Default>(position: Option<&str>) -> Result<P, Error> {
    position.map_or_else(|| Ok(P::default()), serde_json::from_str).map_err(damaged)
}

fn damaged(error: impl std::fmt::Display) -> Error {
    Error::Failed(format!(
        "The source cannot read its position ({error}). Upgrade this node, or start the flow over."
    ))
}
