//! Calls of programs without a slot, as in CGI (RFC 3875): the request is in the environment and on
//! stdin, and the answer on stdout.

use bytes::Bytes;
use std::collections::BTreeMap;

/// The most bytes of the headers that a program prints.
const HEAD_BYTES: usize = 64 << 10;
/// A program would take `HTTP_PROXY` for its own proxy. The others have variables of their own, or
/// concern only the connection.
const HIDDEN_HEADERS: [&str; 5] =
    ["proxy", "content-length", "content-type", "connection", "transfer-encoding"];

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Response {
    pub status: u16,
    pub headers: Vec<(String, String)>,
    pub body: Bytes,
}

/// The variables for a request. `target` is its path with the query, and the names of its headers are
/// in lower case.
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
        ("REMOTE_ADDR", "127.0.0.1"),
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
    /// Reads what a program has printed. Without the headers of CGI, all of it is the body.
    pub fn of(stdout: Bytes) -> Self {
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
            let line = str::from_utf8(line.strip_suffix(b"\n")?).ok()?.trim_end_matches('\r');
            if line.is_empty() {
                return Self::from_parts(headers, stdout.slice(at..));
            }
            let (name, value) = line.split_once(':')?;
            let is_name = !name.is_empty()
                && name.bytes().all(|it| it.is_ascii_alphanumeric() || b"-_".contains(&it));
            headers.push(is_name.then(|| (name.to_ascii_lowercase(), value.trim().to_string()))?);
        }
        None
    }

    fn from_parts(mut headers: Vec<(String, String)>, body: Bytes) -> Option<Self> {
        let header =
            |wanted: &str| headers.iter().find(|(name, _)| name == wanted).map(|(_, it)| it);
        let status = match (header("status"), header("location"), header("content-type")) {
            (Some(status), ..) => {
                status.split(' ').next()?.parse().ok().filter(|it| (200..600).contains(it))?
            }
            (None, Some(_), _) => 302,
            (None, None, media) => media.map(|_| 200)?,
        };
        headers.retain(|(name, _)| {
            !["status", "content-length", "transfer-encoding", "connection"].contains(&&**name)
        });
        Some(Self { status, headers, body })
    }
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
