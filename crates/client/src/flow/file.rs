//! Reads flow files. `docs/reference/flow-file.md` lists their keys.

use super::{
    addresses::{self, STDIN, STDOUT, absolute},
    code::{CodeDraft, StageProgram},
    draft::{FlowDraft, StageDraft, default_output_bytes},
    section::{Document, Field, Section},
};
use crate::{failure::Failure, job::argument, text, text_file};
use glob::{MatchOptions, Pattern};
use protocol::{
    Limits,
    flow::{
        Format, NAME_CHARS, OTHER_COLUMNS, Retention, SinkAddress, SinkSpec, SourceAddress,
        SourceSpec, StageInput, Wait, check_name,
    },
    limits::{TASK_MEMORY_BYTES, TASK_OUTPUT_BYTES, TASK_WALL_MS},
};
use std::{collections::BTreeSet, env, path::Path, str::FromStr};

/// The largest flow file.
const FILE_BYTES: u64 = 4 << 20;

const FLOW_KEYS: &[&str] = &["name", "period", "order", "source", "stage", "sink"];
#[rustfmt::skip]
const SOURCE_KEYS: &[&str] = &[
    "from", "command", "follow", "format", "undo", "password", "endpoint", "region", "access_key",
    "secret_key", "keep", "buffer", "cafile", "certfile", "keyfile",
];
#[rustfmt::skip]
const STAGE_KEYS: &[&str] = &[
    "run", "in", "key", "shards", "verify", "early", "memory", "fuel", "output", "wall", "state",
    "every", "keep", "buffer", "args", "with", "env", "files", "requirements", "rules", "labels",
    "owners", "class", "price",
];
#[rustfmt::skip]
const SINK_KEYS: &[&str] = &[
    "in", "to", "command", "table", "password", "token", "endpoint", "region", "access_key",
    "secret_key", "wait", "depth", "max_write", "skip", "format", "columns",
    "cafile", "certfile", "keyfile",
];

/// What a flow file says.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct FlowFile {
    /// `None` if the file has no key `name`, and its path gives no name either.
    pub name: Option<String>,
    pub draft: FlowDraft,
    /// The source that reads the stdin of the command that runs the flow.
    pub stdin: Option<String>,
    /// The sink that writes to its stdout.
    pub stdout: Option<String>,
}

impl FlowFile {
    /// # Errors
    /// The first thing that is wrong, with its line.
    pub fn read(path: &Path) -> Result<Self, Failure> {
        let text = text_file::read(path, FILE_BYTES)?;
        // The same file must give the same flow, from whichever directory the user names it.
        let dir = disk::parent_dir(path).canonicalize().map_err(|e| Failure::file(path, &e))?;
        let mut root = Document { text: &text, path }.root(FLOW_KEYS)?;
        let named = |field: &Field<'_>| field.parse(|name| check_name(name).map(|()| name.into()));
        let name = root.get("name", named)?.or_else(|| name_of_path(path, &dir));
        let mut file = Self { name, ..Self::default() };
        let spec = &mut file.draft.spec;
        spec.period_ms = root.get("period", Field::duration_ms)?.unwrap_or(spec.period_ms);
        spec.order_ms = root.get("order", Field::duration_ms)?;
        for (name, section) in parts(&mut root, "source", SOURCE_KEYS)? {
            file.add_source(name, section, &dir)?;
        }
        for (name, section) in parts(&mut root, "stage", STAGE_KEYS)? {
            file.draft.stages.insert(name, stage(section, &dir)?);
        }
        for (name, section) in parts(&mut root, "sink", SINK_KEYS)? {
            file.add_sink(name, section, &dir)?;
        }
        Ok(file)
    }

    fn add_source(
        &mut self,
        name: String,
        mut section: Section<'_>,
        dir: &Path,
    ) -> Result<(), Failure> {
        let (from, is_stdin) = addresses::source(&mut section, dir)?;
        if is_stdin && let Some(other) = self.stdin.replace(name.clone()) {
            return Err(section.failure(format!("the source {other} reads {STDIN} already")));
        }
        let source = SourceSpec {
            from,
            format: section.get("format", |field| field.parse(parse_format))?.unwrap_or_default(),
            undo: section.get("undo", Field::text)?,
            retention: retention(&mut section)?,
        };
        self.draft.spec.sources.insert(name, source);
        section.finish()
    }

    fn add_sink(
        &mut self,
        name: String,
        mut section: Section<'_>,
        dir: &Path,
    ) -> Result<(), Failure> {
        let input = section.require("in", "SOURCE_OR_STAGE")?.text()?;
        let (to, is_stdout) = addresses::sink(&mut section, &name, dir)?;
        if is_stdout && let Some(other) = self.stdout.replace(name.clone()) {
            return Err(section.failure(format!("the sink {other} writes to {STDOUT} already")));
        }
        if let Some(source) = self.source_that_reads(&to) {
            return Err(section
                .failure(format!("the source {source} would read what this sink writes"))
                .next("let the sink write to another directory"));
        }
        let agreed = section.get("wait", |field| match field.text()?.as_str() {
            "agreed" => Ok(true),
            _ => Err(field.failure("write \"agreed\", or remove the line")),
        })?;
        let depth = section.get("depth", whole_number)?.unwrap_or_default();
        let wait = Wait { agreed: agreed.unwrap_or_default(), depth };
        let max_write_bytes = section.get("max_write", size)?;
        let skip = section.get("skip", line_numbers)?.unwrap_or_default();
        let csv_columns =
            csv_columns(&mut section, is_stdout || matches!(to, SinkAddress::Files { .. }))?;
        let sink = SinkSpec { input, to, wait, max_write_bytes, skip, csv_columns };
        self.draft.spec.sinks.insert(name, sink);
        section.finish()
    }

    /// The source that names the file of a sink, its directory, or a pattern for it.
    fn source_that_reads(&self, sink: &SinkAddress) -> Option<&String> {
        let SinkAddress::Files { path: written } = sink else { return None };
        let reads = |source: &SourceSpec| match &source.from {
            SourceAddress::Files { path, .. } => {
                let example = written.replace("{date}", "2000-01-01").replace("{hour}", "00");
                let options =
                    MatchOptions { require_literal_separator: true, ..MatchOptions::new() };
                path == written
                    || Path::new(written).parent() == Some(Path::new(path))
                    || Pattern::new(path)
                        .is_ok_and(|pattern| pattern.matches_with(&example, options))
            }
            _ => false,
        };
        self.draft.spec.sources.iter().find(|(_, source)| reads(source)).map(|(name, _)| name)
    }
}

fn csv_columns(sink: &mut Section<'_>, can_be_csv: bool) -> Result<Option<Vec<String>>, Failure> {
    let format = sink.get("format", |field| match field.parse(parse_format)? {
        Format::Csv if !can_be_csv => {
            Err(field.failure("only files and stdout can be CSV").next("remove the line"))
        }
        format => Ok(format),
    })?;
    match (format.unwrap_or_default(), sink.take("columns")) {
        (Format::Csv, Some(columns)) => columns.scalars().map(Some),
        (Format::Csv, None) => Ok(Some(vec![OTHER_COLUMNS.into()])),
        (Format::Lines, Some(columns)) => {
            Err(columns.failure("only CSV has columns").next("add the line: format = \"csv\""))
        }
        (Format::Lines, None) => Ok(None),
    }
}

/// Reads `lines` or `csv`.
pub fn parse_format(text: &str) -> Result<Format, String> {
    match text.to_ascii_lowercase().as_str() {
        "lines" => Ok(Format::Lines),
        "csv" => Ok(Format::Csv),
        _ => Err("the formats are lines, also for JSON lines, and csv".into()),
    }
}

/// The stem of the file, or for `flow.toml` the name of its directory, with `-` for characters that
/// a name cannot have.
fn name_of_path(path: &Path, dir: &Path) -> Option<String> {
    let stem = path.file_stem()?;
    let stem = if stem.eq_ignore_ascii_case("flow") { dir.file_name()? } else { stem };
    let plain = |c: char| if c.is_ascii_alphanumeric() || c == '_' { c } else { '-' };
    let name: String = stem.to_string_lossy().chars().map(plain).take(NAME_CHARS).collect();
    Some(name.trim_matches('-').to_string()).filter(|name| !name.is_empty())
}

/// The tables `[kind.NAME]` with their names.
fn parts<'a>(
    root: &mut Section<'a>,
    kind: &str,
    keys: &[&str],
) -> Result<Vec<(String, Section<'a>)>, Failure> {
    let part = |field: Field<'a>| {
        if !field.is_table() {
            return Err(field
                .failure(format!("this key belongs to no {kind}"))
                .next(format!("begin each {kind} with a line that names it: [{kind}.NAME]")));
        }
        check_name(&field.key).map_err(|error| field.failure(error))?;
        Ok((field.key.clone(), field.section(&format!("a {kind}"), keys)?))
    };
    root.get(kind, Field::fields)?.unwrap_or_default().into_iter().map(part).collect()
}

fn stage(mut section: Section<'_>, dir: &Path) -> Result<StageDraft, Failure> {
    let mut stage = StageDraft::of(code(&mut section, dir)?, inputs(&mut section)?);
    stage.owners = section.get("owners", Field::scalars)?.unwrap_or_default();
    let spec = &mut stage.spec;
    spec.shards = section.get("shards", whole_number)?.unwrap_or(spec.shards);
    spec.verify = section.get("verify", |field| field.parse(str::parse))?;
    spec.early = section.get("early", Field::flag)?.unwrap_or(spec.early);
    spec.state_bytes = section.get("state", size)?.unwrap_or(spec.state_bytes);
    spec.limits = limits(&mut section, spec.state_bytes)?;
    spec.every_ms = section.get("every", Field::duration_ms)?;
    spec.retention = retention(&mut section)?;
    spec.price = section.get("price", |field| field.parse(str::parse))?;
    spec.needs.labels = section.get("labels", labels)?.into_iter().flatten().collect();
    spec.needs.class = section.get("class", |field| field.parse(str::parse))?.unwrap_or_default();
    section.finish().map(|()| stage)
}

fn code(section: &mut Section<'_>, dir: &Path) -> Result<CodeDraft, Failure> {
    let run = section.require("run", "minute.py")?;
    let program = StageProgram::find(&run.text()?, |typed| absolute(typed, dir))
        .map_err(|failure| Failure { next: failure.next, ..run.failure(failure.message) })?;
    let path = |field: &Field<'_>| Ok(absolute(&field.text()?, dir));
    let files = section.get("files", Field::scalars)?.unwrap_or_default();
    Ok(CodeDraft {
        run: Some(program),
        args: section.get("args", Field::scalars)?.unwrap_or_default(),
        with: section.get("with", options)?.unwrap_or_default(),
        env: section.get("env", variables)?.unwrap_or_default(),
        files: files.iter().map(|file| absolute(file, dir)).collect(),
        requirements: section.get("requirements", path)?,
        rules: section.get("rules", path)?,
    })
}

fn inputs(section: &mut Section<'_>) -> Result<Vec<StageInput>, Failure> {
    let streams = section.require("in", "SOURCE_OR_STAGE")?.scalars()?;
    let mut inputs: Vec<_> =
        streams.into_iter().map(|stream| StageInput { stream, key: None }).collect();
    let Some(key) = section.take("key") else { return Ok(inputs) };
    if !key.is_table() {
        let key = key.scalar()?;
        inputs.iter_mut().for_each(|input| input.key = Some(key.clone()));
        return Ok(inputs);
    }
    for field in key.fields()? {
        let input = inputs.iter_mut().find(|input| input.stream == field.key).ok_or_else(|| {
            field
                .failure("the stage does not read this stream")
                .next("use the names of 'in'; put a name with a dot in quotes")
        })?;
        input.key = Some(field.scalar()?);
    }
    Ok(inputs)
}

fn limits(section: &mut Section<'_>, state_bytes: u64) -> Result<Limits, Failure> {
    let size_up_to = |most: u64| {
        move |field: &Field<'_>| match size(field)? {
            bytes if bytes <= most => Ok(bytes),
            _ => Err(field.failure(format!("at most {} are possible", text::size_arg(most)))),
        }
    };
    let time = |field: &Field<'_>| match field.parse(text::parse_duration).map(text::as_ms)? {
        ms if ms <= TASK_WALL_MS => Ok(ms),
        _ => Err(field.failure("a step can take a day at most")),
    };
    let usual = Limits::default();
    let memory_bytes = section.get("memory", size_up_to(TASK_MEMORY_BYTES))?;
    let output_bytes = section.get("output", size_up_to(TASK_OUTPUT_BYTES))?;
    Ok(Limits {
        fuel: section.get("fuel", |field| field.parse(text::parse_count))?.unwrap_or(usual.fuel),
        memory_bytes: memory_bytes.unwrap_or(usual.memory_bytes),
        output_bytes: output_bytes.unwrap_or(default_output_bytes(state_bytes)),
        wall_ms: section.get("wall", time)?.unwrap_or(usual.wall_ms),
    })
}

fn retention(section: &mut Section<'_>) -> Result<Retention, Failure> {
    let usual = Retention::default();
    Ok(Retention {
        keep_ms: section.get("keep", Field::duration_ms)?.unwrap_or(usual.keep_ms),
        buffer_bytes: section.get("buffer", size)?.unwrap_or(usual.buffer_bytes),
    })
}

fn size(field: &Field<'_>) -> Result<u64, Failure> {
    field.parse(text::parse_size)
}

fn line_numbers(field: &Field<'_>) -> Result<BTreeSet<u64>, Failure> {
    let numbers: Result<_, _> = field.scalars()?.iter().map(|text| text.parse::<u64>()).collect();
    numbers.map_err(|_| field.failure("write the numbers of lines, such as [3, 17]"))
}

fn whole_number<T: FromStr>(field: &Field<'_>) -> Result<T, Failure> {
    field.parse(|typed| typed.parse().map_err(|_| "its value must be a small whole number"))
}

/// The entries of a table, with one pair for each value of a list.
fn options(table: &Field<'_>) -> Result<Vec<(String, String)>, Failure> {
    let mut options = Vec::new();
    for field in table.fields()? {
        options.extend(field.scalars()?.into_iter().map(|value| (field.key.clone(), value)));
    }
    Ok(options)
}

/// `NAME=VALUE` for each entry of a table, or the texts of a list.
fn assignments(field: &Field<'_>) -> Result<Vec<String>, Failure> {
    if !field.is_table() {
        return field.scalars();
    }
    field.fields()?.iter().map(|entry| Ok(format!("{}={}", entry.key, entry.scalar()?))).collect()
}

fn variables(field: &Field<'_>) -> Result<Vec<(String, String)>, Failure> {
    argument::variables(&assignments(field)?, |name| env::var(name).ok()).map_err(|failure| {
        field
            .failure(failure.message.trim_start_matches("--env "))
            .next("write names with their values: env = { MODE = \"fast\" }")
    })
}

fn labels(field: &Field<'_>) -> Result<Vec<(String, String)>, Failure> {
    let label = |typed: &String| match typed.split_once('=') {
        Some((name, value)) if !name.is_empty() && !value.is_empty() => {
            Ok((name.into(), value.into()))
        }
        _ => Err(field.failure("write names with their values: { zone = \"north\" }")),
    };
    assignments(field)?.iter().map(label).collect()
}

#[cfg(test)]
mod tests;
