//! Reads from a flow file where sources read and sinks write. No error repeats an address or a
//! password.

use super::section::{Field, Section};
use crate::{failure::Failure, text};
use protocol::flow::{S3Address, SinkAddress, SourceAddress, check_name};
use std::{
    env,
    path::{Path, PathBuf},
};

/// The addresses of the parts that `polity stream run` serves itself.
pub(super) const STDIN: &str = "stdin";
pub(super) const STDOUT: &str = "stdout";
/// The address of a source to which other programs post lines.
const HTTP: &str = "http";
/// The address of a sink whose lines another program fetches from the node's API.
const API: &str = "api";
/// The start of a value that names a secret.
const SECRET: &str = "secret:";
/// The characters that make a path a pattern.
const WILDCARDS: [char; 3] = ['*', '?', '['];
/// The region that stores without regions expect.
const DEFAULT_REGION: &str = "us-east-1";

/// The address of a source, and whether it is stdin. Relative paths start in `dir`.
pub(super) fn source(
    section: &mut Section<'_>,
    dir: &Path,
) -> Result<(SourceAddress, bool), Failure> {
    if let Some((command, directory)) = command(section, "from", dir)? {
        return Ok((SourceAddress::Program { command, directory }, false));
    }
    let from = section.require("from", "data/*.csv")?;
    let url = from.text()?;
    let is_stdin = url == STDIN;
    let address = match scheme(&url) {
        None if is_stdin || url == HTTP => SourceAddress::Api {},
        None => files(&from, follow(section)?, dir)?,
        Some("mqtt" | "mqtts") => SourceAddress::Mqtt {
            url: with_tls_files(section, &url, dir)?,
            password: secret(section, "password")?,
        },
        Some("s3") => SourceAddress::S3 { address: s3(section, url)?, follow: follow(section)? },
        Some(_) => {
            return Err(from.failure("a source cannot read from this kind of address").next(
                "write a path, \"stdin\", \"http\", mqtt://… or s3://…; or name a program that \
                 prints the lines: command = [\"curl\", \"-sN\", \"URL\"]",
            ));
        }
    };
    Ok((address, is_stdin))
}

/// The address of the sink `name`, and whether it is stdout. Relative paths start in `dir`.
pub(super) fn sink(
    section: &mut Section<'_>,
    name: &str,
    dir: &Path,
) -> Result<(SinkAddress, bool), Failure> {
    if let Some((command, directory)) = command(section, "to", dir)? {
        return Ok((SinkAddress::Program { command, directory }, false));
    }
    let to = section.require("to", "out/{date}.txt")?;
    let url = to.text()?;
    let is_stdout = url == STDOUT;
    let address = match scheme(&url) {
        None if is_stdout || url == API => SinkAddress::Api {},
        None if url == HTTP => {
            return Err(to.failure("this is not a complete URL").next(
                "write the URL to which the sink posts its lines, or \"api\" if a client fetches them",
            ));
        }
        None => SinkAddress::Files { path: sink_path(&to, dir)? },
        Some("http" | "https") => SinkAddress::Http { url, token: secret(section, "token")? },
        Some("mqtt" | "mqtts") => SinkAddress::Mqtt {
            url: with_tls_files(section, &url, dir)?,
            password: secret(section, "password")?,
        },
        Some("postgres" | "postgresql") => SinkAddress::Postgres {
            url,
            table: section.get("table", Field::text)?.unwrap_or_else(|| name.into()),
            password: secret(section, "password")?,
        },
        Some("s3") => SinkAddress::S3 { address: s3(section, url)? },
        Some(_) => {
            return Err(to.failure("a sink cannot write to this kind of address").next(
                "write a path, \"stdout\", \"api\", https://…, mqtt://…, postgres://… or s3://…; \
                 or name a program that reads the lines: command = [\"PROGRAM\"]",
            ));
        }
    };
    Ok((address, is_stdout))
}

/// A path of a flow file as an absolute one. `~/` is the user's home directory.
pub(super) fn absolute(path: &str, dir: &Path) -> PathBuf {
    let in_home = path.strip_prefix("~/").zip(env::var_os("HOME"));
    let path = in_home.map_or_else(|| dir.join(path), |(rest, home)| Path::new(&home).join(rest));
    // Without `.` and double slashes, so that equal paths have equal texts.
    path.components().collect()
}

fn scheme(address: &str) -> Option<&str> {
    address.split_once("://").map(|(scheme, _)| scheme)
}

fn follow(section: &mut Section<'_>) -> Result<bool, Failure> {
    Ok(section.get("follow", Field::flag)?.unwrap_or(true))
}

/// The command of a part and its working directory. The part must then lack the key `address`.
fn command(
    section: &mut Section<'_>,
    address: &str,
    dir: &Path,
) -> Result<Option<(Vec<String>, String)>, Failure> {
    let Some(command) = section.take("command") else { return Ok(None) };
    if section.take(address).is_some() {
        return Err(section.failure(format!("it has both '{address}' and 'command'; remove one")));
    }
    if !command.is_list() {
        return Err(command
            .failure("its value must be a list, because no shell reads it")
            .next("write the program and each argument in quotes: command = [\"tail\", \"-f\"]"));
    }
    Ok(Some((command.scalars()?, path_text(&command, dir)?)))
}

fn files(from: &Field<'_>, follow: bool, dir: &Path) -> Result<SourceAddress, Failure> {
    let typed = path_of(from)?;
    let path = absolute(&typed, dir);
    if typed.contains(WILDCARDS) && !path.exists() {
        // Only what the user typed is a pattern, not the name of the directory around it.
        let literal = |c: char| if WILDCARDS.contains(&c) { format!("[{c}]") } else { c.into() };
        let dir: String = path_text(from, dir)?.chars().map(literal).collect();
        let path = path_text(from, &absolute(&typed, Path::new(&dir)))?;
        return Ok(SourceAddress::Files { path, follow });
    }
    if !follow && !path.exists() {
        return Err(from
            .failure("there is no such file or directory")
            .next(format!("check the path; relative ones start in {}", text::path(dir))));
    }
    Ok(SourceAddress::Files { path: path_text(from, &path)?, follow })
}

/// The text of an address that is not a URL, unless it was meant to name a server.
fn path_of(address: &Field<'_>) -> Result<String, Failure> {
    const SCHEMES: [&str; 7] = ["http", "https", "mqtt", "mqtts", "postgres", "postgresql", "s3"];
    let typed = address.text()?;
    let has_scheme = typed.split_once(':').is_some_and(|(start, _)| SCHEMES.contains(&start));
    let is_setting =
        |word: &str| ["host=", "dbname=", "password="].iter().any(|key| word.starts_with(key));
    if has_scheme || typed.split_whitespace().any(is_setting) {
        return Err(address.failure("this is neither a path nor a URL").next(
            "write a server as a URL, such as postgres://USER@HOST/DATABASE; begin a path with ./",
        ));
    }
    Ok(typed)
}

fn sink_path(to: &Field<'_>, dir: &Path) -> Result<String, Failure> {
    let typed = path_of(to)?;
    if typed.replace("{date}", "").replace("{hour}", "").contains(['{', '}']) {
        return Err(to.failure("only {date} and {hour} can be in braces"));
    }
    let path = absolute(&typed, dir);
    if typed.ends_with('/') {
        return path_text(to, &path.join("{date}.txt"));
    }
    if path.is_dir() {
        return Err(to
            .failure("this is a directory")
            .next("end it with / to get a file for each day in it, or name a file"));
    }
    path_text(to, &path)
}

fn path_text(field: &Field<'_>, path: &Path) -> Result<String, Failure> {
    let not_text = || field.failure(format!("{} is not UTF-8; rename it", text::path(path)));
    path.to_str().map(String::from).ok_or_else(not_text)
}

/// The URL of a broker with the part's files for TLS, which go between the port and the topic.
fn with_tls_files(section: &mut Section<'_>, url: &str, dir: &Path) -> Result<String, Failure> {
    let topic_at = url.match_indices('/').nth(2).map_or(url.len(), |(at, _)| at);
    let mut server = url[..topic_at].to_string();
    for key in ["cafile", "certfile", "keyfile"] {
        let path = section.get(key, |field| path_text(field, &absolute(&field.text()?, dir)))?;
        let Some(path) = path else { continue };
        server += &format!(";{key}=");
        server.extend(path.bytes().map(|byte| {
            let is_plain = byte.is_ascii_alphanumeric() || b"-._".contains(&byte);
            if is_plain { char::from(byte).to_string() } else { format!("%{byte:02X}") }
        }));
    }
    Ok(server + &url[topic_at..])
}

fn s3(section: &mut Section<'_>, url: String) -> Result<S3Address, Failure> {
    let endpoint = section.require("endpoint", "https://s3.example.org")?.text()?;
    let region = section.get("region", Field::text)?.unwrap_or_else(|| DEFAULT_REGION.into());
    let access_key = section.get("access_key", |field| match field.text()? {
        key if key.starts_with(SECRET) => {
            Err(field.failure("write the key itself here; only secret_key names a secret"))
        }
        key => Ok(key),
    })?;
    let secret_key = secret(section, "secret_key")?;
    if access_key.is_some() && secret_key.is_none() {
        return Err(section.failure("access_key needs a secret_key"));
    }
    Ok(S3Address { url, endpoint, region, access_key, secret_key })
}

/// The name of the secret that a key refers to.
fn secret(section: &mut Section<'_>, key: &str) -> Result<Option<String>, Failure> {
    section.get(key, |field| {
        let value = field.text().unwrap_or_default();
        let name = value.strip_prefix(SECRET).filter(|name| check_name(name).is_ok());
        name.map(String::from).ok_or_else(|| {
            field.failure("a flow names its secrets, and never contains one").next(format!(
                "write {key} = \"{SECRET}NAME\", and store the value with: polity secret set NAME"
            ))
        })
    })
}
