//! Accepts connections, and limits their number and their idle time.

use crate::{
    REGION, ServerConfig, access::Access, body::BodyMeter, host_names::HostNames,
    lenient_headers::LenientHeaders, operations::Operations, request_checks, xml,
};
use client::{DataDir, connect::Tcp};
use hyper::{
    Request, StatusCode,
    body::{Body as _, Incoming},
    header::{self, HeaderValue},
    http::uri::Scheme,
    server::conn::http1,
    service::service_fn,
};
use hyper_util::rt::{TokioIo, TokioTimer};
use s3s::{
    HttpResponse, StdError, s3_error,
    service::{S3Service, S3ServiceBuilder},
};
use socket2::SockRef;
use std::{collections::HashMap, convert::Infallible, io, net::IpAddr, sync::Arc, time::Duration};
use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::{TcpListener, TcpStream},
    task::JoinSet,
    time::{sleep, timeout},
};
use tokio_rustls::TlsAcceptor;

/// With the connections to the node, this stays below the usual limit of 1,024 open files.
const MAX_CONNECTIONS: usize = 768;
/// Does not apply to loopback, where a proxy may speak for many clients.
const CONNECTIONS_PER_ADDRESS: usize = 256;
const BUFFER_BYTES: usize = 256 << 10;
/// For a handshake, and for the head of the next request.
const HEAD_TIMEOUT: Duration = Duration::from_secs(30);
const UNREAD_TIMEOUT: Duration = Duration::from_secs(300);
const LINGER: Duration = Duration::from_secs(5);
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);

/// A connection with or without TLS.
pub(crate) trait Transport: AsyncRead + AsyncWrite + Send + Unpin {}
impl<T: AsyncRead + AsyncWrite + Send + Unpin> Transport for T {}

/// Answers clients that have an access key of `data`, until the future is dropped. `domains` are
/// names of the endpoint, in front of which a client may put a bucket.
pub async fn serve(
    listener: TcpListener,
    mut tls: Option<ServerConfig>,
    domains: &[String],
    data: DataDir,
    node: Tcp,
) -> Infallible {
    let access = Access::new(data, node);
    let host_names = HostNames::new(domains, tls.as_mut());
    let [mut builder, second] = [(); 2].map(|()| {
        let mut builder = S3ServiceBuilder::new(Operations);
        builder.set_auth(access.clone());
        builder.set_access(access.clone());
        builder.set_host(host_names.clone());
        builder
    });
    builder.set_route(LenientHeaders(second.build()));
    let (service, tls) = (builder.build(), tls.map(|tls| TlsAcceptor::from(Arc::new(tls))));
    let (mut connections, mut clients) = (JoinSet::new(), HashMap::<_, IpAddr>::new());
    loop {
        let Ok((stream, client)) = listener.accept().await else {
            // The process is probably out of files until some connections end.
            sleep(ACCEPT_PAUSE).await;
            continue;
        };
        // A broken connection concerns only its client.
        while let Some(ended) = connections.try_join_next_with_id() {
            clients.remove(&ended.map_or_else(|error| error.id(), |(id, _)| id));
        }
        let ip = client.ip().to_canonical();
        let has_room = ip.is_loopback()
            || clients.values().filter(|it| **it == ip).count() < CONNECTIONS_PER_ADDRESS;
        if has_room && clients.len() < MAX_CONNECTIONS {
            let task = connections.spawn(serve_connection(stream, tls.clone(), service.clone()));
            clients.insert(task.id(), ip);
        }
    }
}

async fn serve_connection(
    stream: TcpStream,
    tls: Option<TlsAcceptor>,
    service: S3Service,
) -> io::Result<()> {
    stream.set_nodelay(true)?;
    SockRef::from(&stream).set_tcp_user_timeout(Some(UNREAD_TIMEOUT))?;
    let scheme = if tls.is_some() { Scheme::HTTPS } else { Scheme::HTTP };
    let stream: Box<dyn Transport> = match tls {
        Some(tls) => Box::new(timeout(HEAD_TIMEOUT, tls.accept(stream)).await??),
        None => Box::new(stream),
    };
    let service = service_fn(move |mut request: Request<Incoming>| {
        request.extensions_mut().insert(scheme.clone());
        Box::pin(answer(service.clone(), request))
    });
    let mut connection = http1::Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(HEAD_TIMEOUT)
        .max_buf_size(BUFFER_BYTES)
        .serve_connection(TokioIo::new(stream), service);
    (&mut connection).await.map_err(io::Error::other)?;
    // Closing with unread bytes resets the connection, and a refused client would lose the reason.
    let mut stream = connection.into_parts().io.into_inner();
    timeout(LINGER, tokio::io::copy(&mut stream, &mut tokio::io::sink())).await?.map(drop)
}

async fn answer(service: S3Service, request: Request<Incoming>) -> io::Result<HttpResponse> {
    let (has_body, meter) = (!request.body().is_end_stream(), BodyMeter::default());
    // hyper sends no `100 Continue` for an empty body. botocore then misreads the next answer on
    // that connection.
    let misses_continue = !has_body && request.headers().contains_key(header::EXPECT);
    let answered =
        match request_checks::check_signed(request.method(), request.uri(), request.headers()) {
            Ok(()) => {
                let response = service.call(meter.attach(request)).await;
                let response = response.map_err(|error| io::Error::other(StdError::from(error)))?;
                meter.take_failure().map_or_else(|| explain(xml::correct(response)), Err)
            }
            Err(error) => Err(error),
        };
    let mut response =
        answered.or_else(|error| error.to_http_response()).map_err(io::Error::other)?;
    if misses_continue || (has_body && !response.status().is_success()) {
        response.headers_mut().insert(header::CONNECTION, HeaderValue::from_static("close"));
    }
    // `s3s` sets this status only for GET.
    if response.status() == StatusCode::OK && response.headers().contains_key(header::CONTENT_RANGE)
    {
        *response.status_mut() = StatusCode::PARTIAL_CONTENT;
    }
    Ok(response)
}

/// `s3s` has no message for these common mistakes, and clients then print "Unknown".
fn explain(response: HttpResponse) -> s3s::S3Result<HttpResponse> {
    match response.body().bytes().filter(|_| !response.status().is_success()) {
        Some(xml) if xml.ends_with(b"<Code>SignatureDoesNotMatch</Code></Error>") => {
            Err(s3_error!(
                SignatureDoesNotMatch,
                "check the secret key, and that no proxy changes the path or the Host header"
            ))
        }
        Some(xml) if xml.ends_with(b"<Code>InvalidBucketName</Code></Error>") => Err(s3_error!(
            InvalidBucketName,
            "use 3 to 63 lower-case letters and digits, with dots or hyphens between them; an IP \
             address or a name that begins with xn-- is not allowed"
        )),
        Some(xml) if xml.ends_with(b"<Code>KeyTooLongError</Code></Error>") => {
            Err(s3_error!(KeyTooLongError, "a key has at most 1,024 bytes"))
        }
        Some(xml) if xml.ends_with(b"<Code>InvalidURI</Code></Error>") => {
            Err(s3_error!(InvalidURI, "the path must be /BUCKET/KEY, in percent-encoded UTF-8"))
        }
        Some(xml)
            if String::from_utf8_lossy(&xml).contains("<Message>invalid credential region") =>
        {
            // s3cmd signs for the region `US` until this answer names another one.
            let xml = format!(
                "<Error><Code>AuthorizationHeaderMalformed</Code><Message>use the region \
                 {REGION}</Message><Region>{REGION}</Region></Error>"
            );
            Ok(response.map(|_| xml.into()))
        }
        _ => Ok(response),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_refused_path_is_answered_with_the_rule() {
        for (bare, rule) in [
            (s3_error!(InvalidBucketName), "3 to 63 lower-case"),
            (s3_error!(KeyTooLongError), "1,024 bytes"),
            (s3_error!(InvalidURI), "/BUCKET/KEY"),
        ] {
            let code = bare.code().clone();
            let error = explain(bare.to_http_response().unwrap()).unwrap_err();
            assert!(*error.code() == code && error.message().unwrap().contains(rule), "{error:?}");
        }
    }
}
