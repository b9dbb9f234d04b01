//! Runs `sbatch`, `squeue` and `scancel`, without a shell. An error is Slurm's own message.

use crate::allocation::SlurmJob;
use protocol::printable;
use std::{collections::BTreeMap, io, process::Stdio, time::Duration};
use tokio::{io::AsyncWriteExt, process::Command};

/// Slurm's commands retry for about a minute while the controller is busy.
const TIMEOUT: Duration = Duration::from_secs(120);
const MESSAGE_CHARS: usize = 600;
/// The beginnings of variables that the commands do not inherit. These would hide jobs from `squeue`
/// and `scancel`, change what `sbatch` submits, or describe another allocation to the worker.
const HIDDEN_VARIABLES: [&str; 8] = [
    "SQUEUE_",
    "SCANCEL_",
    "SBATCH_ARRAY_INX",
    "SBATCH_CLUSTERS",
    "SBATCH_WAIT",
    "SLURM_MEM_PER_",
    "SLURM_CPUS_",
    "SLURM_JOB_END_TIME",
];

/// One job for `sbatch`.
pub(crate) struct Submission<'a> {
    pub(crate) name: &'a str,
    pub(crate) directory: &'a str,
    pub(crate) arguments: &'a [String],
    pub(crate) script: &'a str,
}

impl Submission<'_> {
    pub(crate) async fn submit(&self) -> Result<(), String> {
        run("sbatch", self.options(), self.script).await.map(drop)
    }

    /// Asks Slurm whether it would accept the job.
    pub(crate) async fn test(&self) -> Result<(), String> {
        let mut options = self.options();
        options.insert(0, "--test-only".into());
        run("sbatch", options, self.script).await.map(drop)
    }

    fn options(&self) -> Vec<String> {
        let Self { name, directory, arguments, .. } = self;
        let mut options = vec![
            format!("--job-name={name}"),
            format!("--chdir={directory}"),
            // A relative path, because Slurm expands % in this option.
            format!("--output={name}.log"),
            format!("--error={name}.log"),
            "--nodes=1".into(),
            // The invitation works only once.
            "--no-requeue".into(),
        ];
        options.extend_from_slice(arguments);
        options
    }
}

/// All jobs of this user that Slurm remembers, by their names. Asking for ids would fail as soon as
/// Slurm has forgotten one.
pub(crate) async fn list() -> Result<BTreeMap<String, SlurmJob>, String> {
    let options = ["--me", "--all", "--noheader", "--states=all", "--format=%i|%T|%r|%j"];
    Ok(parse_jobs(&run("squeue", options.map(String::from).into(), "").await?))
}

pub(crate) async fn cancel(ids: Vec<String>) -> Result<(), String> {
    run("scancel", ids, "").await.map(drop)
}

/// The user's other jobs can have any names, so lines of another form are not an error.
pub(crate) fn parse_jobs(text: &str) -> BTreeMap<String, SlurmJob> {
    let parse = |line: &str| {
        let (id, rest) = line.split_once('|')?;
        let (state, rest) = rest.split_once('|')?;
        let (reason, name) = rest.rsplit_once('|')?;
        id.parse::<u64>().ok()?;
        let (state, reason) = (printable(state, 40), printable(reason, MESSAGE_CHARS));
        Some((name.to_string(), SlurmJob { id: id.into(), state, reason }))
    };
    text.lines().filter_map(parse).collect()
}

async fn run(program: &str, arguments: Vec<String>, input: &str) -> Result<String, String> {
    let mut command = Command::new(program);
    command.args(arguments).kill_on_drop(true);
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    for (name, _) in std::env::vars_os() {
        if HIDDEN_VARIABLES.iter().any(|start| name.to_string_lossy().starts_with(start)) {
            command.env_remove(name);
        }
    }
    let mut child = command.spawn().map_err(|error| match error.kind() {
        io::ErrorKind::NotFound => format!("{program} is not in the PATH of the node"),
        _ => format!("cannot run {program}: {error}"),
    })?;
    let running = async move {
        if let Some(mut stdin) = child.stdin.take()
            && let Err(error) = stdin.write_all(input.as_bytes()).await
            // A command that refuses its options reads nothing, and says why.
            && error.kind() != io::ErrorKind::BrokenPipe
        {
            return Err(error);
        }
        child.wait_with_output().await
    };
    let output = tokio::time::timeout(TIMEOUT, running)
        .await
        .map_err(|_| format!("{program} did not end within {} s", TIMEOUT.as_secs()))?
        .map_err(|error| format!("cannot run {program}: {error}"))?;
    if output.status.success() {
        return Ok(String::from_utf8_lossy(&output.stdout).into_owned());
    }
    let message = last_lines(&String::from_utf8_lossy(&output.stderr));
    Err(if message.is_empty() {
        format!("{program} ended with {}", output.status)
    } else {
        message
    })
}

/// The end of a program's output, on one line.
pub(crate) fn last_lines(text: &str) -> String {
    let lines = text.lines().map(str::trim).filter(|line| !line.is_empty());
    let mut lines: Vec<_> = lines.rev().take(3).map(|it| printable(it, MESSAGE_CHARS)).collect();
    lines.reverse();
    lines.join("; ")
}
