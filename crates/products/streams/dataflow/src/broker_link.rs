//! Messages to and from an MQTT broker, at most once each, for callers that repeat what is lost.

use crate::{
    Error, TlsFiles,
    mqtt::{ANSWER_TIME, Address, Connection, silent},
};
use bytes::Bytes;
use rumqttc::v5::mqttbytes::{
    QoS,
    v5::{
        ConnectProperties, Filter, Packet, Publish, RetainForwardRule, Subscribe,
        SubscribeReasonCode,
    },
};
use std::net::IpAddr;
use tokio::time::{Instant, timeout, timeout_at};

/// The maximum number of messages that [`BrokerLink::receive`] returns.
const BATCH_MESSAGES: usize = 256;
/// Room in a packet for its topic and properties.
const HEADER_BYTES: usize = 4 << 10;
/// The maximum size of a packet besides its topic and payload, if it has no properties.
const PUBLISH_BYTES: usize = 8;
const PREFIX_BYTES: usize = 1 << 10;
const DEFAULT_PREFIX: &str = "polity";

/// A broker, and the topic below which a link works.
pub struct BrokerAddress(Address);

impl BrokerAddress {
    /// Reads `mqtt://USER@HOST:PORT/TOPIC` or `mqtts://…`. Only the host is required.
    ///
    /// # Errors
    /// If the URL is invalid. The message does not repeat the URL.
    pub fn parse(url: &str) -> Result<Self, Error> {
        let url = url.trim_end_matches('/');
        let address = match url.split_once("://") {
            Some((_, rest)) if !rest.contains('/') => {
                Address::parse(&format!("{url}/{DEFAULT_PREFIX}"), true)?
            }
            _ => Address::parse(url, true)?,
        };
        if address.topic.len() > PREFIX_BYTES || address.topic.contains(['+', '#']) {
            let text = format!("The topic has `+`, `#`, or more than {PREFIX_BYTES} bytes.");
            return Err(Error::Failed(text));
        }
        Ok(Self(address))
    }

    /// # Errors
    /// If the address has no TLS, a path is relative, or a key lacks its certificate.
    pub fn with_files(self, files: TlsFiles) -> Result<Self, Error> {
        self.0.with_files(files).map(Self)
    }
}

/// A message whose topic is relative to that of the address.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BrokerMessage {
    pub topic: String,
    pub payload: Bytes,
}

/// A connection with one subscription and no session. The caller drops it after any error.
pub struct BrokerLink {
    connection: Connection,
    /// With a final `/`.
    prefix: String,
    /// The broker counts as unreachable unless it sends a packet or answers a ping by then.
    deadline: Instant,
    answered_pings: u64,
}

impl BrokerLink {
    /// Connects and subscribes to `filter`. The broker withholds retained messages, and those that are
    /// much larger than `max_payload_bytes`. `client_id` has at most 23 letters and digits.
    ///
    /// # Errors
    /// If the broker is unreachable, or refuses the user or the subscription.
    pub async fn open(
        BrokerAddress(address): &BrokerAddress,
        client_id: &str,
        password: &str,
        filter: &str,
        max_payload_bytes: usize,
    ) -> Result<Self, Error> {
        let max_packet_size = u32::try_from(max_payload_bytes + HEADER_BYTES).ok();
        let properties = ConnectProperties { max_packet_size, ..ConnectProperties::new() };
        let (mut connection, _) =
            Connection::open_as(address, client_id.into(), password, properties).await?;
        let prefix = format!("{}/", address.topic);
        let filter = Filter {
            retain_forward_rule: RetainForwardRule::Never,
            ..Filter::new(format!("{prefix}{filter}"), QoS::AtMostOnce)
        };
        let subscribe = Subscribe { pkid: 1, ..Subscribe::new(filter, None) };
        connection.send(&[Packet::Subscribe(subscribe)]).await?;
        timeout(ANSWER_TIME, await_subscription(&mut connection)).await.map_err(silent)??;
        Ok(Self { connection, prefix, deadline: Instant::now() + ANSWER_TIME, answered_pings: 0 })
    }

    /// The local address of the connection to the broker.
    ///
    /// # Errors
    /// If the connection has ended.
    pub fn local_ip(&self) -> Result<IpAddr, Error> {
        self.connection.local_ip()
    }

    /// Whether the broker accepts a message of this size. [`Self::publish`] fails for a larger one.
    pub fn accepts(&self, BrokerMessage { topic, payload }: &BrokerMessage) -> bool {
        let size_bytes = PUBLISH_BYTES + self.prefix.len() + topic.len() + payload.len();
        self.connection.max_packet_bytes.is_none_or(|max| size_bytes <= max as usize)
    }

    /// # Errors
    /// If the connection fails.
    pub async fn publish(&mut self, messages: Vec<BrokerMessage>) -> Result<(), Error> {
        let packet = |BrokerMessage { topic, payload }| {
            let topic = format!("{}{topic}", self.prefix);
            Packet::Publish(Publish::new(topic, QoS::AtMostOnce, payload, None))
        };
        let packets: Vec<_> = messages.into_iter().map(packet).collect();
        self.connection.send(&packets).await.map(drop)
    }

    /// Waits for a packet, and returns the messages that have arrived. Cancelling loses none.
    ///
    /// # Errors
    /// If the connection fails, or the broker is silent.
    pub async fn receive(&mut self) -> Result<Vec<BrokerMessage>, Error> {
        let mut packets = vec![self.next_packet().await?];
        while packets.len() < BATCH_MESSAGES
            && let Some(packet) = self.connection.receive_now()?
        {
            packets.push(packet);
        }
        let message = |packet| {
            let Packet::Publish(Publish { topic, payload, .. }) = packet else { return None };
            let topic = str::from_utf8(&topic).ok()?.strip_prefix(&self.prefix)?.into();
            Some(BrokerMessage { topic, payload })
        };
        Ok(packets.into_iter().filter_map(message).collect())
    }

    async fn next_packet(&mut self) -> Result<Packet, Error> {
        loop {
            let received = timeout_at(self.deadline, self.connection.receive()).await;
            let has_answered = self.answered_pings != self.connection.answered_pings;
            self.answered_pings = self.connection.answered_pings;
            self.deadline = Instant::now() + ANSWER_TIME;
            if received.is_ok() || !has_answered {
                return received.map_err(silent)?;
            }
        }
    }
}

async fn await_subscription(connection: &mut Connection) -> Result<(), Error> {
    loop {
        let Packet::SubAck(answer) = connection.receive().await? else { continue };
        return match answer.return_codes.first() {
            Some(SubscribeReasonCode::Success(_)) => Ok(()),
            code => Err(Error::Failed(format!(
                "The broker refuses a subscription: {:?}. Allow the user to read the topic.",
                code.unwrap_or(&SubscribeReasonCode::Unspecified)
            ))),
        };
    }
}
