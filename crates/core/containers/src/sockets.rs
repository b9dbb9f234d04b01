//! The node's end of the channel to a supervisor, over which it gets sockets in the network of the box.

use crate::helper::{CALLER_V4, CALLER_V6, Channel, SupervisorCommand};
use concurrency::{blocking, lock};
use rustix::process::{PidfdGetfdFlags, pidfd_getfd};
use std::{
    io,
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, SocketAddrV4},
    os::fd::OwnedFd,
    sync::{Arc, Mutex},
    time::Duration,
};
use tokio::{
    net::{TcpListener, TcpSocket, TcpStream},
    time::timeout,
};

const BACKLOG: u32 = 256;
/// How long one attempt to connect may take, and how many there are.
const HANDSHAKE: Duration = Duration::from_millis(200);
const HANDSHAKES: u32 = 300;

/// Opens sockets in the network of a box. Cheap to clone.
#[derive(Clone)]
pub struct Sockets(Arc<(Mutex<Channel>, OwnedFd)>);

impl Sockets {
    /// `supervisor` is a descriptor of that process.
    pub(crate) fn new(channel: Channel, supervisor: OwnedFd) -> Self {
        Self(Arc::new((channel.into(), supervisor)))
    }

    pub(crate) fn send(&self, command: &SupervisorCommand) -> io::Result<()> {
        lock(&self.0.0).send(command)
    }

    async fn socket(&self, is_ipv6: bool) -> io::Result<TcpSocket> {
        let shared = self.0.clone();
        blocking(move || {
            let mut channel = lock(&shared.0);
            channel.send(&SupervisorCommand::OpenSocket { is_ipv6 })?;
            let socket =
                pidfd_getfd(&shared.1, channel.receive_result()?, PidfdGetfdFlags::empty());
            channel.send(&SupervisorCommand::CloseSocket)?;
            Ok(TcpSocket::from_std_stream(socket?.into()))
        })
        .await?
    }

    /// Connects a caller to a port of the box. The program sees an address that is not its own.
    ///
    /// # Errors
    /// If nothing listens there, the program accepts nothing for a minute, or the box has ended.
    pub async fn connect(&self, port: u16) -> io::Result<TcpStream> {
        self.connect_from(CALLER_V4, CALLER_V6, port).await
    }

    /// Connects from loopback, which programs trust. No bytes of a caller may go this way.
    ///
    /// # Errors
    /// As [`Self::connect`].
    pub async fn connect_locally(&self, port: u16) -> io::Result<TcpStream> {
        self.connect_from(Ipv4Addr::LOCALHOST, Ipv6Addr::LOCALHOST, port).await
    }

    async fn connect_from(&self, v4: Ipv4Addr, v6: Ipv6Addr, port: u16) -> io::Result<TcpStream> {
        let stream = match self.connect_to(v4.into(), (Ipv4Addr::LOCALHOST, port).into()).await {
            // A program that listens at `localhost` may have chosen IPv6.
            Err(error) if error.kind() == io::ErrorKind::ConnectionRefused => self
                .connect_to(v6.into(), (Ipv6Addr::LOCALHOST, port).into())
                .await
                .map_err(|_| error)?,
            connected => connected?,
        };
        stream.set_nodelay(true).map(|()| stream)
    }

    /// The kernel ignores a handshake while the program's backlog is full, which is often only five. It
    /// would try again after pauses that double, so some of many callers would wait for minutes.
    async fn connect_to(&self, from: IpAddr, address: SocketAddr) -> io::Result<TcpStream> {
        for _ in 0..HANDSHAKES {
            let socket = self.socket(address.is_ipv6()).await?;
            socket.bind((from, 0).into())?;
            // The socket would connect to itself, or take the port before the program listens there.
            if socket.local_addr()?.port() == address.port() {
                continue;
            }
            if let Ok(connected) = timeout(HANDSHAKE, socket.connect(address)).await {
                return connected;
            }
        }
        Err(io::Error::new(io::ErrorKind::TimedOut, "the program accepts no connections"))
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
