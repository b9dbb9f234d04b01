//! A real nginx on the loopback interface that keeps the bodies of requests, and ends with the test.

use std::{
    fs,
    io::{self, BufRead, BufReader},
    net::TcpListener,
    process::{Child, Command, Stdio},
};
use tempfile::TempDir;

/// Runs the server until stdin ends, as it does when the test is killed.
const SUPERVISOR: &str = r#"exec 3<&0; PATH="$PATH:/usr/sbin"; nginx -p "$PWD" -c config 2>&1 &
    server=$!; (read _ <&3; kill -KILL $server) >/dev/null 2>&1 & wait $server"#;
/// All limits on bodies are the defaults.
const CONFIG: &str = r"
daemon off; master_process off; pid pid; error_log stderr notice;
events {}
http {
    client_body_temp_path bodies; proxy_temp_path temp; fastcgi_temp_path temp;
    uwsgi_temp_path temp; scgi_temp_path temp;
    log_format short '$uri $status $request_body_file';
    access_log log short;
    limit_req_zone $server_port zone=slow:1m rate=10r/s;
    limit_req_status 429;
    server {
        listen 127.0.0.1:PORT;
        client_body_in_file_only on;
        location / { proxy_pass http://127.0.0.1:PORT/backend; }
        location /limited { limit_req zone=slow; proxy_pass http://127.0.0.1:PORT/backend; }
        location /closed { add_header Retry-After 3600 always; return 503; }
        location /backend { access_log off; return 204; }
    }
}";

pub(super) struct Nginx {
    directory: TempDir,
    port: u16,
    server: Child,
}

impl Nginx {
    pub(super) fn start() -> Self {
        // Another test can take a free port before the server does.
        (0..10).find_map(|_| Self::launch()).expect("nginx starts")
    }

    fn launch() -> Option<Self> {
        let directory = TempDir::new().unwrap();
        let port = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().port();
        fs::write(directory.path().join("config"), CONFIG.replace("PORT", &port.to_string()))
            .unwrap();
        let mut command = Command::new("sh");
        command.args(["-c", SUPERVISOR]).current_dir(directory.path());
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null());
        let mut nginx = Self { directory, port, server: command.spawn().unwrap() };
        let mut output = BufReader::new(nginx.server.stdout.take().unwrap());
        // It prints its version once it listens.
        let is_ready = (&mut output).lines().map(Result::unwrap).any(|line| {
            eprintln!("{line}");
            line.contains(": nginx/")
        });
        std::thread::spawn(move || io::copy(&mut output, &mut io::sink()));
        is_ready.then_some(nginx)
    }

    pub(super) fn url(&self, path: &str) -> String {
        format!("http://127.0.0.1:{}{path}", self.port)
    }

    /// The bodies of the requests that got this status. Those that were not read are empty.
    pub(super) fn bodies(&self, path: &str, status: u16) -> Vec<String> {
        let log = fs::read_to_string(self.directory.path().join("log")).unwrap();
        let start = format!("{path} {status} ");
        let files = log
            .split_inclusive('\n')
            .filter_map(|line| line.strip_prefix(&start)?.strip_suffix('\n'));
        let read =
            |file| if file == "-" { String::new() } else { fs::read_to_string(file).unwrap() };
        files.map(read).collect()
    }
}

impl Drop for Nginx {
    fn drop(&mut self) {
        drop(self.server.stdin.take());
        self.server.wait().unwrap();
    }
}
