//! The source that subscribes to a topic of an MQTT broker.
//!
//! It acknowledges a message when the cluster has accepted it. If that acknowledgement is lost, the
//! broker sends the message again. So the position names the messages whose acknowledgements the broker
//! may not have, and the source skips their duplicates.

use super::{Chunk, Source, decode_position, encode_position};
use crate::{
    Error, Part,
    decode::Output,
    mqtt::{ANSWER_TIME, Address, Connection, silent},
};
use data_encoding::BASE64_NOPAD;
use protocol::{flow::Format, port::Answer};
use rumqttc::v5::mqttbytes::{
    QoS,
    v5::{
        ConnectProperties, Filter, Packet, PingReq, PubAck, Publish, RetainForwardRule, SubAck,
        Subscribe, SubscribeReasonCode,
    },
};
use serde::{Deserialize, Serialize};
use std::collections::{HashSet, VecDeque};

/// Messages that the broker may send before the first is acknowledged. Each takes 8 bytes of a
/// position, which leaves room for the header of a table.
const IN_FLIGHT: u16 = 4_000;
/// How long the broker keeps messages for a source that is away.
const SESSION_SECONDS: u32 = 7 * 86_400;
/// Packets in one chunk. Messages with QoS 0 have no other bound.
const PACKETS: usize = 100_000;

/// The packet identifier of a message, and a CRC-32 of its topic and its payload.
type MessageId = [u8; 6];

#[derive(Default, Serialize, Deserialize)]
struct Position {
    /// [`MessageId`]s in base 64.
    unconfirmed: String,
    header: Option<String>,
}

pub(super) struct MqttSource {
    connection: Connection,
    topic: String,
    format: Format,
    header: Option<String>,
    /// A message that came before the answer to the subscription.
    early: Option<Packet>,
    /// An error that follows the previous chunk.
    failure: Option<Error>,
    session_is_lost: bool,
    /// Whether the cluster has no position yet. Only a position shows that there was a session, so
    /// the first chunk does not wait for a message.
    is_new: bool,
    /// Messages that the cluster had accepted when the source was opened.
    accepted_before: HashSet<MessageId>,
    /// Messages with the ping whose answer confirms their acknowledgement, if that is sent.
    unconfirmed: VecDeque<(MessageId, Option<u64>)>,
    unacknowledged: Vec<u16>,
}

impl MqttSource {
    pub(super) async fn open(
        url: &str,
        format: Format,
        part: &Part,
        position: Option<&str>,
    ) -> Result<Self, Error> {
        let address = Address::parse(url, true)?;
        let Position { unconfirmed, header } = decode_position(position)?;
        let unconfirmed = BASE64_NOPAD.decode(unconfirmed.as_bytes()).map_err(super::damaged)?;
        let properties = ConnectProperties {
            session_expiry_interval: Some(SESSION_SECONDS),
            receive_maximum: Some(IN_FLIGHT),
            ..ConnectProperties::new()
        };
        let (mut connection, answer) = Connection::open(&address, part, properties).await?;
        let retain_forward_rule = match position {
            None => RetainForwardRule::OnNewSubscribe,
            Some(_) => RetainForwardRule::Never,
        };
        let filter =
            Filter { retain_forward_rule, ..Filter::new(&address.topic, QoS::AtLeastOnce) };
        let subscribe = Subscribe { pkid: 1, ..Subscribe::new(filter, None) };
        connection.send(&[Packet::Subscribe(subscribe)]).await?;
        let first =
            tokio::time::timeout(ANSWER_TIME, connection.receive()).await.map_err(silent)?;
        let early = match first? {
            Packet::SubAck(answer) => check_subscription(&answer).map(|()| None)?,
            packet => Some(packet),
        };
        let known: &[MessageId] =
            if answer.session_present { unconfirmed.as_chunks().0 } else { &[] };
        Ok(Self {
            connection,
            topic: address.topic,
            format,
            header,
            early,
            failure: None,
            session_is_lost: position.is_some() && !answer.session_present,
            is_new: position.is_none(),
            accepted_before: known.iter().copied().collect(),
            unconfirmed: known.iter().map(|id| (*id, None)).collect(),
            unacknowledged: Vec::new(),
        })
    }

    /// Waits for a packet, and handles it with those that have arrived behind it.
    async fn receive(&mut self, output: &mut Output) -> Result<(), Error> {
        let mut packet = match self.early.take() {
            Some(packet) => packet,
            None => self.connection.receive().await?,
        };
        for count in 1.. {
            match packet {
                Packet::Publish(message) => self.add(&message, output),
                Packet::SubAck(answer) => check_subscription(&answer)?,
                _ => {}
            }
            if output.is_full() || count == PACKETS {
                break;
            }
            let Some(next) = self.connection.receive_now()? else { break };
            packet = next;
        }
        Ok(())
    }

    fn add(&mut self, message: &Publish, output: &mut Output) {
        if message.qos != QoS::AtMostOnce {
            self.unacknowledged.push(message.pkid);
            let id = id_of(message);
            if message.dup && self.accepted_before.remove(&id) {
                return;
            }
            self.unconfirmed.push_back((id, None));
            if self.unconfirmed.len() > IN_FLIGHT.into() {
                self.unconfirmed.pop_front();
            }
        }
        output.add_message(&message.payload, self.format, &mut self.header);
    }

    async fn acknowledge(&mut self) -> Result<(), Error> {
        if self.unacknowledged.is_empty() {
            return Ok(());
        }
        let packets = self.unacknowledged.drain(..).map(|id| Packet::PubAck(PubAck::new(id, None)));
        let packets: Vec<_> = packets.chain([Packet::PingReq(PingReq)]).collect();
        let ping = self.connection.send(&packets).await?;
        // Duplicates come in their order, so only those after the latest message can still come.
        let newest_first = self.unconfirmed.iter_mut().rev();
        for (_, confirmed_by) in
            newest_first.skip_while(|(id, _)| self.accepted_before.contains(id))
        {
            confirmed_by.get_or_insert(ping);
        }
        Ok(())
    }

    fn position(&mut self) -> String {
        let answered = self.connection.answered_pings;
        self.unconfirmed.retain(|(_, ping)| ping.is_none_or(|ping| ping > answered));
        let ids: Vec<u8> = self.unconfirmed.iter().flat_map(|(id, _)| *id).collect();
        let unconfirmed = BASE64_NOPAD.encode(&ids);
        encode_position(&Position { unconfirmed, header: self.header.clone() })
    }
}

impl Source for MqttSource {
    fn next(&mut self, max_bytes: usize) -> Answer<'_, Result<Chunk, Error>> {
        Box::pin(async move {
            let mut output = Output::new(max_bytes);
            if std::mem::take(&mut self.session_is_lost) {
                let reason = "The broker has lost the session of this source, so messages may be \
                              missing here. Enable its persistence.";
                output.reject(b"", reason);
            }
            let had_header = self.header.is_some();
            let is_new = std::mem::take(&mut self.is_new);
            while !is_new && output.is_empty() && had_header == self.header.is_some() {
                self.failure.take().map_or(Ok(()), Err)?;
                // These were duplicates, or had no lines.
                self.acknowledge().await?;
                // Messages with QoS 0 would not come again, so they go before an error.
                self.failure = self.receive(&mut output).await.err();
            }
            let (position, origin) = (self.position(), format!("topic {}", self.topic));
            Ok(Chunk { content: output.content, position, origin, ended: false })
        })
    }

    fn accepted(&mut self) -> Answer<'_, Result<(), Error>> {
        Box::pin(self.acknowledge())
    }
}

fn id_of(message: &Publish) -> MessageId {
    let mut checksum = crc32fast::Hasher::new();
    checksum.update(&message.topic);
    checksum.update(&message.payload);
    let ([a, b], [c, d, e, f]) = (message.pkid.to_le_bytes(), checksum.finalize().to_le_bytes());
    [a, b, c, d, e, f]
}

fn check_subscription(answer: &SubAck) -> Result<(), Error> {
    match answer.return_codes.first() {
        Some(SubscribeReasonCode::Success(QoS::AtLeastOnce)) => Ok(()),
        code => Err(Error::Failed(format!(
            "The broker refuses a subscription with QoS 1: {:?}. Allow the user to read the topic.",
            code.unwrap_or(&SubscribeReasonCode::Unspecified)
        ))),
    }
}
