//! A real MQTT broker on the loopback interface, which ends with the test.

#![allow(dead_code, reason = "several test programs include this file, and each uses a part")]

use super::ports::free_port;
use std::{
    ffi::OsString,
    fs,
    io::{BufRead, BufReader, Write},
    path::Path,
    process::{Child, Command, Stdio},
    sync::mpsc::{self, Receiver},
    time::Duration,
};
use tempfile::TempDir;

/// Runs the broker until stdin names a signal or ends, as it does when the test is killed.
const SUPERVISOR: &str = r#"exec 3<&0; PATH="$PATH:/usr/sbin"; mosquitto -c config 2>&1 & server=$!
    (read signal <&3; kill -"${signal:-KILL}" $server) >/dev/null 2>&1 & wait $server"#;
/// The broker stays the user who starts it, and drops no message of a client that is behind.
const SETTINGS: &str = "user root\npersistence true\nmax_queued_messages 0\nlog_dest stderr\n\
                        log_type error\nlog_type notice\nlog_type information\nlog_type subscribe\n";

pub(crate) struct Mosquitto {
    directory: TempDir,
    port: u16,
    settings: String,
    /// The words before the broker and its clients on their command lines.
    prefix: Vec<OsString>,
    server: Option<(Child, Receiver<String>)>,
}

impl Mosquitto {
    /// A broker that lets everybody in. It saves its sessions only in [`Self::stop`].
    pub(crate) fn start() -> Self {
        Self::start_with("allow_anonymous true")
    }

    /// A broker that saves every change at once, so that [`Self::kill`] loses little. It is slow.
    /// `runner` runs the program that its further arguments name, for instance in another namespace.
    pub(crate) fn start_durable_in(runner: &Command) -> Self {
        let prefix = std::iter::once(runner.get_program()).chain(runner.get_args());
        let settings = "allow_anonymous true\nautosave_on_changes true\nautosave_interval 1";
        Self::start_after(prefix.map(Into::into).collect(), settings)
    }

    /// `settings` are lines of `mosquitto.conf` after that of the listener.
    pub(crate) fn start_with(settings: &str) -> Self {
        Self::start_after(vec!["env".into()], settings)
    }

    fn start_after(prefix: Vec<OsString>, settings: &str) -> Self {
        let directory = TempDir::new().expect("a temporary directory");
        let mut broker =
            Self { directory, port: free_port(), settings: settings.into(), prefix, server: None };
        broker.launch().unwrap_or_else(|log| panic!("mosquitto does not start: {log}"));
        broker
    }

    pub(crate) fn port(&self) -> u16 {
        self.port
    }

    pub(crate) fn path(&self) -> &Path {
        self.directory.path()
    }

    pub(crate) fn url(&self, topic: &str) -> String {
        format!("mqtt://127.0.0.1:{}/{topic}", self.port)
    }

    /// Ends the broker with SIGKILL. It forgets what it has not saved.
    pub(crate) fn kill(&mut self) {
        self.end("KILL");
    }

    /// Ends the broker with SIGTERM. It saves its sessions and their messages.
    pub(crate) fn stop(&mut self) {
        self.end("TERM");
    }

    /// Stops the broker if it runs, and starts it again with its saved sessions and its port.
    pub(crate) fn restart(&mut self) {
        self.stop();
        self.launch().unwrap_or_else(|log| panic!("mosquitto does not start again: {log}"));
    }

    /// Publishes each line as a message with QoS 1, and returns when the broker has them all.
    pub(crate) fn publish(&self, topic: &str, lines: &str) {
        self.publish_with(&["-t", topic, "-l"], lines.as_bytes());
    }

    /// Runs `mosquitto_pub` with QoS 1.
    pub(crate) fn publish_with(&self, arguments: &[&str], stdin: &[u8]) {
        let mut command = self.client("mosquitto_pub");
        let mut child = command.args(arguments).stdin(Stdio::piped()).spawn().expect("it runs");
        child.stdin.take().expect("stdin is a pipe").write_all(stdin).expect("it reads");
        assert!(child.wait().expect("it ends").success(), "mosquitto_pub has failed");
    }

    /// `mosquitto_pub` or `mosquitto_sub` for this broker, with QoS 1.
    pub(crate) fn client(&self, program: &str) -> Command {
        let mut command = self.command(program);
        command.args(["-h", "127.0.0.1", "-p", &self.port.to_string(), "-q", "1"]);
        command
    }

    /// Waits until a client subscribes to the topic. The broker drops earlier messages.
    pub(crate) fn await_subscription(&self, topic: &str) {
        let ending = format!(" 1 {topic}");
        self.await_log(|line| line.ends_with(&ending)).expect("a client subscribes");
    }

    /// Reads the log up to a line that is wanted. The error has the lines that came instead.
    pub(crate) fn await_log(&self, is_wanted: impl Fn(&str) -> bool) -> Result<(), String> {
        let (_, lines) = self.server.as_ref().expect("the broker runs");
        let mut log = String::new();
        while let Ok(line) = lines.recv_timeout(Duration::from_secs(120)) {
            if is_wanted(&line) {
                return Ok(());
            }
            log = log + &line + "\n";
        }
        Err(log)
    }

    fn command(&self, program: &str) -> Command {
        let mut command = Command::new(&self.prefix[0]);
        command.args(&self.prefix[1..]).arg(program);
        command
    }

    fn launch(&mut self) -> Result<(), String> {
        let config = format!("{SETTINGS}listener {} 127.0.0.1\n{}\n", self.port, self.settings);
        fs::write(self.path().join("config"), config).expect("the settings are written");
        let mut command = self.command("sh");
        command.args(["-c", SUPERVISOR]).current_dir(self.path());
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null());
        let mut server = command.spawn().expect("sh runs");
        let output = BufReader::new(server.stdout.take().expect("stdout is a pipe"));
        let (sender, lines) = mpsc::channel();
        std::thread::spawn(move || {
            output.lines().map_while(Result::ok).try_for_each(|line| sender.send(line))
        });
        self.server = Some((server, lines));
        self.await_log(|line| line.ends_with(" running")).inspect_err(|_| self.kill())
    }

    fn end(&mut self, signal: &str) {
        if let Some((mut server, _lines)) = self.server.take() {
            let mut stdin = server.stdin.take().expect("stdin is a pipe");
            writeln!(stdin, "{signal}").expect("the supervisor reads");
            server.wait().expect("the broker ends");
        }
    }
}

impl Drop for Mosquitto {
    fn drop(&mut self) {
        self.kill();
    }
}
