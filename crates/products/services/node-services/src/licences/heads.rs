//! Rewrites the heads of messages for the next hop, so that it reads them as this node did (RFC 9110,
//! section 7.6; RFC 9112, sections 2.3, 3.2 and 6.3).

use api::{ApiError, Code};
use hyper::{
    HeaderMap, Method, Request, Response, Version,
    header::{CONNECTION, CONTENT_LENGTH, HOST, HeaderValue, TRANSFER_ENCODING},
    http::uri::Authority,
};
use protocol::fleet::GrantLimits;

/// An upgraded connection would have no requests to check.
const HOP_HEADERS: [&str; 6] =
    ["connection", "keep-alive", "proxy-authorization", "proxy-connection", "te", "upgrade"];
/// Some frameworks prefer these to the path of the request.
const PATH_OVERRIDES: [&str; 2] = ["x-original-url", "x-rewrite-url"];

/// Checks a request against a licence. It has a `Connection` header afterwards only if no further
/// request may follow it to the instance.
pub(super) fn prepare_request<B>(
    request: &mut Request<B>,
    has_body: bool,
    limits: &GrantLimits,
) -> Result<(), ApiError> {
    if request.method() == Method::CONNECT {
        return Err(ApiError::new(Code::NotAdmitted, "a licence does not allow CONNECT"));
    }
    if !limits.allows_path(request.uri().path()) {
        let paths = Vec::from_iter(limits.paths.iter().cloned()).join(", ");
        let message = format!("the licence allows only plain paths below {paths}");
        return Err(ApiError::new(Code::NotAdmitted, message));
    }
    use_origin_form(request).ok_or_else(|| {
        ApiError::new(Code::Malformed, "the request needs a path and one valid Host header")
    })?;
    let has_paths = !limits.paths.is_empty();
    // A server that ignores a body takes it for further requests, which this node has not checked.
    let is_last = has_body && (has_paths || request.method().is_safe());
    let headers = request.headers_mut();
    match Vec::from_iter(headers.get_all(TRANSFER_ENCODING))[..] {
        [] => {}
        [coding] if coding.as_bytes().eq_ignore_ascii_case(b"chunked") => {
            headers.insert(TRANSFER_ENCODING, HeaderValue::from_static("chunked"));
        }
        _ => return Err(ApiError::new(Code::Malformed, "Transfer-Encoding must be 'chunked'")),
    }
    remove_hop_headers(headers);
    if has_paths {
        for name in PATH_OVERRIDES {
            headers.remove(name);
            headers.remove(name.replace('-', "_"));
        }
    }
    if is_last {
        headers.insert(CONNECTION, HeaderValue::from_static("close"));
    }
    if headers.contains_key(HOST) {
        *request.version_mut() = Version::HTTP_11;
    }
    Ok(())
}

pub(super) fn prepare_response<B>(response: &mut Response<B>) {
    remove_hop_headers(response.headers_mut());
    // In HTTP/1.0 a body that this node cuts off can look complete.
    *response.version_mut() = Version::HTTP_11;
}

/// Some servers route by `Host` and the path joined together, so `Host` must not contain a path.
fn use_origin_form<B>(request: &mut Request<B>) -> Option<()> {
    if let Some(authority) = request.uri().authority() {
        let host = authority.as_str().parse().ok()?;
        *request.uri_mut() = request.uri().path_and_query()?.to_string().parse().ok()?;
        request.headers_mut().insert(HOST, host);
    }
    let mut hosts = request.headers().get_all(HOST).iter();
    let is_valid = hosts.next().is_none_or(|host| Authority::try_from(host.as_bytes()).is_ok());
    (is_valid && hosts.next().is_none()).then_some(())
}

fn remove_hop_headers(headers: &mut HeaderMap) {
    let lists = Vec::from_iter(headers.get_all(CONNECTION).iter().cloned());
    let named = lists.iter().filter_map(|it| it.to_str().ok()).flat_map(|it| it.split(','));
    for name in named.map(str::trim).chain(HOP_HEADERS) {
        if [HOST, CONTENT_LENGTH, TRANSFER_ENCODING].iter().all(|kept| kept != name) {
            headers.remove(name);
        }
    }
    if headers.contains_key(TRANSFER_ENCODING) {
        headers.remove(CONTENT_LENGTH);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The target and the sorted headers that the instance gets.
    fn sent(target: &str, headers: &[(&str, &str)], has_body: bool) -> Result<String, Code> {
        let request = headers.iter().fold(Request::post(target), |all, it| all.header(it.0, it.1));
        let mut request = request.body(()).unwrap();
        let limits = GrantLimits { paths: ["/v1".into()].into(), ..GrantLimits::default() };
        prepare_request(&mut request, has_body, &limits).map_err(|error| error.code)?;
        let headers = request.headers().iter();
        let mut lines: Vec<_> =
            headers.map(|(name, value)| format!(" {name}={}", value.to_str().unwrap())).collect();
        lines.sort();
        Ok(format!("{}{}", request.uri(), lines.concat()))
    }

    #[test]
    fn a_request_that_servers_read_differently_is_refused() {
        for headers in [
            &[("host", "a/admin?")][..],
            &[("host", "")],
            &[("host", "a"), ("host", "b")],
            &[("transfer-encoding", "identity, chunked")],
            &[("transfer-encoding", "chunked"); 2],
        ] {
            assert_eq!(sent("/v1", headers, true), Err(Code::Malformed), "{headers:?}");
        }
    }

    #[test]
    fn neither_a_header_nor_a_body_leads_to_another_path() {
        let headers = [("host", "b"), ("x-original-url", "/admin"), ("upgrade", "h2c")];
        assert_eq!(sent("http://[::1]:8/v1?q", &headers, false).unwrap(), "/v1?q host=[::1]:8");
        let headers = [("connection", "Content-Length, X,"), ("content-length", "9"), ("x", "1")];
        assert_eq!(sent("/v1", &headers, true).unwrap(), "/v1 connection=close content-length=9");
    }

    #[test]
    fn an_answer_has_one_length_and_the_version_of_this_node() {
        let response = Response::builder().version(Version::HTTP_10).header(CONNECTION, "close");
        let response = response.header(CONTENT_LENGTH, 1).header(TRANSFER_ENCODING, "chunked");
        let mut response = response.body(()).unwrap();
        prepare_response(&mut response);
        assert_eq!(Vec::from_iter(response.headers().keys()), [&TRANSFER_ENCODING]);
        assert_eq!(response.version(), Version::HTTP_11);
    }
}
