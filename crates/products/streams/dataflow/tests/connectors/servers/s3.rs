//! An S3 server on the loopback interface, which ends with the test.

use protocol::flow::S3Address;
use std::{
    io::{BufRead, BufReader, Read, Write},
    net::TcpStream,
    path::Path,
    process::{Child, Command, Stdio},
};

/// A secret that gives temporary credentials for the bucket `private`.
pub(crate) const TEMPORARY: &str = r#"credential_process = echo '{
    "AccessKeyId": "ASIA1", "SecretAccessKey": "right", "SessionToken": "a/b+c="
}'"#;

pub(crate) struct S3 {
    server: Child,
    port: u16,
}

impl S3 {
    /// Its lists have three names on a page.
    pub(crate) fn start() -> Self {
        let python = Path::new(env!("CARGO_TARGET_TMPDIR")).with_file_name("s3-server/bin/python");
        let mut command = Command::new(python);
        command
            .args(["-c", include_str!("s3.py")])
            .env_clear()
            .env("MOTO_S3_DEFAULT_MAX_KEYS", "3");
        let server = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn();
        let mut server = server.expect("`cargo xtask test --systems` installs the S3 server");
        let port = BufReader::new(server.stdout.take().unwrap()).lines().next();
        Self { server, port: port.expect("the S3 server starts").unwrap().parse().unwrap() }
    }

    /// The secret key of the bucket `private` is `right`.
    pub(crate) fn address(&self, path: &str) -> S3Address {
        let is_signed = !path.starts_with("public");
        S3Address {
            url: format!("s3://{path}"),
            endpoint: format!("http://127.0.0.1:{}", self.port),
            region: "us-east-1".into(),
            access_key: is_signed.then(|| "ann".into()),
            secret_key: is_signed.then(|| "s3".into()),
        }
    }

    /// Stores an object in the bucket `public`. The key is written as in a URL.
    pub(crate) fn put(&self, key: &str, text: &str) {
        let mut stream = TcpStream::connect(("127.0.0.1", self.port)).unwrap();
        let head = format!("PUT /public/{key} HTTP/1.0\r\nHost: 127.0.0.1:{}\r\n", self.port);
        write!(stream, "{head}Content-Length: {}\r\n\r\n{text}", text.len()).unwrap();
        let mut answer = String::new();
        stream.read_to_string(&mut answer).unwrap();
        assert!(answer.contains(" 200 "), "{answer}");
    }
}

impl Drop for S3 {
    fn drop(&mut self) {
        drop(self.server.stdin.take());
        self.server.wait().unwrap();
    }
}
