//! Runs `sbatch`, `squeue` and `scancel`, without a shell. An error is Slurm's own message.

use crate::allocation::SlurmJob;
use protocol::printable;
use std::{collections::BTreeMap, io, process::Stdio, time::Duration};
use tokio::{io::AsyncWriteExt, process::Command};

/// Slurm's commands retry for about a minute while the controller is busy.
const TIMEOUT: Duration = Duration::from_secs(120);
const MESSAGE_CHARS: usize = 600;
/// Prefixes of variables that the commands do not inherit. They would hide jobs from `squeue` and
/// `scancel`, change what `sbatch` submits, or describe another allocation or node to the worker.
/// Slurm also stores the environment of a job, so it must not contain a token.
const HIDDEN_VARIABLES: [&str; 13] = [
    "SQUEUE_",
    "SCANCEL_",
    "SBATCH_ARRAY_INX",
    "SBATCH_CLUSTERS",
    "SBATCH_WAIT",
    "SLURM_MEM_PER_",
    "SLURM_CPUS_",
    "SLURM_TRES_PER_TASK",
    "SLURM_JOB_END_TIME",
    "POLITY_API",
    "POLITY_DATA",
    "POLITY_NETWORK",
    "POLITY_TOKEN",
];
/// Parts of the errors that go away by themselves, in lower case. `sbatch` exits with 1 for every
/// error, and does not translate its messages.
const TRANSIENT_ERRORS: [&str; 21] = [
    // The controller is busy, restarting or failing over.
    "timed out",
    "unable to contact slurm controller",
    "communication connection failure",
    "connection refused",
    "connection reset",
    "zero bytes were transmitted",
    "message send failure",
    "message receive failure",
    "unexpected message received",
    "protocol authentication error",
    "standby mode",
    "rate limit exceeded",
    "temporarily",
    "try again later",
    "unable to create job record",
    // The user has too many jobs in the queue, as in QOSMaxSubmitJobPerUserLimit.
    "submitjob",
    // Maintenance.
    "submissions disabled",
    "required partition not available",
    "required node not available",
    "not available now",
    "nodes are busy",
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

/// All jobs of this user that Slurm remembers, by name. Asking for ids would fail as soon as
/// Slurm has forgotten one.
pub(crate) async fn list() -> Result<BTreeMap<String, SlurmJob>, String> {
    let options = ["--me", "--all", "--noheader", "--states=all", "--format=%i|%P|%T|%r|%j"];
    Ok(parse_jobs(&run("squeue", options.map(String::from).into(), "").await?))
}

/// With `--quiet`, a job that has just ended is not an error.
pub(crate) async fn cancel(mut ids: Vec<String>) -> Result<(), String> {
    ids.insert(0, "--quiet".into());
    run("scancel", ids, "").await.map(drop)
}

/// Whether a failed command may succeed later without any change by the user.
pub(crate) fn is_transient(message: &str) -> bool {
    let message = message.to_ascii_lowercase();
    TRANSIENT_ERRORS.iter().any(|part| message.contains(part))
}

/// Checks the value of `SLURM_CLUSTERS`. Job ids are unique only within a cluster, so with several
/// clusters `scancel` could cancel another job of the user.
pub(crate) fn check_clusters(clusters: &str) -> Result<(), String> {
    if clusters.contains(',') || clusters.eq_ignore_ascii_case("all") {
        return Err("SLURM_CLUSTERS names several clusters; restart the node with one".into());
    }
    Ok(())
}

/// The user's other jobs can have any names, so lines of another form are not an error.
pub(crate) fn parse_jobs(text: &str) -> BTreeMap<String, SlurmJob> {
    let parse = |line: &str| {
        let (id, rest) = line.trim().split_once('|')?;
        let (partitions, rest) = rest.split_once('|')?;
        let (state, rest) = rest.split_once('|')?;
        let (reason, name) = rest.rsplit_once('|')?;
        id.parse::<u64>().ok()?;
        let (state, reason) = (printable(state, 40), printable(reason, MESSAGE_CHARS));
        let has_several_partitions = partitions.contains(',');
        Some((name.to_string(), SlurmJob { id: id.into(), has_several_partitions, state, reason }))
    };
    // A federation can list a job twice: as revoked here, and where it runs. The last line counts.
    let (revoked, others): (Vec<_>, Vec<_>) =
        text.lines().filter_map(parse).partition(|(_, job)| job.state == "REVOKED");
    let mut jobs = BTreeMap::new();
    jobs.extend(revoked.into_iter().chain(others));
    jobs
}

async fn run(program: &str, arguments: Vec<String>, input: &str) -> Result<String, String> {
    check_clusters(&std::env::var("SLURM_CLUSTERS").unwrap_or_default())?;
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
        .map_err(|_| format!("{program} timed out after {} s", TIMEOUT.as_secs()))?
        .map_err(|error| format!("cannot run {program}: {error}"))?;
    if output.status.success() {
        return Ok(String::from_utf8_lossy(&output.stdout).into_owned());
    }
    // A site's wrapper may print its error on stdout.
    let printed = if output.stderr.trim_ascii().is_empty() { output.stdout } else { output.stderr };
    let message = last_lines(&String::from_utf8_lossy(&printed));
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
