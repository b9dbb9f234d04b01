//! Requests as HTTP: which fields are in the path, which in the query, and what is in the body.

use super::Request;
use crate::{ApiError, Code};
use bytes::Bytes;
use serde::de::DeserializeOwned;

/// A request of the list as HTTP.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HttpRequest {
    pub method: &'static str,
    /// The path with its query.
    pub path: String,
    /// JSON, or nothing.
    pub body: Bytes,
}

fn malformed(error: impl ToString) -> ApiError {
    ApiError::new(Code::Malformed, error.to_string())
}

/// The fields of the path template, in braces.
fn path_fields(template: &str) -> impl Iterator<Item = &str> {
    template.split('{').skip(1).filter_map(|part| part.split_once('}')).map(|(field, _)| field)
}

/// Moves the fields of the path out of the body of a POST. They are the first fields of the
/// request. The body stays text, because a JSON value would sort the names of its objects.
fn split_body(template: [&str; 2], body: String) -> Result<(String, String), ApiError> {
    let mut path = template.concat();
    let mut rest = body.as_str();
    for field in path_fields(template[1]) {
        let value = rest.get(1..).and_then(|rest| rest.strip_prefix(&format!("\"{field}\":\"")));
        let (value, after) = value.and_then(|value| value.split_once('"')).ok_or_else(|| {
            malformed(format!("{field} is not a string at the start of the request"))
        })?;
        path = path.replace(&format!("{{{field}}}"), &escaped(value));
        rest = after;
    }
    let body = if rest.len() == body.len() {
        body
    } else {
        format!("{{{}", rest.strip_prefix(',').unwrap_or(rest))
    };
    Ok((path, body))
}

/// Adds the values of the path to the body of a POST.
fn join_body(values: &[(String, String)], body: &[u8]) -> Result<Vec<u8>, ApiError> {
    let rest = body.trim_ascii_start().strip_prefix(b"{");
    let rest = rest.ok_or_else(|| malformed("the body is not a JSON object"))?.trim_ascii_start();
    let mut whole = b"{".to_vec();
    for (name, value) in values {
        let (name, value) = (serde_json::to_string(name), serde_json::to_string(value));
        let field = format!("{}:{},", name.map_err(malformed)?, value.map_err(malformed)?);
        whole.extend_from_slice(field.as_bytes());
    }
    if rest.starts_with(b"}") {
        whole.pop();
    }
    whole.extend_from_slice(rest);
    Ok(whole)
}

/// Joins the values of the path and those of the query into one query.
fn join_query(
    (template, fields): (&str, &[&str]),
    mut values: Vec<(String, String)>,
    query: &str,
) -> Result<String, ApiError> {
    // A request without fields for the query ignores what a program appends there.
    if fields.iter().any(|field| path_fields(template).all(|name| name != *field)) {
        let query: Vec<(String, String)> = serde_urlencoded::from_str(query).map_err(malformed)?;
        values.extend(query);
    }
    serde_urlencoded::to_string(values).map_err(malformed)
}

/// As a constant, it keeps the compiler from building both codecs for each request.
const fn is_post<R: Request>() -> bool {
    matches!(R::METHOD.as_bytes(), b"POST")
}

impl HttpRequest {
    pub fn encode<R: Request>(request: &R) -> Result<Self, ApiError> {
        if const { is_post::<R>() } {
            let body = serde_json::to_string(request).map_err(malformed)?;
            Self::with_body(R::PATH, body, request.attachment())
        } else {
            let query = serde_urlencoded::to_string(request).map_err(malformed)?;
            Self::with_query(R::METHOD, R::PATH, &query)
        }
    }

    fn with_body(template: [&str; 2], body: String, attachment: &[u8]) -> Result<Self, ApiError> {
        let (path, body) = split_body(template, body)?;
        Ok(Self { method: "POST", path, body: super::attachment::join(body.into(), attachment) })
    }

    fn with_query(
        method: &'static str,
        template: [&str; 2],
        query: &str,
    ) -> Result<Self, ApiError> {
        let mut path = template.concat();
        let fields: Vec<(String, String)> = serde_urlencoded::from_str(query).map_err(malformed)?;
        for (name, value) in fields {
            let part = format!("{{{name}}}");
            if path.contains(&part) {
                path = path.replace(&part, &escaped(&value));
                continue;
            }
            let separator = if path.contains('?') { '&' } else { '?' };
            path.push_str(&format!("{separator}{name}={}", escaped(&value)));
        }
        Ok(Self { method, path, body: Bytes::new() })
    }

    /// Reads a request from the values of its path, the query and the body.
    ///
    /// # Errors
    /// [`Code::Malformed`] with the reason.
    pub fn decode<R: Request>(
        values: Vec<(String, String)>,
        query: &str,
        body: &[u8],
    ) -> Result<R, ApiError> {
        if const { is_post::<R>() } {
            if values.is_empty() { read_json(body) } else { read_json(&join_body(&values, body)?) }
        } else {
            let query = join_query((R::PATH[1], R::FIELDS), values, query)?;
            serde_urlencoded::from_str(&query).map_err(malformed)
        }
    }
}

/// Reads a body. Whole numbers may be written as `1e9` or `1000.0`, as programs often do when they
/// compute them.
///
/// # Errors
/// [`Code::Malformed`] with the reason.
pub fn read_json<T: DeserializeOwned>(body: &[u8]) -> Result<T, ApiError> {
    let read = serde_json::from_slice(body);
    read.or_else(|_| serde_json::from_slice(&write_whole_numbers(body))).map_err(malformed)
}

/// Replaces floating-point numbers without a fraction by integers. The rest stays text, because a
/// JSON value would hide fields that come twice.
fn write_whole_numbers(body: &[u8]) -> Vec<u8> {
    let mut written = Vec::with_capacity(body.len());
    let mut rest = body;
    while let Some(&first) = rest.first() {
        let is_number = |byte: &u8| byte.is_ascii_digit() || b"+-.eE".contains(byte);
        let end = match first {
            b'"' => end_of_string(rest),
            b'-' | b'0'..=b'9' => rest.iter().position(|byte| !is_number(byte)),
            _ => Some(1),
        };
        let (token, after) = rest.split_at(end.unwrap_or(rest.len()));
        match whole_number(token) {
            Some(number) => written.extend_from_slice(number.to_string().as_bytes()),
            None => written.extend_from_slice(token),
        }
        rest = after;
    }
    written
}

/// The length of the JSON string at the start of a text, with its quotation marks.
fn end_of_string(text: &[u8]) -> Option<usize> {
    let mut escaped = false;
    let end = text.iter().skip(1).position(|byte| {
        let ends = *byte == b'"' && !escaped;
        escaped = *byte == b'\\' && !escaped;
        ends
    });
    end.map(|length| length + 2)
}

fn whole_number(token: &[u8]) -> Option<u64> {
    let is_float = token.first()?.is_ascii_digit() && !token.iter().all(u8::is_ascii_digit);
    let float: f64 = serde_json::from_slice(token).ok().filter(|_| is_float)?;
    // 2^64 itself is the first number beyond the range.
    (float.fract() == 0.0 && float < u64::MAX as f64).then_some(float as u64)
}

/// Escapes a text for a path or a query (RFC 3986, section 2).
pub fn escaped(text: &str) -> String {
    let plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-._~/".contains(&byte);
    let escape = |byte: u8| match plain(byte) {
        true => char::from(byte).to_string(),
        false => format!("%{byte:02X}"),
    };
    text.bytes().map(escape).collect()
}
