//! Starts the server of `polity web`, for a real node or a simulated network.

use crate::{Config, simulate};
use anyhow::anyhow;
use api::client::Connect;
use client::{
    data::DataDir,
    node::{RunningView, SimulationOptions, ViewedNode},
};
use futures::FutureExt;
use gateway::{
    ServerHandle, TlsConfig,
    web::{Sessions, Upstream, View},
};
use node_core::{certificates, clock::SystemClock};
use protocol::port::{Answer, Stream};
use rustls::ServerConfig;
use std::{io, net::SocketAddr, sync::Arc};
use tokio::{net::TcpStream, sync::oneshot};
use tokio_util::compat::TokioAsyncReadCompatExt;
use zeroize::Zeroizing;

/// A server that stops when this is dropped.
struct RunningServer {
    handle: ServerHandle,
    _stop: oneshot::Sender<()>,
}

struct ViewServer {
    server: RunningServer,
    sessions: Arc<Sessions>,
}

impl RunningView for ViewServer {
    fn addr(&self) -> SocketAddr {
        self.server.handle.addr()
    }

    fn new_entry_code(&self) -> io::Result<String> {
        self.sessions.new_code()
    }
}

/// Serves the view of a node at an address. Beyond loopback it uses TLS.
///
/// # Errors
/// If the address is taken, or there can be no certificate.
pub async fn serve_view(
    node: ViewedNode,
    addr: SocketAddr,
) -> anyhow::Result<Box<dyn RunningView>> {
    let (node, tls) = match node {
        ViewedNode::Real { data, connect } => {
            let tls = (!addr.ip().is_loopback()).then(|| tls_of(&data, addr)).transpose()?;
            let owner_token = Box::new(move || {
                let api = data.api().map_err(io::Error::other)?;
                Ok(api.ok_or(io::ErrorKind::NotConnected)?.token)
            });
            (Upstream { connect, owner_token }, tls)
        }
        ViewedNode::Simulated(options) => (simulated_node(options).await?, None),
    };
    let sessions = Arc::<Sessions>::default();
    let view = View {
        node,
        sessions: sessions.clone(),
        verify_page: client::page::html().into(),
        verify_parts: client::page::SHARED_PARTS,
    };
    let (stop, stopped) = oneshot::channel();
    let handle =
        gateway::web::serve(addr, tls, view, stopped).await.map_err(|error| match error {
            gateway::Error::Listen { source, .. } => anyhow!(
                "the view cannot listen at {addr}: {}; name another port with --listen",
                client::whole_file::plain(&source)
            ),
            other => other.into(),
        })?;
    let server = RunningServer { handle, _stop: stop };
    Ok(Box::new(ViewServer { server, sessions }))
}

/// The view and the S3 endpoint have the certificate that the API has or would have.
///
/// # Errors
/// If there can be no certificate.
pub fn tls_of(data: &DataDir, addr: SocketAddr) -> anyhow::Result<ServerConfig> {
    let of_authority = TlsConfig { addr, names: Vec::new(), certificate: None, key: None };
    let configured = Config::load(data.root())?.gateway.tls;
    let config = TlsConfig { addr, ..configured.unwrap_or(of_authority) };
    let addresses = || match if_addrs::get_if_addrs() {
        Ok(all) => all.iter().map(|interface| interface.ip().to_string()).collect(),
        // The machine is then reached by its name.
        Err(_) => Vec::new(),
    };
    let clock = Arc::new(SystemClock::default());
    certificates::server_config(config, data.clone(), clock, Box::new(addresses))
}

/// A simulated network behind the same server as a real node.
async fn simulated_node(options: SimulationOptions) -> anyhow::Result<Upstream> {
    let token = Zeroizing::new(gateway::web::new_secret()?);
    let (stop, stopped) = oneshot::channel();
    let server = gateway::serve(gateway::Config::default(), simulate(options)?, &token, stopped);
    let connect = Box::new(RunningServer { handle: server.await?, _stop: stop });
    Ok(Upstream { connect, owner_token: Box::new(move || Ok(token.clone())) })
}

impl Connect for RunningServer {
    fn connect(&self) -> Answer<'static, io::Result<Stream>> {
        let addr = self.handle.addr();
        async move {
            let stream = TcpStream::connect(addr).await?;
            stream.set_nodelay(true)?;
            Ok(Box::new(stream.compat()) as Stream)
        }
        .boxed()
    }
}
