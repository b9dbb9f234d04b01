//! A real PostgreSQL server on the loopback interface, which ends with the test.

#![allow(dead_code, reason = "several test programs include this file, and each uses a part")]

use super::ports::free_port;
use std::{
    fs::{self, File},
    io::{BufRead, BufReader, Write},
    os::unix::fs::{MetadataExt, PermissionsExt},
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
};
use tempfile::TempDir;

/// Runs the server until stdin ends, as it does when the test is killed. SIGQUIT is PostgreSQL's
/// immediate shutdown: nothing is flushed, and the next start recovers as after a crash.
const SUPERVISOR: &str = r#"exec 3<&0; "$@" 2>&1 & server=$!
    (read _ <&3; kill -QUIT $server) >/dev/null 2>&1 & wait $server"#;

/// The user `postgres` needs no password. All other users need theirs.
pub(crate) struct Postgres {
    directory: TempDir,
    port: u16,
    server: Option<Child>,
}

impl Postgres {
    pub(crate) fn start() -> Self {
        let directory = TempDir::new().expect("a temporary directory");
        fs::set_permissions(directory.path(), fs::Permissions::from_mode(0o777)).expect("chmod");
        let mut postgres = Self { directory, port: free_port(), server: None };
        let mut initdb = postgres.unprivileged(&program("initdb"));
        initdb.args(["-D", "data", "-U", "postgres", "-E", "UTF8", "--no-locale", "--no-sync"]);
        let output = initdb.args(["-A", "trust", "--wal-segsize=1"]).output().expect("initdb runs");
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        let rules = "local all all trust\nhost all postgres 127.0.0.1/32 trust\n\
                     host all all 127.0.0.1/32 scram-sha-256\n";
        fs::write(postgres.path().join("data/pg_hba.conf"), rules).expect("pg_hba.conf");
        assert!(postgres.launch(), "PostgreSQL does not start: {}", postgres.log());
        postgres
    }

    pub(crate) fn port(&self) -> u16 {
        self.port
    }

    /// The directory of the Unix socket. The server's files are in `data` below it.
    pub(crate) fn path(&self) -> &Path {
        self.directory.path()
    }

    pub(crate) fn url(&self) -> String {
        format!("postgres://postgres@127.0.0.1:{}/postgres", self.port)
    }

    /// Ends the server as a crash does.
    pub(crate) fn kill(&mut self) {
        if let Some(mut server) = self.server.take() {
            drop(server.stdin.take());
            server.wait().expect("the server ends");
        }
    }

    /// Starts the server again with its data and its port.
    pub(crate) fn restart(&mut self) {
        self.kill();
        assert!(self.launch(), "PostgreSQL does not start again: {}", self.log());
    }

    /// The rows on a line each, with `|` between columns and no newline at the end.
    pub(crate) fn query(&self, sql: &str) -> String {
        self.try_query(sql).unwrap_or_else(|error| panic!("{sql}: {error}"))
    }

    pub(crate) fn try_query(&self, sql: &str) -> Result<String, String> {
        let output = self.psql().args(["-c", sql]).output().expect("psql runs");
        if !output.status.success() {
            return Err(String::from_utf8_lossy(&output.stderr).into());
        }
        let rows = String::from_utf8(output.stdout).expect("psql prints UTF-8");
        Ok(rows.strip_suffix('\n').unwrap_or(&rows).into())
    }

    pub(crate) fn psql(&self) -> Command {
        let mut psql = Command::new(program("psql"));
        psql.env_clear().env("PGCLIENTENCODING", "UTF8");
        psql.args(["-XqAtw", "-v", "ON_ERROR_STOP=1", &self.url()]);
        psql
    }

    /// Returns whether the server has become ready.
    fn launch(&mut self) -> bool {
        let mut command = self.unprivileged(Path::new("sh"));
        command.args(["-c", SUPERVISOR, "sh"]).arg(program("postgres"));
        command.args(["-D", "data", "-h", "127.0.0.1", "-p", &self.port.to_string(), "-F", "-k"]);
        command.arg(self.path()).args(["-c", "shared_buffers=16MB"]);
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null());
        let mut server = command.spawn().expect("sh runs");
        let mut output = BufReader::new(server.stdout.take().expect("stdout is a pipe"));
        self.server = Some(server);
        let mut log = File::create(self.path().join("log")).expect("a log");
        let is_ready = (&mut output).lines().map_while(Result::ok).any(|line| {
            writeln!(log, "{line}").expect("the log is written");
            line.contains("ready to accept connections")
        });
        std::thread::spawn(move || std::io::copy(&mut output, &mut log));
        if !is_ready {
            self.kill();
        }
        is_ready
    }

    fn log(&self) -> String {
        fs::read_to_string(self.path().join("log")).expect("the log is there")
    }

    /// PostgreSQL refuses to run as root.
    fn unprivileged(&self, program: &Path) -> Command {
        let mut command = Command::new(program);
        if self.path().metadata().expect("the directory is there").uid() == 0 {
            command = Command::new("setpriv");
            command.args(["--reuid=65534", "--regid=65534", "--clear-groups"]).arg(program);
        }
        command.current_dir(self.path()).env("LC_ALL", "C");
        command
    }
}

impl Drop for Postgres {
    fn drop(&mut self) {
        self.kill();
    }
}

/// Debian keeps the programs of the server outside of the `PATH`.
fn program(name: &str) -> PathBuf {
    let versions = fs::read_dir("/usr/lib/postgresql").into_iter().flatten().flatten();
    let directories = versions.map(|version| version.path().join("bin"));
    let newest = directories.filter(|directory| directory.join("postgres").exists()).max();
    newest.unwrap_or_default().join(name)
}
