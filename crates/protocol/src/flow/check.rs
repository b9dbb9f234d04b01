//! Checks that a flow can run: its names, its graph and its limits.

use super::{
    DEAD, DEPTH, END_VARIABLE, FlowSpec, LATE, MAX_SKIPPED_LINES, MAX_WRITE_BYTES, NAME_CHARS,
    PARTS, RULES_FILE, Retention, SHARDS, STAGE_INPUTS, STATE_BYTES, STATE_FILE, SinkAddress,
    SinkSpec, SourceAddress, SourceSpec, StageCode, StageSpec, producer_of, side_name,
};
use identity::canonical;
use std::collections::{BTreeMap, BTreeSet};

/// Bytes of an encoded flow.
const SPEC_BYTES: usize = 1 << 20;
/// The shortest order. Its home needs time to renew it.
const SHORTEST_ORDER_MS: u64 = 10_000;
/// The longest period.
const LONGEST_PERIOD_MS: u64 = 600_000;

/// Why a flow cannot run, and what to change.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct FlowError(String);

fn require(holds: bool, reason: impl FnOnce() -> String) -> Result<(), FlowError> {
    if holds { Ok(()) } else { Err(FlowError(reason())) }
}

/// Checks the name of a flow, a part of it, or a secret.
///
/// # Errors
/// Says which names are valid.
pub fn check_name(name: &str) -> Result<(), FlowError> {
    let is_plain = name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte));
    require(is_plain && (1..=NAME_CHARS).contains(&name.len()) && !name.starts_with('-'), || {
        let shown: String = name.chars().take(NAME_CHARS + 1).collect();
        format!(
            "{shown:?} cannot be a name: use 1 to {NAME_CHARS} letters from a to z, digits, '_' \
             and '-', and do not begin with '-'"
        )
    })
}

impl FlowSpec {
    /// # Errors
    /// The first thing that is wrong, with the name of its part.
    pub fn check(&self) -> Result<(), FlowError> {
        self.check_names()?;
        require(!self.sources.is_empty(), || "the flow has no source; add one".into())?;
        require(self.period_ms <= LONGEST_PERIOD_MS, || "'period' may be 10m at most".into())?;
        require(self.order_ms.is_none_or(|ms| ms >= SHORTEST_ORDER_MS), || {
            "'order' must be at least 10s".into()
        })?;
        let streams = self.streams();
        let of = |kind: &'static str, name: &String| {
            let name = name.clone();
            move |FlowError(reason)| FlowError(format!("{kind} {name}: {reason}"))
        };
        for (name, source) in &self.sources {
            source.check().map_err(of("source", name))?;
        }
        for (name, stage) in &self.stages {
            stage.check(&streams).map_err(of("stage", name))?;
        }
        let mut places = BTreeMap::new();
        for (name, sink) in &self.sinks {
            sink.check(&streams).map_err(of("sink", name))?;
            if let SinkAddress::Files { path } = &sink.to
                && let Some(other) = places.insert(path, name)
            {
                return Err(FlowError(format!(
                    "the sinks {other} and {name} write to the same file; give each its own"
                )));
            }
        }
        self.check_cycles()?;
        require(canonical::encode(self).len() <= SPEC_BYTES, || {
            "the description of the flow has more than 1 MiB; split it into several flows".into()
        })
    }

    /// The names of all streams, with those for late and dead lines.
    pub fn streams(&self) -> BTreeSet<String> {
        let parts = self.sources.keys().chain(self.stages.keys());
        let own = parts.flat_map(|part| [part.clone(), side_name(part, DEAD)]);
        own.chain(self.stages.keys().map(|stage| side_name(stage, LATE))).collect()
    }

    fn check_names(&self) -> Result<(), FlowError> {
        let mut seen = BTreeSet::new();
        for name in self.sources.keys().chain(self.stages.keys()).chain(self.sinks.keys()) {
            check_name(name)?;
            require(seen.insert(name), || format!("two parts are named {name}; rename one"))?;
        }
        require(seen.len() <= PARTS, || {
            format!("the flow has {} parts, at most {PARTS} are possible; split it", seen.len())
        })
    }

    fn check_cycles(&self) -> Result<(), FlowError> {
        // A stage whose inputs come from no remaining stage is in no cycle.
        let mut remaining: BTreeMap<&str, &StageSpec> =
            self.stages.iter().map(|(name, stage)| (name.as_str(), stage)).collect();
        let upstream = |stage: &StageSpec, remaining: &BTreeMap<&str, &StageSpec>| {
            let mut producers = stage.inputs.iter().map(|input| producer_of(&input.stream));
            producers.find(|part| remaining.contains_key(part)).map(str::to_string)
        };
        while let Some((free, _)) =
            remaining.iter().find(|(_, s)| upstream(s, &remaining).is_none())
        {
            let free = *free;
            remaining.remove(free);
        }
        let mut path: Vec<String> = Vec::new();
        let mut next = remaining.keys().next().map(|name| name.to_string());
        while let Some(stage) = next {
            if let Some(start) = path.iter().position(|seen| *seen == stage) {
                let cycle = path[start..].join(" reads ");
                return Err(FlowError(format!(
                    "the stages form a cycle: {cycle} reads {stage}; change one of their inputs"
                )));
            }
            next = upstream(remaining[stage.as_str()], &remaining);
            path.push(stage);
        }
        Ok(())
    }
}

impl SourceSpec {
    fn check(&self) -> Result<(), FlowError> {
        check_connection(&self.from.urls(), self.from.secret())?;
        match &self.from {
            SourceAddress::Files { path, .. } => check_path(path)?,
            SourceAddress::Program { command, directory } => check_command(command, directory)?,
            _ => {}
        }
        let is_usable = |undo: &String| !undo.is_empty() && !undo.contains('\n');
        require(self.undo.as_ref().is_none_or(is_usable), || {
            "'undo' must be the start of a line, such as \"UNDO \"".into()
        })?;
        self.retention.check()
    }
}

impl SinkSpec {
    fn check(&self, streams: &BTreeSet<String>) -> Result<(), FlowError> {
        check_stream(&self.input, streams)?;
        check_connection(&self.to.urls(), self.to.secret())?;
        match &self.to {
            SinkAddress::Files { path } => check_path(path)?,
            SinkAddress::Program { command, directory } => check_command(command, directory)?,
            _ => {}
        }
        if let Some(bytes) = self.max_write_bytes {
            require(self.to != SinkAddress::Api {}, || {
                "a client fetches its lines, so 'max_write' has no effect; remove it".into()
            })?;
            require((1..=MAX_WRITE_BYTES).contains(&bytes), || {
                format!("'max_write' must be between 1 byte and {} MiB", MAX_WRITE_BYTES >> 20)
            })?;
        }
        require(self.skip.is_empty() || self.to.can_skip(), || {
            "this kind of sink cannot skip lines; remove 'skip'".into()
        })?;
        require(self.skip.len() <= MAX_SKIPPED_LINES && !self.skip.contains(&0), || {
            format!("'skip' takes up to {MAX_SKIPPED_LINES} line numbers, which count from 1")
        })?;
        if let Some(columns) = &self.csv_columns {
            require(matches!(self.to, SinkAddress::Files { .. } | SinkAddress::Api {}), || {
                "only files and stdout can be CSV; remove 'format'".into()
            })?;
            let distinct: BTreeSet<_> = columns.iter().collect();
            require(!columns.is_empty() && distinct.len() == columns.len(), || {
                "'columns' must name at least one field, and none twice".into()
            })?;
        }
        require(self.wait.depth <= DEPTH, || format!("'depth' may be {DEPTH} at most"))
    }
}

impl StageSpec {
    fn check(&self, streams: &BTreeSet<String>) -> Result<(), FlowError> {
        require(!self.inputs.is_empty(), || "it has no input; name a stream with 'in'".into())?;
        require(self.inputs.len() <= STAGE_INPUTS, || {
            format!("it reads {} streams, at most {STAGE_INPUTS} are possible", self.inputs.len())
        })?;
        require((1..=SHARDS).contains(&self.shards), || {
            format!("it has {} shards; 1 to {SHARDS} are possible", self.shards)
        })?;
        let mut seen = BTreeSet::new();
        for input in &self.inputs {
            let stream = &input.stream;
            check_stream(stream, streams)?;
            require(seen.insert(stream), || format!("it reads {stream} twice; name it once"))?;
            require(self.shards == 1 || input.key.is_some(), || {
                format!(
                    "several shards need a 'key', which chooses the shard of a line of {stream}"
                )
            })?;
            let is_usable = |key: &String| !key.is_empty() && key.parse() != Ok(0usize);
            require(input.key.as_ref().is_none_or(is_usable), || {
                "a key is the name of a field, or the number of a column from 1".into()
            })?;
        }
        require((1..=STATE_BYTES).contains(&self.state_bytes), || {
            format!("a state may have up to {} MiB; use more shards", STATE_BYTES >> 20)
        })?;
        self.retention.check()?;
        self.code.check()
    }
}

impl StageCode {
    /// # Errors
    /// If a file or a variable has a name that Polity sets in each step.
    pub fn check(&self) -> Result<(), FlowError> {
        for name in [STATE_FILE, RULES_FILE] {
            require(!self.files.keys().any(|path| path.split('/').next() == Some(name)), || {
                format!("a stage gets its {name} under the name {name}; rename your file")
            })?;
        }
        require(!self.environment.contains_key(END_VARIABLE), || {
            format!("Polity sets {END_VARIABLE} itself; leave it out")
        })
    }
}

impl Retention {
    fn check(&self) -> Result<(), FlowError> {
        require(self.buffer_bytes > 0, || "the buffer must be larger than 0 bytes".into())
    }
}

fn check_stream(stream: &str, streams: &BTreeSet<String>) -> Result<(), FlowError> {
    require(streams.contains(stream), || {
        let parts: Vec<_> = streams.iter().filter(|name| !name.contains('.')).cloned().collect();
        format!("no source or stage writes {stream:?}; there are: {}", parts.join(", "))
    })
}

fn check_path(path: &str) -> Result<(), FlowError> {
    require(path.starts_with('/'), || format!("the path {path:?} must be absolute"))
}

fn check_command(command: &[String], directory: &str) -> Result<(), FlowError> {
    require(!command.is_empty(), || "its command is empty; name a program".into())?;
    check_path(directory)
}

/// The messages quote neither URL nor secret, because either may be a password here.
fn check_connection(urls: &[&str], secret: Option<&str>) -> Result<(), FlowError> {
    require(!urls.iter().any(|url| has_password(url)), || {
        "its URL contains a password; store that with 'polity secret set NAME', and write \
         password = \"secret:NAME\""
            .into()
    })?;
    require(secret.is_none_or(|name| check_name(name).is_ok()), || {
        "its secret has no valid name; store the value with 'polity secret set NAME'".into()
    })
}

fn has_password(url: &str) -> bool {
    let (address, query) = url.split_once('?').unwrap_or((url, ""));
    let after_scheme = address.split_once("://").map_or(address, |(_, rest)| rest);
    let authority = after_scheme.split('/').next().unwrap_or_default();
    let in_authority = authority.rsplit_once('@').is_some_and(|(user, _)| user.contains(':'));
    in_authority || query.split('&').any(|pair| pair.to_ascii_lowercase().starts_with("password="))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::flow::StageInput;
    use objects::{Cid, Codec};

    /// A flow with the source `in` and these stages, each with its inputs.
    fn flow(stages: &[(&str, &[&str])]) -> FlowSpec {
        let stage = |(name, inputs): &(&str, &[&str])| {
            let input = |stream: &&str| StageInput { stream: stream.to_string(), key: None };
            let code = StageCode::of("a.wasm", Cid::of(Codec::Raw, b"a"));
            (name.to_string(), StageSpec::of(code, inputs.iter().map(input).collect()))
        };
        FlowSpec {
            sources: [("in".into(), SourceSpec::of(SourceAddress::Api {}))].into(),
            stages: stages.iter().map(stage).collect(),
            ..FlowSpec::default()
        }
    }

    fn refusal(flow: &FlowSpec) -> String {
        flow.check().unwrap_err().to_string()
    }

    #[test]
    fn stages_may_read_sources_stages_and_their_late_and_dead_lines() {
        flow(&[("a", &["in"]), ("b", &["a.late", "in.dead"]), ("c", &["a", "b"])]).check().unwrap();
    }

    #[test]
    fn a_wrong_graph_is_refused_with_the_names_of_its_parts() {
        for (stages, reason) in [
            (
                &[("a", &["b"][..]), ("b", &["in", "c"]), ("c", &["b.dead"])][..],
                "cycle: b reads c reads b;",
            ),
            (&[("a", &["a"])], "cycle: a reads a;"),
            (&[("a", &["im"])], "stage a: no source or stage writes \"im\"; there are: a, in"),
            (&[("a", &["in.late"])], "writes \"in.late\""),
            (&[("a", &[])], "stage a: it has no input"),
            (&[("a", &["in", "in"])], "reads in twice"),
            (&[("in", &["in"])], "two parts are named in"),
            (&[("a.b", &["in"])], "\"a.b\" cannot be a name"),
        ] {
            let refusal = refusal(&flow(stages));
            assert!(refusal.contains(reason), "{refusal}");
        }
    }

    #[test]
    fn a_password_in_a_url_is_refused_and_not_repeated() {
        let with_url = |url: &str| {
            let to = SinkAddress::Postgres { url: url.into(), table: "t".into(), password: None };
            let sink = SinkSpec::of("in".into(), to);
            FlowSpec { sinks: [("db".into(), sink)].into(), ..flow(&[]) }
        };
        for url in ["postgres://ann:hunter2@db/x", "postgres://db/x?user=ann&password=hunter2"] {
            let refusal = refusal(&with_url(url));
            assert!(refusal.contains("polity secret set") && !refusal.contains("hunter2"));
        }
        with_url("postgres://ann@db:5432/x?sslmode=require").check().unwrap();
    }
}
