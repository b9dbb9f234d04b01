//! A connection to an MQTT 5 broker.
//!
//! It uses only the packets of `rumqttc`. The library's event loop sends pings only while it reads,
//! and a source must keep its connection while it does not read.

use crate::{Error, Part, TlsFiles, tls};
use bytes::BytesMut;
use rumqttc::v5::mqttbytes::{
    self,
    v5::{ConnAck, Connect, ConnectProperties, ConnectReturnCode, Login, Packet, PingReq},
};
use rustls::pki_types::ServerName;
use std::{
    io,
    net::IpAddr,
    os::{fd::AsFd, linux::net::TcpStreamExt},
    sync::Arc,
    time::Duration,
};
use tokio::{
    io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, ReadHalf, WriteHalf},
    net::TcpStream,
    sync::{mpsc, oneshot},
    task::JoinSet,
    time::{Instant, timeout, timeout_at},
};
use url::{Host, Url};

/// The broker may ask for less. A ping goes out after each third of it.
const KEEP_ALIVE_SECONDS: u16 = 30;
/// How long a connection or a write may take, and how long the broker may be silent.
pub(crate) const ANSWER_TIME: Duration = Duration::from_secs(30);
/// A slower write times out.
const MIN_BYTES_PER_SECOND: usize = 64 << 10;
const READ_BYTES: usize = 256 << 10;
/// MQTT allows 65,535 bytes, and a sink adds `/undo`.
const TOPIC_BYTES: usize = 65_000;
/// The reason code with which Mosquitto acknowledges a message over its `message_size_limit`.
const PACKET_TOO_LARGE: u8 = 149;

/// `mqtt://USER@HOST:PORT/TOPIC`. Files for TLS follow the port as `;cafile=PATH`, percent-encoded,
/// because a query would be part of the topic.
pub(crate) struct Address {
    is_tls: bool,
    files: TlsFiles,
    user: String,
    host: String,
    port: u16,
    pub(crate) topic: String,
}

impl Address {
    /// `is_filter` allows wildcards in the topic.
    pub(crate) fn parse(url: &str, is_filter: bool) -> Result<Self, Error> {
        let wrong = |what: &str| {
            Error::Failed(format!("{what} Write mqtt://USER@HOST:PORT/TOPIC, or mqtts:// for TLS."))
        };
        let (scheme, rest) = url.split_once("://").unwrap_or_default();
        if !matches!(scheme, "mqtt" | "mqtts") {
            return Err(wrong("The URL has another scheme."));
        }
        // The topic is not parsed as a path, because `#` and `?` belong to it.
        let (server, topic) = rest.split_once('/').unwrap_or((rest, ""));
        let (server, files) = split_files(server)?;
        let server = Url::parse(&format!("mqtt://{server}"))
            .map_err(|error| wrong(&format!("The URL is wrong: {error}.")))?;
        let host = match server.host().ok_or_else(|| wrong("The URL has no host."))? {
            Host::Ipv6(address) => address.to_string(),
            host => host.to_string(),
        };
        if server.password().is_some() {
            return Err(wrong("The URL has a password, which belongs in a secret."));
        }
        if !(1..=TOPIC_BYTES).contains(&topic.len()) || topic.contains(char::is_control) {
            return Err(wrong("The URL has no valid topic."));
        }
        if is_filter && !mqttbytes::valid_filter(topic) {
            return Err(wrong("`+` stands for one level of a topic, and `#` for all last ones."));
        }
        if !is_filter && !mqttbytes::valid_topic(topic) {
            return Err(wrong("The topic of a sink cannot have `+` or `#`."));
        }
        let user = server.username().replace('+', "%2B").replace('&', "%26");
        let user = url::form_urlencoded::parse(user.as_bytes()).map(|(user, _)| user).collect();
        let is_tls = scheme == "mqtts";
        let port = server.port().unwrap_or(if is_tls { 8883 } else { 1883 });
        Self { is_tls, files, user, host, port, topic: topic.into() }.checked()
    }

    /// Each of `files` replaces the one that the URL names.
    pub(crate) fn with_files(mut self, files: TlsFiles) -> Result<Self, Error> {
        self.files.ca = files.ca.or(self.files.ca);
        self.files.certificate = files.certificate.or(self.files.certificate);
        self.files.key = files.key.or(self.files.key);
        self.checked()
    }

    fn checked(self) -> Result<Self, Error> {
        if !self.is_tls && self.files != TlsFiles::default() {
            return Err(Error::Failed("Certificates need TLS. Write mqtts:// in the URL.".into()));
        }
        self.files.check().map(|()| self)
    }
}

/// Splits `USER@HOST:PORT` from the files that follow it.
fn split_files(server: &str) -> Result<(&str, TlsFiles), Error> {
    let host_at = server.rfind('@').unwrap_or(0);
    let end = server[host_at..].find(';').map_or(server.len(), |at| host_at + at);
    let (mut files, options) = (TlsFiles::default(), server[end..].replace(';', "&"));
    for (key, path) in url::form_urlencoded::parse(options.as_bytes()) {
        let file = match &*key {
            "cafile" => &mut files.ca,
            "certfile" => &mut files.certificate,
            "keyfile" => &mut files.key,
            _ => {
                return Err(Error::Failed(
                    "Only cafile, certfile and keyfile can follow the port.".into(),
                ));
            }
        };
        *file = Some(path.into_owned().into());
    }
    Ok((&server[..end], files))
}

trait Transport: AsyncRead + AsyncWrite + Send + Unpin {}
impl<T: AsyncRead + AsyncWrite + Send + Unpin> Transport for T {}

struct WriteRequest {
    bytes: BytesMut,
    /// Gets the number of pings that were sent before the bytes, or with them.
    done: oneshot::Sender<io::Result<u64>>,
    ends_with_ping: bool,
}

pub(crate) struct Connection {
    /// The socket below `reader`, for its options.
    socket: std::net::TcpStream,
    reader: ReadHalf<Box<dyn Transport>>,
    received: BytesMut,
    writes: mpsc::Sender<WriteRequest>,
    writer: JoinSet<()>,
    pub(crate) max_packet_bytes: Option<u32>,
    /// Pings that the broker has answered. It has handled all that was sent before them.
    pub(crate) answered_pings: u64,
}

impl Connection {
    /// A session lasts beyond the connection if `properties` give it an expiry.
    pub(crate) async fn open(
        address: &Address,
        part: &Part,
        properties: ConnectProperties,
    ) -> Result<(Self, ConnAck), Error> {
        let name_hash = crc32fast::hash(part.name.as_bytes()) >> 8;
        let client_id = format!("p{}{name_hash:06x}", part.flow_id);
        let password = part.secret.as_ref().map_or("", |secret| secret.as_str());
        Self::open_as(address, client_id, password, properties).await
    }

    /// Every broker accepts a `client_id` of 23 letters and digits.
    pub(crate) async fn open_as(
        address: &Address,
        client_id: String,
        password: &str,
        properties: ConnectProperties,
    ) -> Result<(Self, ConnAck), Error> {
        let (socket, mut transport) =
            timeout(ANSWER_TIME, connect(address)).await.map_err(silent)??;
        let connect = Connect {
            keep_alive: KEEP_ALIVE_SECONDS,
            client_id,
            clean_start: properties.session_expiry_interval.is_none(),
            properties: Some(properties),
        };
        let login = Some(Login::new(&address.user, password));
        let bytes = encode(&[Packet::Connect(connect, None, login)], None)?;
        transport.write_all(&bytes).await.map_err(broken)?;
        transport.flush().await.map_err(broken)?;
        let (reader, writer) = tokio::io::split(transport);
        let (writes, requests) = mpsc::channel(1);
        let mut connection = Self {
            socket,
            reader,
            received: BytesMut::new(),
            writes,
            writer: JoinSet::new(),
            max_packet_bytes: None,
            answered_pings: 0,
        };
        let answer = connection.receive_answer().await?;
        let limits = answer.properties.as_ref();
        connection.max_packet_bytes = limits.and_then(|limits| limits.max_packet_size);
        let seconds = limits.and_then(|limits| limits.server_keep_alive).filter(|s| *s > 0);
        let seconds = seconds.unwrap_or(KEEP_ALIVE_SECONDS).min(KEEP_ALIVE_SECONDS);
        connection.writer.spawn(write(writer, requests, Duration::from_secs(seconds.into()) / 3));
        Ok((connection, answer))
    }

    /// The local address of the connection to the broker.
    pub(crate) fn local_ip(&self) -> Result<IpAddr, Error> {
        Ok(self.socket.local_addr().map_err(broken)?.ip())
    }

    /// Returns the number of pings so far. Only the last of the packets may be a ping.
    pub(crate) async fn send(&mut self, packets: &[Packet]) -> Result<u64, Error> {
        let (done, result) = oneshot::channel();
        let ends_with_ping = matches!(packets.last(), Some(Packet::PingReq(_)));
        let bytes = encode(packets, self.max_packet_bytes)?;
        let time = ANSWER_TIME + Duration::from_secs((bytes.len() / MIN_BYTES_PER_SECOND) as u64);
        self.writes
            .send(WriteRequest { bytes, done, ends_with_ping })
            .await
            .map_err(|_| closed())?;
        timeout(time, result).await.map_err(silent)?.map_err(|_| closed())?.map_err(broken)
    }

    /// Waits for a packet other than the answer to a ping.
    pub(crate) async fn receive(&mut self) -> Result<Packet, Error> {
        loop {
            match self.take_received()? {
                Some(packet) => return Ok(packet),
                None => self.read().await?,
            }
        }
    }

    /// The next packet, if it has arrived.
    pub(crate) fn receive_now(&mut self) -> Result<Option<Packet>, Error> {
        loop {
            if let Some(packet) = self.take_received()? {
                return Ok(Some(packet));
            }
            match futures::FutureExt::now_or_never(tokio::task::unconstrained(self.read())) {
                Some(result) => result?,
                None => return Ok(None),
            }
        }
    }

    async fn receive_answer(&mut self) -> Result<ConnAck, Error> {
        let version = || {
            Error::Failed("The server does not speak MQTT 5. Check the port, or upgrade it.".into())
        };
        while self.received.len() < 2 {
            self.read().await?;
        }
        // The CONNACK of MQTT 3 has two bytes after these.
        if self.received[0] != 0x20 || self.received[1] == 2 {
            return Err(version());
        }
        let Packet::ConnAck(answer) = self.receive().await? else { return Err(version()) };
        let text = format!("The broker refuses the connection: {:?}.", answer.code);
        match answer.code {
            ConnectReturnCode::Success => Ok(answer),
            ConnectReturnCode::UnsupportedProtocolVersion => Err(version()),
            ConnectReturnCode::BadUserNamePassword
            | ConnectReturnCode::NotAuthorized
            | ConnectReturnCode::Banned => Err(Error::Failed(format!(
                "{text} Check the user in the URL, and set the password with `polity secret set`."
            ))),
            _ => Err(Error::Unavailable(text)),
        }
    }

    fn take_received(&mut self) -> Result<Option<Packet>, Error> {
        loop {
            return match Packet::read(&mut self.received, None) {
                Ok(Packet::PingResp(_)) => {
                    self.answered_pings += 1;
                    continue;
                }
                Ok(Packet::Disconnect(end)) => Err(Error::Unavailable(format!(
                    "The broker has closed the connection: {:?}.",
                    end.reason_code
                ))),
                Ok(packet) => Ok(Some(packet)),
                Err(mqttbytes::Error::InsufficientBytes(_)) => Ok(None),
                // MQTT does not list this code for PUBACK, so the library drops the packet.
                Err(mqttbytes::Error::InvalidConnectReturnCode(PACKET_TOO_LARGE)) => {
                    Err(too_large())
                }
                Err(error) => Err(Error::of_connection(
                    "The broker has disconnected or sent bad data",
                    &error,
                )),
            };
        }
    }

    async fn read(&mut self) -> Result<(), Error> {
        // A broker with Nagle's algorithm would wait 40 ms for each delayed acknowledgement.
        self.socket.set_quickack(true).map_err(broken)?;
        if self.received.capacity() - self.received.len() < READ_BYTES / 4 {
            self.received.reserve(READ_BYTES);
        }
        let read = timeout(ANSWER_TIME, self.reader.read_buf(&mut self.received));
        match read.await.map_err(silent)?.map_err(broken)? {
            0 => Err(closed()),
            _ => Ok(()),
        }
    }
}

async fn connect(address: &Address) -> Result<(std::net::TcpStream, Box<dyn Transport>), Error> {
    let Address { host, port, .. } = address;
    let failed = |error: io::Error| {
        Error::of_connection(&format!("The node cannot reach the broker {host}:{port}"), &error)
    };
    let stream = TcpStream::connect((host.as_str(), *port)).await.map_err(failed)?;
    stream.set_nodelay(true).map_err(failed)?;
    let socket = stream.as_fd().try_clone_to_owned().map_err(failed)?.into();
    if !address.is_tls {
        return Ok((socket, Box::new(stream)));
    }
    let name = ServerName::try_from(host.clone())
        .map_err(|_| Error::Failed(format!("{host:?} cannot be the name in a certificate.")))?;
    let config = tls::Settings::verifying(address.files.clone()).load().await?;
    let connector = tokio_rustls::TlsConnector::from(Arc::new(config));
    Ok((socket, Box::new(connector.connect(name, stream).await.map_err(failed)?)))
}

/// Carries out the requests, and sends a ping after each `interval`, until a write fails.
async fn write(
    mut writer: WriteHalf<Box<dyn Transport>>,
    mut requests: mpsc::Receiver<WriteRequest>,
    interval: Duration,
) {
    let (mut pings, mut next_ping) = (0, Instant::now() + interval);
    loop {
        let request = match timeout_at(next_ping, requests.recv()).await {
            Ok(Some(request)) => request,
            Ok(None) => return,
            Err(_) => {
                let Ok(bytes) = encode(&[Packet::PingReq(PingReq)], None) else { return };
                WriteRequest { bytes, done: oneshot::channel().0, ends_with_ping: true }
            }
        };
        if request.ends_with_ping {
            (pings, next_ping) = (pings + 1, Instant::now() + interval);
        }
        let result =
            async { writer.write_all(&request.bytes).await.and(writer.flush().await) }.await;
        // Nobody waits for a ping. If it fails, the next read or write reports a closed connection.
        if let Err(Err(_)) = request.done.send(result.map(|()| pings)) {
            return;
        }
    }
}

fn encode(packets: &[Packet], max_bytes: Option<u32>) -> Result<BytesMut, Error> {
    let mut bytes = BytesMut::new();
    for packet in packets {
        packet.write(&mut bytes, max_bytes).map_err(|error| {
            Error::Failed(format!(
                "The broker cannot take a packet: {error}. Raise its limit for the size of packets."
            ))
        })?;
    }
    Ok(bytes)
}

fn broken(error: io::Error) -> Error {
    Error::of_connection("The connection to the broker has failed", &error)
}

pub(crate) fn too_large() -> Error {
    Error::Rejected(
        "The message is too large for the broker. Raise its limit (Mosquitto: message_size_limit \
         and max_packet_size)."
            .into(),
    )
}

fn closed() -> Error {
    Error::Unavailable("The broker has closed the connection.".into())
}

pub(crate) fn silent(_: tokio::time::error::Elapsed) -> Error {
    Error::Unavailable(format!("The broker has not answered in {ANSWER_TIME:?}."))
}
