//! Connects programs to the API of a node: over loopback, or with TLS to that of another owner.

use crate::{
    data::{ApiEndpoint, DataDir, DirOrigin},
    exit::Exit,
    failure::Failure,
    machine, text, tls,
};
use api::{ApiError, Client, Code, client::Connect};
use futures::FutureExt;
use protocol::port::{Answer, Stream};
use rustls::CertificateError;
use std::{
    io,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};
use tokio_util::compat::TokioAsyncReadCompatExt;

/// Characters of the request id that all requests of one program carry, in the node's log too.
const ID: usize = 16;
/// Advice for the moment in which a node starts or stops.
const WAIT: &str = "wait a moment; a starting node may also wait for other validators, and says so \
                    where you started it";

/// Starts the node of a directory if it should run, and returns whether it started one. Receives
/// whether an earlier connection succeeded.
pub type StartNode = fn(&DataDir, bool) -> Result<bool, Failure>;

/// Opens TCP connections to the API of the node in a data directory. The node writes its address
/// anew at every start, so a waiting program also finds a restarted node.
pub struct Tcp {
    data: DataDir,
    /// Called when the node does not answer.
    start_node: Option<StartNode>,
    /// Whether an earlier connection succeeded.
    connected_before: Arc<AtomicBool>,
}

impl Tcp {
    pub fn new(data: &DataDir, start_node: Option<StartNode>) -> Self {
        Self { data: data.clone(), start_node, connected_before: Arc::default() }
    }
}

impl Connect for Tcp {
    fn connect(&self) -> Answer<'static, io::Result<Stream>> {
        let (data, start_node, connected_before) =
            (self.data.clone(), self.start_node, self.connected_before.clone());
        async move {
            let stream = match (open(&data).await, start_node) {
                (Err(error), Some(start_node)) => {
                    let before = connected_before.load(Ordering::Relaxed);
                    let at = data.clone();
                    let started = tokio::task::spawn_blocking(move || start_node(&at, before));
                    if !started.await.map_err(io::Error::other)?.map_err(explain_failed_start)? {
                        return Err(error);
                    }
                    open(&data).await?
                }
                (opened, _) => opened?,
            };
            connected_before.store(true, Ordering::Relaxed);
            Ok(stream)
        }
        .boxed()
    }
}

async fn open(data: &DataDir) -> io::Result<Stream> {
    let api = data.api().map_err(io::Error::other)?;
    let api = api.ok_or(io::ErrorKind::NotConnected)?;
    let host = api.host.unwrap_or_else(|| api.addr.ip().to_string());
    let stream = tokio::net::TcpStream::connect((&*host, api.addr.port())).await?;
    stream.set_nodelay(true)?;
    let Some(authority) = data.api_authority().map_err(io::Error::other)? else {
        return Ok(Box::new(stream.compat()));
    };
    let connector = tls::connector(&authority).map_err(io::Error::other)?;
    let connected = connector.connect(host.try_into().map_err(io::Error::other)?, stream).await;
    Ok(Box::new(connected.map_err(explain_certificate)?.compat()))
}

/// Keeps the failure's own advice. The usual advice, to start the node, would not help.
fn explain_failed_start(Failure { message, next, .. }: Failure) -> io::Error {
    io::Error::other(ApiError { next, ..ApiError::new(Code::Unreachable, message) })
}

/// A node whose certificate is refused is running, so the usual advice would mislead.
fn explain_certificate(error: io::Error) -> io::Error {
    let cause = error.get_ref().and_then(|it| it.downcast_ref::<rustls::Error>());
    let Some(rustls::Error::InvalidCertificate(reason)) = cause else { return error };
    let error = match reason {
        CertificateError::UnknownIssuer | CertificateError::BadSignature => {
            let message = "the node's certificate is not from the authority that you trust; its \
                           owner may have a new key";
            ApiError::new(Code::Unreachable, message).next(
                "ask the owner for the output of 'key authority', and run: polity \
                 grant accept FILE --api HOST:PORT --authority FILE.pem",
            )
        }
        _ => {
            ApiError::new(Code::Unreachable, format!("the node's certificate is refused: {reason}"))
                .next("check your clock, and ask the node's owner for the name to use with --api")
        }
    };
    io::Error::other(error)
}

/// A client for the node that runs in a directory.
///
/// # Errors
/// If no node runs there.
pub fn running(data: &DataDir) -> Result<Client<Tcp>, Failure> {
    let api = data.api()?.filter(is_reachable).ok_or_else(|| no_node_failure(data))?;
    Ok(client(data, &api, None))
}

/// A client for the node of a directory that listens at `api`. `start_node` is called whenever the
/// node does not answer.
pub fn client(data: &DataDir, api: &ApiEndpoint, start_node: Option<StartNode>) -> Client<Tcp> {
    let tcp = Tcp::new(data, start_node);
    let client = Client::new(tcp, api.addr.to_string(), api.token.to_string());
    match machine::nonce() {
        // The node logs this id with every request of the program.
        Ok(nonce) => client.with_request_id(nonce.to_string()[..ID].to_string()),
        Err(_) => client,
    }
}

/// Whether a node runs: its process exists, or, if that process is hidden from this user, something
/// listens at its address.
fn is_reachable(api: &ApiEndpoint) -> bool {
    api.run.as_ref().is_none_or(|run| run.process.is_running())
        || std::net::TcpStream::connect(api.addr).is_ok()
}

/// The failure to report when no node runs in `data`, with the advice that fits the directory.
pub fn no_node_failure(data: &DataDir) -> Failure {
    let dir = text::path(data.root());
    let failure = |what: String| Failure::new(Exit::NoNode, what).with_code(api::Code::Unreachable);
    if let Some(pid) = data.holder() {
        let what = format!("the node in {dir} is starting or stopping (pid {pid})");
        return failure(what).next(WAIT);
    }
    match data.origin() {
        DirOrigin::Named if !data.root().is_dir() => failure(format!(
            "no node is running in {dir}: there is no such directory"
        ))
        .next(format!(
            "check the name; to create it, run 'polity up --data {dir}' with --genesis or \
                 --join"
        )),
        DirOrigin::Named if data.genesis().is_ok_and(|genesis| genesis.is_none()) => failure(
            format!("no node is running in {dir}: it is not part of a network yet"),
        )
        .next(format!(
            "if you founded a network, run: polity up --data {dir} --genesis FILE; if you \
                 have a join line from 'polity invite', pass it to: polity up --data {dir} --join -"
        )),
        DirOrigin::Named => failure(format!("no node is running in {dir}"))
            .next(format!("start it with: polity up --data {dir}")),
        DirOrigin::Own => failure(format!("your own node, in {dir}, is not running"))
            .next("start it with: polity up"),
        DirOrigin::Embedded => failure("no node is running in the background".into())
            .next("the next 'polity run' starts one"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs::{self, File};

    #[tokio::test]
    async fn a_node_that_cannot_start_again_says_why() {
        let dir = tempfile::tempdir().unwrap();
        let start: StartNode = |_, _| Err(Failure::internal("it stopped").next("read its log"));
        let tcp = Tcp::new(&DataDir::at(dir.path().join("node")), Some(start));
        let client = Client::new(tcp, "localhost".to_string(), "token".to_string());
        let error = api::NodeApi::status(&client).await.unwrap_err();
        assert_eq!((&*error.message, error.next.as_deref()), ("it stopped", Some("read its log")));
    }

    #[test]
    fn a_missing_node_is_explained_by_the_state_of_its_directory() {
        let dir = tempfile::tempdir().unwrap();
        let data = DataDir::at(dir.path().join("node"));
        let failure = no_node_failure(&data);
        assert_eq!(failure.exit, Exit::NoNode);
        assert!(failure.message.ends_with("there is no such directory"), "{failure}");
        data.create().unwrap();
        let failure = no_node_failure(&data);
        assert!(failure.message.ends_with("it is not part of a network yet"), "{failure}");
        assert!(failure.next.unwrap().contains("--join -"));

        // The test process holds the lock, like a node that waits for other validators.
        let store = data.root().join("store");
        fs::create_dir(&store).unwrap();
        let lock = File::create(store.join("lock")).unwrap();
        lock.lock().unwrap();
        let failure = no_node_failure(&data);
        let pid = format!("is starting or stopping (pid {})", std::process::id());
        assert!(failure.message.ends_with(&pid), "{failure}");
        assert_eq!(failure.next.as_deref(), Some(WAIT));
    }
}
