//! Calls of programs without a slot, as in CGI (RFC 3875): the request is in the environment and on
//! stdin, and the answer on stdout.

use bytes::Bytes;
use core::net::IpAddr;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The maximum number of bytes of the headers that a program prints.
const HEAD_BYTES: usize = 64 << 10;
/// A program would take `HTTP_PROXY` for its own proxy. The others have variables of their own, or
/// concern only the connection.
const HIDDEN_HEADERS: [&str; 5] =
    ["proxy", "content-length", "content-type", "connection", "transfer-encoding"];
/// The dummy address of RFC 7600. It is not loopback, which programs trust.
const UNKNOWN_ADDRESS: &str = "192.0.0.8";

/// The values of its headers are text, or the bytes that the program has printed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Response<Value = String> {
    pub status: u16,
    pub headers: Vec<(String, Value)>,
    pub body: Bytes,
}

/// A connection to a published address, as the listening node sees it. Nothing here comes from a
/// header.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Caller {
    pub address: IpAddr,
    pub server_port: u16,
    pub tls: bool,
}

impl Caller {
    /// These replace the defaults of [`variables`].
    pub fn variables(self) -> BTreeMap<String, String> {
        let mut all = BTreeMap::from([
            ("REMOTE_ADDR".into(), self.address.to_canonical().to_string()),
            ("SERVER_PORT".into(), self.server_port.to_string()),
        ]);
        all.extend(self.tls.then(|| ("HTTPS".into(), "on".into())));
        all
    }
}

/// Reads the value of a header as UTF-8, or else as Latin-1.
pub fn header_text(value: &[u8]) -> String {
    str::from_utf8(value)
        .map_or_else(|_| value.iter().copied().map(char::from).collect(), String::from)
}

/// The variables for a request. `target` is its path with the query, and the names of its headers
/// are in lower case. They depend on nothing else, so a verified call is the same task wherever it
/// is made.
pub fn variables(
    (method, target): (&str, &str),
    headers: &[(String, String)],
    body_bytes: usize,
) -> BTreeMap<String, String> {
    let (path, query) = target.split_once('?').unwrap_or((target, ""));
    let header =
        |wanted: &str| headers.iter().find(|(name, _)| name == wanted).map(|(_, it)| &**it);
    let host = header("host")
        .map(|host| host.rsplit_once(':').filter(|it| !it.1.contains(']')).map_or(host, |it| it.0));
    let fixed = [
        ("GATEWAY_INTERFACE", "CGI/1.1"),
        ("SERVER_SOFTWARE", "polity"),
        ("SERVER_PROTOCOL", "HTTP/1.1"),
        ("SERVER_NAME", host.unwrap_or("localhost")),
        ("SERVER_PORT", "80"),
        ("REMOTE_ADDR", UNKNOWN_ADDRESS),
        ("SCRIPT_NAME", ""),
        ("REQUEST_METHOD", method),
        ("REQUEST_URI", target),
        ("PATH_INFO", &unescaped(path)),
        ("QUERY_STRING", query),
    ];
    let mut all: BTreeMap<_, _> =
        fixed.into_iter().map(|(name, it)| (name.to_string(), it.to_string())).collect();
    all.extend((body_bytes > 0).then(|| ("CONTENT_LENGTH".into(), body_bytes.to_string())));
    all.extend(header("content-type").map(|it| ("CONTENT_TYPE".into(), it.into())));
    // With an underscore a header could pass for another one.
    for (name, value) in
        headers.iter().filter(|(name, _)| !HIDDEN_HEADERS.contains(&&**name) && !name.contains('_'))
    {
        let variable = format!("HTTP_{}", name.to_ascii_uppercase().replace('-', "_"));
        let separator = if name == "cookie" { "; " } else { ", " };
        all.entry(variable)
            .and_modify(|known| *known += &format!("{separator}{value}"))
            .or_insert_with(|| value.clone());
    }
    all
}

/// A zero byte stays escaped, because no variable can have one.
fn unescaped(path: &str) -> String {
    let mut parts = path.split('%');
    let mut bytes = parts.next().unwrap_or_default().as_bytes().to_vec();
    for part in parts {
        let digits = part.get(..2).filter(|it| it.bytes().all(|byte| byte.is_ascii_hexdigit()));
        match digits.and_then(|it| u8::from_str_radix(it, 16).ok()).filter(|byte| *byte != 0) {
            Some(byte) => bytes.extend([&[byte], &part.as_bytes()[2..]].concat()),
            None => bytes.extend([b"%", part.as_bytes()].concat()),
        }
    }
    String::from_utf8_lossy(&bytes).into_owned()
}

impl Response {
    /// Like [`Response::raw`], with the headers as text.
    pub fn of(stdout: Bytes) -> Self {
        let Response { status, headers, body } = Response::raw(stdout);
        let headers = headers.into_iter().map(|(name, value)| (name, header_text(&value)));
        Self { status, headers: headers.collect(), body }
    }
}

impl Response<Bytes> {
    /// Reads what a program has printed. Without CGI headers, all of it is the body.
    pub fn raw(stdout: Bytes) -> Self {
        Self::with_headers(&stdout).unwrap_or_else(|| {
            let media = if str::from_utf8(&stdout).is_ok() {
                "text/plain; charset=utf-8"
            } else {
                "application/octet-stream"
            };
            Self { status: 200, headers: vec![("content-type".into(), media.into())], body: stdout }
        })
    }

    fn with_headers(stdout: &Bytes) -> Option<Self> {
        let (mut headers, mut at) = (Vec::new(), 0);
        for line in stdout[..stdout.len().min(HEAD_BYTES)].split_inclusive(|byte| *byte == b'\n') {
            at += line.len();
            let mut line = line.strip_suffix(b"\n")?;
            while let Some(shorter) = line.strip_suffix(b"\r") {
                line = shorter;
            }
            if line.is_empty() {
                return Self::from_parts(headers, stdout.slice(at..));
            }
            let colon = line.iter().position(|byte| *byte == b':')?;
            let name = str::from_utf8(&line[..colon]).ok().filter(|name| is_token(name))?;
            headers.push((
                name.to_ascii_lowercase(),
                stdout.slice_ref(line[colon + 1..].trim_ascii()),
            ));
        }
        None
    }

    fn from_parts(mut headers: Vec<(String, Bytes)>, body: Bytes) -> Option<Self> {
        let header =
            |wanted: &str| headers.iter().find(|(name, _)| name == wanted).map(|(_, it)| it);
        let status = match (header("status"), header("location"), header("content-type")) {
            (Some(status), ..) => header_text(status)
                .split(' ')
                .next()?
                .parse()
                .ok()
                .filter(|it| (200..600).contains(it))?,
            (None, Some(_), _) => 302,
            (None, None, media) => media.map(|_| 200)?,
        };
        headers.retain(|(name, _)| {
            !["status", "content-length", "transfer-encoding", "connection"].contains(&&**name)
        });
        Some(Self { status, headers, body })
    }
}

/// RFC 9110, section 5.6.2.
fn is_token(name: &str) -> bool {
    !name.is_empty()
        && name.bytes().all(|it| it.is_ascii_alphanumeric() || b"!#$%&'*+-.^_`|~".contains(&it))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_headers_of_cgi_are_taken_as_headers() {
        let read = |text: &'static str| {
            let Response { status, headers, body } = Response::of(text.into());
            (status, headers.len(), body)
        };
        assert_eq!(read("Status: 404 Not Found\r\nX-A: b\r\n\r\ngone"), (404, 1, "gone".into()));
        assert_eq!(read("Location: /there\n\n"), (302, 1, "".into()));
        for plain in
            ["", "hello\n", "total: 3\n\nmore", "Status: fine\n\n", "Content-Type: text/html"]
        {
            assert_eq!(read(plain), (200, 1, plain.into()));
        }
    }

    #[test]
    fn headers_keep_their_bytes() {
        let printed = Bytes::from_static(b"Status: 404 Introuv\xe9\r\nX.Name: caf\xe9\r\n\r\n");
        let raw = Response::raw(printed.clone());
        assert_eq!((raw.status, &raw.headers[0].1[..]), (404, &b"caf\xe9"[..]));
        assert_eq!(Response::of(printed).headers[0].1, "café");
    }

    #[test]
    fn a_request_becomes_variables() {
        let headers =
            [("accept", "a"), ("accept", "b"), ("proxy", "evil"), ("x_y", "1"), ("host", "shop:8")];
        let all = variables(
            ("GET", "/caf%C3%A9%00%zz?q=%20"),
            &headers.map(|(a, b)| (a.into(), b.into())),
            0,
        );
        let values =
            ["PATH_INFO", "QUERY_STRING", "HTTP_ACCEPT", "SERVER_NAME"].map(|name| &*all[name]);
        assert_eq!(values, ["/café%00%zz", "q=%20", "a, b", "shop"]);
        assert!(
            ["HTTP_PROXY", "HTTP_X_Y", "CONTENT_LENGTH"]
                .iter()
                .all(|name| !all.contains_key(*name))
        );
    }
}
