//! A client for JSON over one HTTP/1.1 connection, which stays open.

use anyhow::{Context as _, ensure};
use serde_json::Value;
use std::{
    io::{BufRead as _, BufReader, Read as _, Write as _},
    net::TcpStream,
    time::Duration,
};

const MAX_ANSWER: Duration = Duration::from_secs(60);

pub(crate) struct JsonClient {
    stream: BufReader<TcpStream>,
    headers: String,
}

impl JsonClient {
    pub(crate) fn connect(address: &str, token: Option<&str>) -> anyhow::Result<Self> {
        let stream = TcpStream::connect(address).with_context(|| address.to_string())?;
        stream.set_nodelay(true)?;
        stream.set_read_timeout(Some(MAX_ANSWER))?;
        let authorization = token.map(|token| format!("authorization: Bearer {token}\r\n"));
        let headers = format!("host: {address}\r\n{}", authorization.unwrap_or_default());
        Ok(Self { stream: BufReader::new(stream), headers })
    }

    pub(crate) fn get(&mut self, path: &str) -> anyhow::Result<Value> {
        self.send("GET", path, "")
    }

    pub(crate) fn post(&mut self, path: &str, body: &Value) -> anyhow::Result<Value> {
        self.send("POST", path, &body.to_string())
    }

    /// Fails unless the status is 200.
    fn send(&mut self, method: &str, path: &str, body: &str) -> anyhow::Result<Value> {
        let request = format!(
            "{method} {path} HTTP/1.1\r\n{}content-type: application/json\r\n\
             content-length: {}\r\n\r\n{body}",
            self.headers,
            body.len()
        );
        self.stream.get_mut().write_all(request.as_bytes())?;
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            ensure!(self.stream.read_line(&mut head)? > 0, "{path}: the connection was closed");
        }
        let head = head.to_lowercase();
        let length = head.lines().find_map(|line| line.strip_prefix("content-length:"));
        let length: usize = length.with_context(|| format!("{path}: {head}"))?.trim().parse()?;
        let mut answer = vec![0; length];
        self.stream.read_exact(&mut answer)?;
        ensure!(head.starts_with("http/1.1 200"), "{path}: {}", String::from_utf8_lossy(&answer));
        Ok(serde_json::from_slice(&answer)?)
    }
}
