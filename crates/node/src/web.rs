//! Starts the server of `polity web`, for a real node or a simulated network.

use crate::{Config, certificates, clock::SystemClock, simulate};
use anyhow::Context;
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
use protocol::port::{Answer, Stream};
use rustls::ServerConfig;
use std::{io, net::SocketAddr, sync::Arc};
use tokio::{net::TcpStream, sync::oneshot};
use tokio_util::compat::TokioAsyncReadCompatExt;
use zeroize::Zeroizing;

/// A server, and what keeps it running.
type Server = (ServerHandle, oneshot::Sender<()>);

struct ViewServer {
    server: Server,
    sessions: Arc<Sessions>,
}

impl RunningView for ViewServer {
    fn addr(&self) -> SocketAddr {
        self.server.0.addr()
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
    let server = (gateway::web::serve((addr, tls), view, stopped).await?, stop);
    Ok(Box::new(ViewServer { server, sessions }))
}

/// The view has the certificate that the API has or would have.
fn tls_of(data: &DataDir, addr: SocketAddr) -> anyhow::Result<ServerConfig> {
    let of_authority = TlsConfig { addr, names: Vec::new(), certificate: None, key: None };
    let configured = Config::load(data.root())?.gateway.tls;
    let config = TlsConfig { addr, ..configured.unwrap_or(of_authority) };
    let addresses = || match if_addrs::get_if_addrs() {
        Ok(all) => all.iter().map(|interface| interface.ip().to_string()).collect(),
        // The machine is then reached by its name.
        Err(_) => Vec::new(),
    };
    let clock = Arc::new(SystemClock::new());
    certificates::server_config(config, data.clone(), clock, Box::new(addresses))
}

/// A simulated network behind the same server as a real node.
async fn simulated_node(options: SimulationOptions) -> anyhow::Result<Upstream> {
    let mut secret = [0; 32];
    getrandom::fill(&mut secret).context("no randomness")?;
    let token = Zeroizing::new(identity::Digest(secret).to_string());
    let (stop, stopped) = oneshot::channel();
    let server = gateway::serve(gateway::Config::default(), simulate(options)?, &token, stopped);
    let connect = Box::new(OwnServer((server.await?, stop)));
    Ok(Upstream { connect, owner_token: Box::new(move || Ok(token.clone())) })
}

struct OwnServer(Server);

impl Connect for OwnServer {
    fn connect(&self) -> Answer<'static, io::Result<Stream>> {
        let addr = self.0.0.addr();
        async move {
            let stream = TcpStream::connect(addr).await?;
            stream.set_nodelay(true)?;
            Ok(Box::new(stream.compat()) as Stream)
        }
        .boxed()
    }
}
