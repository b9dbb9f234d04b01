//! The HTTP server: it accepts connections, limits their number and ends them when the node stops.

use crate::{
    Config, Error,
    access::{self, Access, PeerAddr},
    auth::TokenAuth,
    cluster, decube, files, flow_source,
    grpc::Grpc,
    handlers::{self, ApiState},
    http2::{self, Peeked},
    listed_request::ListedRequest,
    openapi, storage, tunnel, upload,
    write_timeout::WriteTimeout,
};
use api::{
    NodeApi, path,
    request::{
        Request, RequestVisitor,
        list::{AppendLines, GetPrivateFile, OrderJob},
        visit_requests,
    },
};
use axum::{
    Router, middleware,
    routing::{MethodRouter, get, post},
};
use grpc_endpoint::{Endpoint, Timeouts};
use hyper::service::{Service, service_fn};
use hyper_util::{
    rt::{TokioIo, TokioTimer},
    service::TowerToHyperService,
};
use std::{net::SocketAddr, sync::Arc, time::Duration};
use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::{TcpListener, TcpStream},
    sync::{Semaphore, oneshot, watch},
    task::{JoinHandle, JoinSet},
};
use tokio_rustls::{TlsAcceptor, rustls::ServerConfig};

/// Chunks of snapshots that are received at the same time; each takes up to 250 MiB. Further ones
/// wait.
const MAX_CHUNK_REQUESTS: usize = 2;
/// Files that are sent at the same time; each of them keeps some blocks in memory.
const MAX_FILE_RESPONSES: usize = 64;

/// A running HTTP server. It stops when its stop channel fires, or when this handle is dropped.
#[derive(Debug)]
pub struct ServerHandle {
    addr: SocketAddr,
    task: JoinHandle<()>,
    open: watch::Receiver<usize>,
}

impl ServerHandle {
    /// The address that the server listens on, with its actual port.
    pub fn addr(&self) -> SocketAddr {
        self.addr
    }

    /// The number of open connections, now and after every change.
    pub fn connections(&self) -> watch::Receiver<usize> {
        self.open.clone()
    }

    /// Waits until the server has stopped.
    pub async fn ended(&mut self) {
        if !self.task.is_finished()
            && let Err(error) = (&mut self.task).await
            && error.is_panic()
        {
            tracing::error!("the API panicked");
        }
    }
}

impl Drop for ServerHandle {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// Serves `api` to clients that send `token`, until `stop` is sent or dropped.
///
/// # Errors
/// [`Error`], which says what the operator can do.
pub async fn serve(
    config: Config,
    api: Arc<dyn NodeApi>,
    token: &str,
    stop: oneshot::Receiver<()>,
) -> Result<ServerHandle, Error> {
    let addr = config.addr;
    if !addr.ip().is_loopback() {
        return Err(Error::NotLoopback(addr));
    }
    let services = api_services(&config, TokenAuth::new(token, api.clone(), false), api).await;
    let failed = |source| Error::Listen { addr, source };
    let listener = TcpListener::bind(addr).await.map_err(failed)?;
    start(listener, None, services, ConnectionLimits::of(&config), stop).map_err(failed)
}

/// As [`serve`], with TLS at any address.
///
/// # Errors
/// [`Error::Listen`].
pub async fn serve_tls(
    config: &Config,
    addr: SocketAddr,
    mut tls: ServerConfig,
    api: Arc<dyn NodeApi>,
    token: &str,
    stop: oneshot::Receiver<()>,
) -> Result<ServerHandle, Error> {
    // Browsers and curl offer both, and keep HTTP/1.1. gRPC clients offer only HTTP/2. The
    // handshake fails for a client that offers none of these.
    tls.alpn_protocols = vec![b"http/1.1".to_vec(), b"h2".to_vec(), b"http/1.0".to_vec()];
    let services = api_services(config, TokenAuth::new(token, api.clone(), true), api).await;
    let failed = |source| Error::Listen { addr, source };
    let listener = TcpListener::bind(addr).await.map_err(failed)?;
    let tls = Some(Arc::new(tls).into());
    start(listener, tls, services, ConnectionLimits::of(config), stop).map_err(failed)
}

async fn api_services(config: &Config, auth: TokenAuth, api: Arc<dyn NodeApi>) -> Services {
    let state = ApiState {
        api,
        idle_timeout: Duration::from_millis(config.silence_ms),
        files: Arc::new(Semaphore::new(MAX_FILE_RESPONSES)),
        tunnels: Arc::new(Semaphore::new(config.connections)),
        chunks: Arc::new(Semaphore::new(MAX_CHUNK_REQUESTS)),
    };
    let unread = Duration::from_millis(config.unread_ms);
    let endpoint = Endpoint::new(Timeouts { silence: state.idle_timeout, unread }).await;
    let access = Access::new(auth);
    let router = router(state, access.clone());
    Services { router: router.clone(), grpc: Some(Arc::new(Grpc { endpoint, access, router })) }
}

/// What a listener answers: HTTP/1.1 with its router, and HTTP/2 only if it has gRPC.
#[derive(Clone)]
pub(crate) struct Services {
    router: Router,
    grpc: Option<Arc<Grpc>>,
}

impl From<Router> for Services {
    fn from(router: Router) -> Self {
        Self { router, grpc: None }
    }
}

/// Limits that a listener enforces.
#[derive(Clone, Copy)]
pub(crate) struct ConnectionLimits {
    /// The number of open connections.
    pub(crate) connections: usize,
    /// How long a client may take to send the head of a request.
    pub(crate) head_timeout: Duration,
    /// How long a client may read nothing of what is sent to it. A stream that has nothing to send
    /// may be silent for longer.
    pub(crate) write_timeout: Duration,
}

impl ConnectionLimits {
    pub(crate) fn of(config: &Config) -> Self {
        Self {
            connections: config.connections,
            head_timeout: Duration::from_millis(config.head_ms),
            write_timeout: Duration::from_millis(config.unread_ms),
        }
    }
}

/// Listens on `addr` and answers requests with `router`, until `stop` is sent or dropped.
///
/// # Errors
/// [`Error::Listen`].
pub(crate) async fn listen(
    addr: SocketAddr,
    router: Router,
    connection_limits: ConnectionLimits,
    stop: oneshot::Receiver<()>,
) -> Result<ServerHandle, Error> {
    let failed = |source| Error::Listen { addr, source };
    let listener = TcpListener::bind(addr).await.map_err(failed)?;
    start(listener, None, router, connection_limits, stop).map_err(failed)
}

/// As [`listen`], with a socket that is already listening.
pub(crate) fn start(
    listener: TcpListener,
    tls: Option<TlsAcceptor>,
    services: impl Into<Services>,
    connection_limits: ConnectionLimits,
    stop: oneshot::Receiver<()>,
) -> std::io::Result<ServerHandle> {
    let addr = listener.local_addr()?;
    let (open_count, open) = watch::channel(0);
    let services = services.into();
    let task = tokio::spawn(accept(listener, tls, services, connection_limits, open_count, stop));
    Ok(ServerHandle { addr, task, open })
}

fn router(state: ApiState, access: Arc<Access>) -> Router {
    let add = |router: Router<_>, (_, path, handler): StreamRoute| router.route(&path, handler);
    let streams = stream_routes().into_iter().fold(Router::new(), add);
    let add = |router: Router<_>, route: decube::Route| router.route(route.path, route.handler);
    let mut routes = Routes(decube::routes().into_iter().fold(streams, add));
    visit_requests(&mut routes);
    routes
        .0
        .method_not_allowed_fallback(handlers::unsupported_method)
        .fallback(handlers::unknown_path)
        .layer(middleware::from_fn_with_state(access, access::guard))
        .with_state(state)
}

/// The method and path of every route of the API that is not generated from the list of requests.
pub fn unlisted_routes() -> Vec<(String, String)> {
    let streams = stream_routes().into_iter().map(|(method, path, _)| (method.into(), path));
    let decube = decube::routes().into_iter().map(|it| (it.method.to_string(), it.path.into()));
    streams.chain(decube).collect()
}

/// Method, path and handler of a request that the list lacks.
type StreamRoute = (&'static str, String, MethodRouter<ApiState>);

/// The routes whose requests are not in the list, because a part of them is a stream or not JSON.
/// [`openapi`] describes them, too.
fn stream_routes() -> Vec<StreamRoute> {
    let events = format!("{}/{{job}}/events", path::JOBS_PATH);
    let files = format!("{}/{{*path}}", path::FILES_PATH);
    // Submissions and uploads have no limit on their total size: each frame or block has one, and
    // the node stops reading when it runs out of space.
    vec![
        ("POST", path::JOBS_PATH.into(), post(handlers::submit_job)),
        ("GET", events, get(handlers::job_events)),
        ("GET", format!("{}/{{job}}/archive", path::JOBS_PATH), get(files::results_archive)),
        ("GET", path::EVENTS_PATH.into(), get(handlers::changes)),
        ("POST", path::FILES_PATH.into(), post(upload::file)),
        ("POST", format!("{}/{{upload}}", path::UPLOADS_PATH), post(upload::private_file)),
        ("GET", files, get(files::file)),
        ("POST", path::PUT_PATH.into(), post(storage::put)),
        ("POST", path::CHORES_PATH.into(), post(storage::maintain)),
        ("GET", format!("{}/{{service}}/connection", path::SERVICES_PATH), get(tunnel::connect)),
        ("GET", path::BACKUP_PATH.into(), get(cluster::backup)),
        ("GET", path::OPENAPI_PATH.into(), get(openapi::json)),
        ("GET", path::DOCS_PATH.into(), get(openapi::page)),
    ]
}

/// Adds a route for every request of the list.
struct Routes(Router<ApiState>);

impl RequestVisitor for Routes {
    fn visit<R: Request>(&mut self) {
        // The handler of signed orders answers this one, too.
        if (R::METHOD, R::PATH) == (OrderJob::METHOD, OrderJob::PATH) {
            return;
        }
        let method = match R::NAME {
            AppendLines::NAME => post(flow_source::append),
            GetPrivateFile::NAME => get(crate::private_file::send),
            _ => ListedRequest::of::<R>().route(),
        };
        self.0 = std::mem::take(&mut self.0).route(&R::PATH.concat(), method);
    }
}

async fn accept(
    listener: TcpListener,
    tls: Option<TlsAcceptor>,
    services: Services,
    connection_limits: ConnectionLimits,
    open: watch::Sender<usize>,
    mut stop: oneshot::Receiver<()>,
) {
    let permits = Arc::new(Semaphore::new(connection_limits.connections));
    let mut connections = JoinSet::new();
    loop {
        tokio::select! {
            accepted = listener.accept() => {
                let (stream, peer) = match accepted {
                    Ok(accepted) => accepted,
                    Err(error) => {
                        // The process has probably run out of file descriptors. Waiting lets some
                        // connections end.
                        tracing::warn!(%error, "a connection could not be accepted");
                        tokio::time::sleep(Duration::from_millis(50)).await;
                        continue;
                    }
                };
                let Ok(permit) = permits.clone().try_acquire_owned() else { continue };
                let (services, tls) = (services.clone(), tls.clone());
                connections.spawn(async move {
                    serve_connection(stream, tls, PeerAddr(peer), services, connection_limits).await;
                    drop(permit);
                });
                open.send_replace(connections.len());
            }
            Some(_) = connections.join_next() => {
                open.send_replace(connections.len());
            }
            _ = &mut stop => break,
        }
    }
    connections.shutdown().await;
}

/// A connection with or without TLS. One type keeps the HTTP server from being compiled twice.
trait Transport: AsyncRead + AsyncWrite + Send + Unpin {}
impl<T: AsyncRead + AsyncWrite + Send + Unpin> Transport for T {}

async fn serve_connection(
    stream: TcpStream,
    tls: Option<TlsAcceptor>,
    peer: PeerAddr,
    Services { router, grpc }: Services,
    connection_limits: ConnectionLimits,
) {
    // On a connection that stays open, the end of an answer would wait for an acknowledgement.
    if let Err(error) = stream.set_nodelay(true) {
        tracing::debug!(%error, "answers may be delayed");
    }
    let stream = WriteTimeout::new(stream, connection_limits.write_timeout);
    let mut stream: Box<dyn Transport> = match tls {
        None => Box::new(stream),
        Some(tls) => {
            match tokio::time::timeout(connection_limits.head_timeout, tls.accept(stream)).await {
                Ok(Ok(stream)) => Box::new(stream),
                Ok(Err(error)) => return tracing::debug!(%error, "a handshake failed"),
                Err(_) => return tracing::debug!("a handshake took too long"),
            }
        }
    };
    if let Some(grpc) = grpc {
        let peeked = tokio::time::timeout(connection_limits.head_timeout, Peeked::read(stream));
        let Ok(Ok(peeked)) = peeked.await else {
            return tracing::debug!("a connection ended before its first request");
        };
        if peeked.is_http2() {
            return http2::serve(peeked, grpc, peer, connection_limits).await;
        }
        stream = Box::new(peeked);
    }
    let router = TowerToHyperService::new(router);
    let service = service_fn(move |mut request| {
        request.extensions_mut().insert(peer);
        router.call(request)
    });
    let connection = hyper::server::conn::http1::Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(connection_limits.head_timeout)
        .max_buf_size(64 << 10)
        .serve_connection(TokioIo::new(stream), service)
        .with_upgrades();
    if let Err(error) = connection.await {
        tracing::debug!(%error, "a connection ended early");
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    /// The method and path of every request of the list.
    struct Listed(BTreeSet<(String, String)>);

    impl RequestVisitor for Listed {
        fn visit<R: Request>(&mut self) {
            self.0.insert((R::METHOD.to_lowercase(), R::PATH.concat()));
        }
    }

    #[test]
    fn the_document_describes_every_route_and_no_other() {
        let mut routes = Listed(BTreeSet::new());
        visit_requests(&mut routes);
        for (method, path, _) in stream_routes() {
            // A path of a document has no wildcard.
            let forms = match path.strip_suffix("{*path}") {
                Some(start) => {
                    ["{cid}", "{cid}/", "{cid}/{path}"].map(|end| start.to_string() + end)
                }
                None => [path.clone(), path.clone(), path],
            };
            routes.0.extend(forms.map(|path| (method.to_lowercase(), path)));
        }
        let of_decube = |route: decube::Route| {
            (route.method.as_str().to_lowercase(), route.path.replace('*', ""))
        };
        routes.0.extend(decube::routes().into_iter().map(of_decube));
        let document = openapi::document();
        let paths = document["paths"].as_object().unwrap();
        let described = paths.iter().flat_map(|(path, operations)| {
            let methods = operations.as_object().unwrap().keys();
            methods.map(|method| (method.clone(), path.clone())).collect::<Vec<_>>()
        });
        assert_eq!(described.collect::<BTreeSet<_>>(), routes.0);
    }
}
