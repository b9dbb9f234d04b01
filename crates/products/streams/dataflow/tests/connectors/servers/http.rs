//! A receiver of HTTP requests on the loopback interface.

use rustls::{ServerConfig, ServerConnection, StreamOwned};
use std::{
    collections::HashMap,
    io::{self, BufRead, BufReader, Read, Write},
    net::TcpListener,
    sync::{
        Arc,
        mpsc::{self, Receiver, Sender},
    },
};

pub(crate) struct Request {
    /// Such as `POST /in`.
    pub(crate) target: String,
    /// By their names in lower case.
    pub(crate) headers: HashMap<String, String>,
    pub(crate) body: String,
}

/// Answers with the status that a path such as `/status/404` names, or else with 200. The body of the
/// answer repeats the header `Authorization`. `?after=` sets `Retry-After`, with `+` for a space.
pub(crate) struct HttpServer {
    pub(crate) port: u16,
    pub(crate) requests: Receiver<Request>,
}

impl HttpServer {
    pub(crate) fn start(tls: Option<Arc<ServerConfig>>) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let port = listener.local_addr().unwrap().port();
        let (sender, requests) = mpsc::channel();
        std::thread::spawn(move || {
            for stream in listener.incoming().map(Result::unwrap) {
                let served = match tls.clone().map(|tls| ServerConnection::new(tls).unwrap()) {
                    Some(tls) => serve(StreamOwned::new(tls, stream), &sender),
                    None => serve(stream, &sender),
                };
                served.unwrap_or_else(|error| eprintln!("a client has broken off: {error}"));
            }
        });
        Self { port, requests }
    }
}

fn serve(stream: impl Read + Write, requests: &Sender<Request>) -> io::Result<()> {
    let mut stream = BufReader::new(stream);
    let mut head = Vec::new();
    while !head.ends_with(b"\r\n\r\n") && stream.read_until(b'\n', &mut head)? > 0 {}
    let mut headers = [httparse::EMPTY_HEADER; 32];
    let mut parsed = httparse::Request::new(&mut headers);
    parsed.parse(&head).unwrap().unwrap();
    let target = format!("{} {}", parsed.method.unwrap(), parsed.path.unwrap());
    let headers: HashMap<_, _> = (parsed.headers.iter())
        .map(|header| {
            (header.name.to_lowercase(), String::from_utf8_lossy(header.value).to_string())
        })
        .collect();
    let mut body = String::new();
    (&mut stream).take(headers["content-length"].parse().unwrap()).read_to_string(&mut body)?;
    let status = target.strip_prefix("POST /status/").unwrap_or("200");
    let (status, after) = status.split_once("?after=").unwrap_or((status, ""));
    let retry = match after.replace('+', " ").as_str() {
        "" => String::new(),
        after => format!("Date: Sat, 31 Jan 2026 23:00:00 GMT\r\nRetry-After: {after}\r\n"),
    };
    let echo = headers.get("authorization").cloned().unwrap_or_default();
    let answer = format!(
        "HTTP/1.1 {status} X\r\n{retry}Connection: close\r\nLocation: /in\r\nContent-Length: {}\r\n\r\n{echo}",
        echo.len()
    );
    requests.send(Request { target, headers, body }).map_err(io::Error::other)?;
    stream.get_mut().write_all(answer.as_bytes())
}
