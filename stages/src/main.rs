//! Connects a step of a stage to the arguments, the standard streams and the files of the process.

use stages::{Error, Step};
use std::{
    env, fs,
    io::{self, BufReader},
    process::ExitCode,
};

const READ_BYTES: usize = 128 << 10;

fn main() -> ExitCode {
    let Err(error) = run() else { return ExitCode::SUCCESS };
    eprintln!("{error}");
    match error {
        Error::Refused(_) => ExitCode::from(2),
        Error::Io(_) => ExitCode::FAILURE,
    }
}

fn run() -> Result<(), Error> {
    let arguments: Vec<String> = env::args().skip(1).collect();
    let (state, rules, zone) = (read("/in/state")?, read("/in/rules")?, read("/in/zone")?);
    let is_last = env::var_os("POLITY_STREAM_END").is_some_and(|value| value == "1");
    let step =
        Step { state: state.as_deref(), rules: rules.as_deref(), zone: zone.as_deref(), is_last };
    let input = BufReader::with_capacity(READ_BYTES, io::stdin().lock());
    let files = stages::run(&arguments, step, input, io::stdout().lock())?;
    let watermark = files.watermark_ms.map(|ms| ms.to_string()).unwrap_or_default();
    for (path, content) in [
        ("/out/state", files.state.as_slice()),
        ("/out/late", files.late.as_bytes()),
        ("/out/dead", files.dead.as_bytes()),
        ("/out/watermark", watermark.as_bytes()),
        ("/out/missing-fields", files.missing_fields.as_bytes()),
        ("/out/warning", files.warning.as_bytes()),
    ] {
        if !content.is_empty() {
            fs::write(path, content).map_err(|error| with_path(path, &error))?;
        }
    }
    Ok(())
}

fn read(path: &str) -> io::Result<Option<Vec<u8>>> {
    match fs::read(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        content => content.map(Some).map_err(|error| with_path(path, &error)),
    }
}

fn with_path(path: &str, error: &io::Error) -> io::Error {
    io::Error::new(error.kind(), format!("{path}: {error}"))
}
