//! Flows: sources, stages and sinks that are connected by streams of lines.
//!
//! A stream is a log of [`Batch`]es. A stage turns streams into another one, step by step, and each
//! step is a task of a standing order for each shard. Decision 40 has the reasons.

mod batch;
mod check;
mod connector;
mod s3_address;
mod spec;

pub use batch::{Batch, Offset, Origin, Span, StageStep, StateFile, StepTask};
pub use check::{FlowError, check_name};
pub use connector::{Format, S3Address, SinkAddress, SourceAddress};
pub use spec::{
    FlowSpec, OrderTerms, Retention, SinkSpec, SourceSpec, StageCode, StageInput, StageSpec, Wait,
};

/// Bytes of one line, with its newline.
pub const LINE_BYTES: usize = 16 << 20;
/// Sources, stages and sinks of one flow together.
pub const PARTS: usize = 256;
/// Streams that one stage reads.
pub const STAGE_INPUTS: usize = 16;
/// Shards of one stage.
pub const SHARDS: u16 = 64;
/// The size of one write of a sink, unless it is a single line.
pub const MAX_WRITE_BYTES: u64 = 8 << 20;
/// Lines that a sink can be told to skip.
const MAX_SKIPPED_LINES: usize = 10_000;
/// Lines of a source for which a sink can wait.
pub const DEPTH: u32 = 1_000;
/// Bytes of the text with which a source remembers how far it has read.
pub const POSITION_BYTES: usize = 64 << 10;
/// Bytes of the state of one shard that a stage may allow.
pub const STATE_BYTES: u64 = 512 << 20;
/// Characters of the name of a flow, a part of it, or a secret.
pub const NAME_CHARS: usize = 63;

/// The file in which a program keeps its state between steps.
pub const STATE_FILE: &str = "state";
/// The file in which a program finds the rules of its stage.
pub const RULES_FILE: &str = "rules";
/// The file for lines that came too late, and the ending of the stream that has them.
pub const LATE: &str = "late";
/// The file for lines that cannot be processed, and the ending of the stream that has them.
pub const DEAD: &str = "dead";
/// The file in which a program can report its watermark, in milliseconds since 1970.
pub const WATERMARK_FILE: &str = "watermark";
/// The file in which a program can warn its owner: a line with the message, and one with advice.
pub const WARNING_FILE: &str = "warning";
/// The file in which a program can list the fields that it uses and no line of the step had.
pub const MISSING_FIELDS_FILE: &str = "missing-fields";
/// Stands for all other fields in [`SinkSpec::csv_columns`].
pub const OTHER_COLUMNS: &str = "*";
/// The first rules whose nodes all know CSV sinks, `skip`, `max_write` and the remarks of steps.
pub const CSV_AND_REMARKS_RULES: u32 = 8;
/// The ending of the stage that runs other code beside a stage.
pub const TRIAL: &str = "trial";
/// The environment variable that is `1` in the last step of a stage whose inputs have ended.
pub const END_VARIABLE: &str = "POLITY_STREAM_END";

/// The name of something that belongs to a source or a stage, such as `minute.late`.
pub fn side_name(part: &str, ending: &str) -> String {
    format!("{part}.{ending}")
}

/// The source or stage that writes a stream.
pub fn producer_of(stream: &str) -> &str {
    let side = stream.rsplit_once('.').filter(|(_, ending)| [LATE, DEAD].contains(ending));
    side.map_or(stream, |(part, _)| part)
}
