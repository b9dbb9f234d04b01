//! `polity kv create`, `set`, `get`, `add`, `list` and `remove`: prefixes and single keys.

use super::{ABSENT, read_failure, report, write_failure};
use crate::{
    context::Context,
    local_node::connect,
    terminal::out::{self, Out},
};
use api::{
    kv::{Consistency, KeyInfo, KeyWrite, PrefixInfo, text_or_base64},
    request::{
        call,
        list::{CommitKeys, CreatePrefix, GetKey, ListPrefixes, RemoveKey, RemovePrefix, SetKey},
    },
};
use bytes::Bytes;
use clap::builder::{PossibleValuesParser, TypedValueParser};
use client::{exit::Exit, failure::Failure, text, whole_file};
use protocol::kv::{Limits, MAX_CHANGES};
use serde_json::json;
use std::{
    ffi::OsString,
    io::{self, IsTerminal, Read},
    os::unix::ffi::OsStringExt,
    path::{Path, PathBuf},
};

const TOO_LARGE: &str = "store large values with 'polity put', and keep their CIDs in keys";

#[derive(Debug, clap::Args)]
pub(crate) struct CreateArgs {
    /// The prefix, such as run/
    prefix: String,
    /// Where the keys are kept, and what a read guarantees
    #[arg(long, value_name = "KIND", default_value = "cluster", value_parser = consistencies())]
    consistency: Consistency,
}

fn consistencies() -> impl TypedValueParser<Value = Consistency> {
    PossibleValuesParser::new(Consistency::ALL.map(Consistency::as_str))
        .try_map(|name: String| name.parse::<Consistency>().map_err(|error| error.to_string()))
}

#[derive(Debug, clap::Args)]
struct Conditions {
    /// Only if the key has this version; 0 if it must be absent
    #[arg(long, value_name = "N")]
    if_version: Option<u64>,
    /// Only if the key is locked with this fencing number
    #[arg(long, value_name = "N")]
    fence: Option<u64>,
}

#[derive(Debug, clap::Args)]
#[command(override_usage = "polity kv set [OPTIONS] <KEY> <VALUE|--file FILE>")]
pub(crate) struct SetArgs {
    /// A key below a prefix, such as run/limit
    key: String,
    /// The value. Write -- before one that begins with a dash
    #[arg(allow_negative_numbers = true, required_unless_present = "file")]
    value: Option<OsString>,
    /// Take the exact bytes of this file as the value; - is stdin
    #[arg(long, value_name = "FILE", conflicts_with = "value")]
    file: Option<PathBuf>,
    #[command(flatten)]
    conditions: Conditions,
}

#[derive(Debug, clap::Args)]
pub(crate) struct GetArgs {
    /// A key, or OWNER/KEY with another owner's public key
    key: String,
    /// Read this node's copy, which needs no quorum and may be out of date
    #[arg(long)]
    local: bool,
}

#[derive(Debug, clap::Args)]
pub(crate) struct AddArgs {
    /// A key that holds a whole number. An absent key counts as 0
    key: String,
    /// A whole number, which may be negative
    #[arg(allow_negative_numbers = true, default_value_t = 1)]
    number: i64,
    #[command(flatten)]
    conditions: Conditions,
}

#[derive(Debug, clap::Args)]
pub(crate) struct ListArgs {
    /// The start of the keys, such as run/ or run/2027-. Default: list the prefixes
    prefix: Option<String>,
    /// Read this node's copy, which needs no quorum and may be out of date
    #[arg(long)]
    local: bool,
}

#[derive(Debug, clap::Args)]
pub(crate) struct RemoveArgs {
    /// A key, or a prefix with its slash at the end
    key: String,
    /// Remove all keys below a path such as run/old/, and keep the prefix
    #[arg(long)]
    all: bool,
    #[command(flatten)]
    conditions: Conditions,
}

pub(super) async fn create(args: CreateArgs, context: &Context<'_>) -> Result<Exit, Failure> {
    let CreateArgs { mut prefix, consistency } = args;
    if !prefix.ends_with('/') {
        prefix.push('/');
    }
    let node = connect::node(&context.data()?)?;
    let info = call(&node, CreatePrefix { prefix, consistency }).await.map_err(read_failure)?;
    context.out.data(&info, || format!("{} has the consistency {consistency}", info.prefix))?;
    Ok(Exit::Success)
}

pub(super) async fn set(args: SetArgs, context: &Context<'_>) -> Result<Exit, Failure> {
    let SetArgs { key, value, file, conditions: Conditions { if_version, fence } } = args;
    let bytes = match file {
        Some(path) => read_input(&path, Limits::CLUSTER.value_bytes as u64)?,
        None => value.unwrap_or_default().into_vec(),
    };
    let (value, base64) = text_or_base64(&Bytes::from(bytes));
    let node = connect::node(&context.data()?)?;
    let request = SetKey { key, value, base64, add: None, if_version, fence };
    print_written(context.out, &call(&node, request).await.map_err(write_failure)?)
}

/// Reads a file, or stdin for `-`.
pub(super) fn read_input(path: &Path, limit_bytes: u64) -> Result<Vec<u8>, Failure> {
    if path.as_os_str() != "-" {
        return whole_file::read_bounded(path, limit_bytes).map_err(|error| match error.kind() {
            io::ErrorKind::FileTooLarge => Failure::file(path, &error).next(TOO_LARGE),
            _ => Failure::file(path, &error),
        });
    }
    let mut bytes = Vec::new();
    let read = io::stdin().take(limit_bytes + 1).read_to_end(&mut bytes);
    read.map_err(|error| Failure::file(Path::new("stdin"), &error))?;
    if bytes.len() as u64 > limit_bytes {
        let message = format!("stdin has more than {}", text::format_size(limit_bytes));
        return Err(Failure::usage(message).next(TOO_LARGE));
    }
    Ok(bytes)
}

fn print_written(out: Out, info: &KeyInfo) -> Result<Exit, Failure> {
    out.data(info, || report::summary(info))?;
    report::warn(out, info);
    Ok(Exit::Success)
}

pub(super) async fn get(args: GetArgs, context: &Context<'_>) -> Result<Exit, Failure> {
    let node = connect::node(&context.data()?)?;
    let request = GetKey { key: args.key, local: args.local };
    let info = call(&node, request).await.map_err(read_failure)?;
    print_value(context.out, &info, io::stdout().is_terminal())?;
    Ok(if info.version == 0 { ABSENT } else { Exit::Success })
}

pub(super) async fn add(args: AddArgs, context: &Context<'_>) -> Result<Exit, Failure> {
    let AddArgs { key, number, conditions: Conditions { if_version, fence } } = args;
    let node = connect::node(&context.data()?)?;
    let request = SetKey { key, value: None, base64: None, add: Some(number), if_version, fence };
    print_value(context.out, &call(&node, request).await.map_err(write_failure)?, true)?;
    Ok(Exit::Success)
}

/// Prints the value on stdout, and everything else on stderr.
fn print_value(out: Out, info: &KeyInfo, ends_line: bool) -> Result<(), Failure> {
    if out.json {
        return out.data(info, String::new);
    }
    out.print_message(report::summary(info));
    report::warn(out, info);
    let Some(bytes) = info.bytes() else { return Ok(()) };
    out.program_output(bytes)?;
    if ends_line && !bytes.ends_with(b"\n") {
        out.bytes(b"\n")?;
    }
    Ok(())
}

pub(super) async fn list(args: ListArgs, context: &Context<'_>) -> Result<Exit, Failure> {
    let (node, out) = (connect::node(&context.data()?)?, context.out);
    let Some(prefix) = args.prefix else {
        let prefixes = call(&node, ListPrefixes { owner: None }).await?;
        let row = |it: &PrefixInfo| vec![it.prefix.clone(), it.consistency.to_string()];
        let rows: Vec<_> = prefixes.iter().map(row).collect();
        out.data(&prefixes, || out::list(&["PREFIX", "CONSISTENCY"], &rows))?;
        return Ok(Exit::Success);
    };
    let all = client::kv::list_all(&node, &prefix, args.local).await.map_err(read_failure)?;
    let row = |it: &KeyInfo| {
        let value =
            report::value_line(it.value.as_deref(), it.base64.as_ref(), report::SHORT_VALUE);
        vec![it.key.clone(), it.version.to_string(), value]
    };
    out.data(&all, || {
        let rows: Vec<_> = all.keys.iter().map(row).collect();
        out::list(&["KEY", "VERSION", "VALUE"], &rows)
    })?;
    if !out.json {
        let count = text::plural(all.keys.len(), "key");
        out.print_message(format!("{count}, {}", all.guarantee.as_str()));
    }
    for info in &all.keys {
        report::warn(out, info);
    }
    Ok(Exit::Success)
}

pub(super) async fn remove(args: RemoveArgs, context: &Context<'_>) -> Result<Exit, Failure> {
    let RemoveArgs { key, all, conditions: Conditions { if_version, fence } } = args;
    let is_prefix = key.ends_with('/');
    if is_prefix && if_version.or(fence).is_some() {
        return Err(Failure::usage("a prefix has no version and no lock")
            .next("leave out --if-version and --fence"));
    }
    if all {
        return remove_below(&key, context).await;
    }
    let node = connect::node(&context.data()?)?;
    if is_prefix {
        call(&node, RemovePrefix { prefix: key.clone() }).await.map_err(read_failure)?;
        context.out.data(&json!({ "removed": key }), || format!("removed the prefix {key}"))?;
        return Ok(Exit::Success);
    }
    let info = call(&node, RemoveKey { key, if_version, fence }).await.map_err(write_failure)?;
    print_written(context.out, &info)
}

async fn remove_below(path: &str, context: &Context<'_>) -> Result<Exit, Failure> {
    if !path.ends_with('/') {
        return Err(
            Failure::usage("--all removes the keys below a path").next("end the path with a slash")
        );
    }
    let node = connect::node(&context.data()?)?;
    let keys = client::kv::list_all(&node, path, false).await.map_err(read_failure)?.keys;
    let has_commits = keys.iter().all(|info| info.consistency.is_strong());
    let mut removed = 0;
    for batch in keys.chunks(if has_commits { MAX_CHANGES } else { 1 }) {
        let result = if has_commits {
            let removal = |info: &KeyInfo| KeyWrite {
                key: info.key.clone(),
                remove: true,
                ..KeyWrite::default()
            };
            call(&node, CommitKeys { changes: batch.iter().map(removal).collect() }).await.map(drop)
        } else {
            let request = RemoveKey { key: batch[0].key.clone(), if_version: None, fence: None };
            call(&node, request).await.map(|info| report::warn(context.out, &info))
        };
        result.map_err(|error| Failure {
            message: format!("stopped after {removed} of {} keys: {error}", keys.len()),
            ..write_failure(error)
        })?;
        removed += batch.len();
    }
    let summary = || format!("removed {}", text::plural(removed, "key"));
    context.out.data(&json!({ "removed_keys": removed }), summary)?;
    Ok(Exit::Success)
}
