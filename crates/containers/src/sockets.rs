//! The node's end of the channel to a supervisor, over which it gets sockets in the network of the box.

use crate::{
    blocking,
    helper::{Channel, SupervisorCommand},
};
use rustix::process::{PidfdGetfdFlags, pidfd_getfd};
use std::{
    io,
    net::{Ipv4Addr, Ipv6Addr, SocketAddr, SocketAddrV4},
    os::fd::OwnedFd,
    sync::{Arc, Mutex, PoisonError},
};
use tokio::net::{TcpListener, TcpSocket, TcpStream};

const BACKLOG: u32 = 256;

/// A cheap copy.
#[derive(Clone)]
pub struct Sockets(Arc<(Mutex<Channel>, OwnedFd)>);

impl Sockets {
    /// `supervisor` is a descriptor of that process.
    pub(crate) fn new(channel: Channel, supervisor: OwnedFd) -> Self {
        Self(Arc::new((channel.into(), supervisor)))
    }

    pub(crate) fn send(&self, command: &SupervisorCommand) -> io::Result<()> {
        self.0.0.lock().unwrap_or_else(PoisonError::into_inner).send(command)
    }

    async fn socket(&self, is_ipv6: bool) -> io::Result<TcpSocket> {
        let shared = self.0.clone();
        blocking(move || {
            let mut channel = shared.0.lock().unwrap_or_else(PoisonError::into_inner);
            channel.send(&SupervisorCommand::OpenSocket { is_ipv6 })?;
            let socket =
                pidfd_getfd(&shared.1, channel.receive_result()?, PidfdGetfdFlags::empty());
            channel.send(&SupervisorCommand::CloseSocket)?;
            Ok(TcpSocket::from_std_stream(socket?.into()))
        })
        .await
    }

    /// Connects to a port of the box.
    ///
    /// # Errors
    /// If nothing listens there, or the box has ended.
    pub async fn connect(&self, port: u16) -> io::Result<TcpStream> {
        let stream =
            match self.socket(false).await?.connect((Ipv4Addr::LOCALHOST, port).into()).await {
                // A program that listens at `localhost` may have chosen IPv6.
                Err(refused) => {
                    let other = async {
                        self.socket(true).await?.connect((Ipv6Addr::LOCALHOST, port).into()).await
                    };
                    other.await.map_err(|_| refused)?
                }
                Ok(stream) => stream,
            };
        stream.set_nodelay(true).map(|()| stream)
    }

    /// Listens within the box.
    ///
    /// # Errors
    /// If the address is taken, or the box has ended.
    pub async fn listen(&self, address: SocketAddrV4) -> io::Result<TcpListener> {
        let socket = self.socket(false).await?;
        socket.bind(SocketAddr::V4(address))?;
        socket.listen(BACKLOG)
    }
}
