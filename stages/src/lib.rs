//! The ready-made stages of flows, as one WASI program.
//!
//! [`run`] is one step: it loads the state, handles the lines one by one, and saves the state. Nothing
//! else happens between two steps, so the output does not depend on where batches end.

mod aggregate;
mod clock;
mod compute;
mod dedup;
mod event_time;
mod expression;
mod fields;
mod inputs;
mod join;
mod json;
mod key;
mod number;
mod options;
mod output;
mod rules;
mod select;
mod spread;
mod state;
mod time;
mod value;
mod window;
mod zone;

use inputs::{Inputs, Line};
use options::Options;
use output::Output;
use state::{Decoder, Encoder};
use std::{
    fmt,
    io::{self, BufRead, Write},
};

/// The output is written in pieces of about this size.
const WRITE_BYTES: usize = 128 << 10;
const STAGES: &str = "select, window, aggregate, join, dedup and rules";

/// A sentence that says what is wrong with an option, a rule, a state or a line.
type Reason = String;

/// What a step gets besides its lines.
#[derive(Clone, Copy, Default)]
pub struct Step<'a> {
    pub state: Option<&'a [u8]>,
    pub rules: Option<&'a [u8]>,
    /// The rules of the time zone that the option `zone` names.
    pub zone: Option<&'a [u8]>,
    /// Whether all inputs end with this step.
    pub is_last: bool,
}

/// What a step writes besides its lines. An empty file is not written.
#[derive(Debug)]
pub struct Files {
    pub state: Vec<u8>,
    pub late: String,
    pub dead: String,
    pub watermark_ms: Option<i64>,
    /// The fields that the options name and no line of this step has, one on each line.
    pub missing_fields: String,
    /// A likely mistake, and on a second line what to do.
    pub warning: String,
}

#[derive(Debug)]
pub enum Error {
    /// The options, the rules or the state are wrong, whatever the lines are.
    Refused(Reason),
    Io(io::Error),
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Refused(reason) => f.write_str(reason),
            Self::Io(error) => error.fmt(f),
        }
    }
}

impl From<io::Error> for Error {
    fn from(error: io::Error) -> Self {
        Self::Io(error)
    }
}

trait Stage {
    /// Handles a line that meets the condition of `where`. After an error the line is dead.
    fn handle(&mut self, inputs: &Inputs, line: &Line, out: &mut Output) -> Result<(), Reason>;

    /// Writes the results that waited for more lines.
    fn finish(&mut self, _inputs: &Inputs, _out: &mut Output) {}

    fn load(&mut self, state: &mut Decoder) -> Option<()>;

    fn save(&self, state: &mut Encoder);

    fn watermark_ms(&self) -> Option<i64> {
        None
    }
}

/// Runs one step. The first argument is the name of the stage.
pub fn run(
    arguments: &[String],
    step: Step,
    input: impl BufRead,
    mut output: impl Write,
) -> Result<Files, Error> {
    let (mut stage, inputs, settings) = start(arguments, step).map_err(Error::Refused)?;
    let mut out = Output::default();
    for_each_line(input, |bytes| {
        inputs.read(bytes, &mut out, |line, out| stage.handle(&inputs, line, out));
        if out.lines.len() >= WRITE_BYTES {
            output.write_all(out.lines.as_bytes())?;
            out.lines.clear();
        }
        Ok(())
    })?;
    let watermark_ms = stage.watermark_ms();
    if step.is_last {
        stage.finish(&inputs, &mut out);
    }
    output.write_all(out.lines.as_bytes())?;
    output.flush()?;
    let state = state::encode(&settings, |state| stage.save(state));
    let missing_fields = inputs.fields.missing().flat_map(|name| [name, "\n"]).collect();
    let warning = inputs.warning.into_inner().unwrap_or_default();
    Ok(Files { state, late: out.late, dead: out.dead, watermark_ms, missing_fields, warning })
}

/// Builds the stage with its state. Also returns the settings on which the state depends.
fn start(arguments: &[String], step: Step) -> Result<(Box<dyn Stage>, Inputs, String), Reason> {
    let Some((name, arguments)) = arguments.split_first() else {
        return Err(format!("name a stage as the first argument; there are {STAGES}"));
    };
    type Build = fn(&mut Options, &mut Inputs, Step) -> Result<Box<dyn Stage>, Reason>;
    let (known, build): (&[&[&str]], Build) = match name.as_str() {
        "select" => (&[select::OPTIONS], select::build),
        "aggregate" => (&[aggregate::OPTIONS], aggregate::build),
        "window" => (&[window::OPTIONS, event_time::OPTIONS], window::build),
        "join" => (&[join::OPTIONS, event_time::OPTIONS], join::build),
        "dedup" => (&[dedup::OPTIONS, event_time::OPTIONS], dedup::build),
        "rules" => (&[&["by"], event_time::OPTIONS], rules::build),
        _ => return Err(format!("no stage is named {name:?}; there are {STAGES}")),
    };
    if step.rules.is_some() && name != "rules" {
        return Err(format!("the stage {name} reads no rules; only the stage rules does"));
    }
    let known = [&known.concat(), inputs::OPTIONS].concat();
    let mut options = Options::parse(name, arguments, &known)?;
    let mut inputs = Inputs::new(&options, step.zone)?;
    let mut stage = build(&mut options, &mut inputs, step)?;
    // It comes last and only if given, so that states without a zone keep their settings.
    if let Some(zone) = options.one("zone", "a time zone", Some)? {
        options.pin("zone", zone);
    }
    if let Some(bytes) = step.state {
        state::decode(bytes, options.settings(), |state| stage.load(state))?;
    }
    Ok((stage, inputs, options.settings().into()))
}

/// Copies only the lines that lie across two reads. The last line needs no newline.
fn for_each_line(
    mut input: impl BufRead,
    mut handle: impl FnMut(&[u8]) -> io::Result<()>,
) -> io::Result<()> {
    let mut begun = Vec::new();
    loop {
        let bytes = input.fill_buf()?;
        if bytes.is_empty() {
            return if begun.is_empty() { Ok(()) } else { handle(&begun) };
        }
        let mut start = 0;
        for end in memchr::memchr_iter(b'\n', bytes) {
            if begun.is_empty() {
                handle(&bytes[start..end])?;
            } else {
                begun.extend_from_slice(&bytes[..end]);
                handle(&begun)?;
                begun.clear();
            }
            start = end + 1;
        }
        begun.extend_from_slice(&bytes[start..]);
        let length = bytes.len();
        input.consume(length);
    }
}
