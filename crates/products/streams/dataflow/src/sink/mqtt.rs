//! The sink that publishes each line as a message of an MQTT broker.

use super::{Delivery, Keys, Sink};
use crate::{
    Error, Part,
    mqtt::{ANSWER_TIME, Address, Connection, silent, too_large},
};
use bytes::Bytes;
use protocol::port::Answer;
use rumqttc::v5::mqttbytes::{
    QoS,
    v5::{
        ConnectProperties, Disconnect, DisconnectReasonCode, Packet, PubAckReason, Publish,
        PublishProperties,
    },
};
use std::collections::VecDeque;

/// Messages that wait for their acknowledgements, unless the broker allows fewer.
const IN_FLIGHT: u16 = 1_000;

pub(super) struct MqttSink {
    url: String,
    part: Part,
    connection: Connection,
    /// A broker may close the connection after a refusal, so the next write opens another.
    was_refused: bool,
    topic: String,
    keys: Keys,
    max_in_flight: usize,
    last_id: u16,
    /// The longest payload that the broker has accepted on this connection.
    proven_bytes: Option<usize>,
    last_acknowledged: u64,
}

/// A message that was sent, and does not count as acknowledged yet.
struct InFlight {
    id: u16,
    payload_bytes: usize,
    answer: Option<Result<(), Error>>,
}

impl MqttSink {
    pub(super) async fn open(url: &str, part: &Part) -> Result<Self, Error> {
        let address = Address::parse(url, false)?;
        let (connection, answer) =
            Connection::open(&address, part, ConnectProperties::new()).await?;
        let limits = answer.properties.as_ref();
        if limits.is_some_and(|limits| limits.max_qos == Some(0)) {
            return Err(Error::Failed(
                "The broker acknowledges nothing. Allow QoS 1 in it.".into(),
            ));
        }
        let allowed = limits.and_then(|limits| limits.receive_max).unwrap_or(IN_FLIGHT);
        let max_in_flight = allowed.clamp(1, IN_FLIGHT).into();
        Ok(Self {
            url: url.into(),
            part: part.clone(),
            connection,
            was_refused: false,
            topic: address.topic,
            keys: Keys::of(part),
            max_in_flight,
            last_id: 0,
            proven_bytes: None,
            last_acknowledged: 0,
        })
    }

    /// Returns when the broker has acknowledged all messages.
    async fn publish(
        &mut self,
        messages: &mut (dyn Iterator<Item = Publish> + Send),
    ) -> Result<(), Error> {
        if self.was_refused {
            let reopened = Self::open(&self.url, &self.part).await?;
            *self = Self { last_acknowledged: self.last_acknowledged, ..reopened };
        }
        let mut in_flight = VecDeque::new();
        loop {
            self.send_more(messages, &mut in_flight).await?;
            let Some(oldest) = in_flight.front() else { return Ok(()) };
            let received = match oldest.answer {
                None => self.receive_answers(&mut in_flight).await,
                Some(_) => Ok(()),
            };
            while let Some(InFlight { payload_bytes, answer: Some(answer), .. }) = in_flight.front()
            {
                self.was_refused = answer.is_err();
                answer.clone()?;
                self.last_acknowledged += 1;
                self.proven_bytes = self.proven_bytes.max(Some(*payload_bytes));
                in_flight.pop_front();
            }
            received?;
        }
    }

    /// Sends nothing after a message that the broker may refuse for its size, because the later
    /// lines would overtake it, and be repeated with it.
    async fn send_more(
        &mut self,
        messages: &mut (dyn Iterator<Item = Publish> + Send),
        in_flight: &mut VecDeque<InFlight>,
    ) -> Result<(), Error> {
        let (mut packets, proven_bytes) = (Vec::new(), self.proven_bytes);
        let is_safe = |last: &InFlight| {
            Some(last.payload_bytes) <= proven_bytes && !matches!(last.answer, Some(Err(_)))
        };
        while in_flight.len() < self.max_in_flight
            && in_flight.back().is_none_or(is_safe)
            && let Some(message) = messages.next()
        {
            let (id, payload_bytes) = (self.next_id(), message.payload.len());
            let packet = Packet::Publish(Publish { pkid: id, ..message });
            let fits =
                self.connection.max_packet_bytes.is_none_or(|max| packet.size() <= max as usize);
            packets.extend(fits.then_some(packet));
            let answer = (!fits).then(|| Err(too_large()));
            in_flight.push_back(InFlight { id, payload_bytes, answer });
        }
        if !packets.is_empty() {
            self.connection.send(&packets).await?;
        }
        Ok(())
    }

    /// Waits for an answer, and takes all others that have arrived.
    async fn receive_answers(&mut self, in_flight: &mut VecDeque<InFlight>) -> Result<(), Error> {
        let first = tokio::time::timeout(ANSWER_TIME, self.connection.receive());
        let mut received = first.await.map_err(silent)?.map(Some);
        loop {
            let mut unanswered = in_flight.iter_mut().filter(|message| message.answer.is_none());
            let (message, answer) = match received {
                Ok(Some(Packet::PubAck(ack))) => {
                    (unanswered.find(|message| message.id == ack.pkid), check_reason(ack.reason))
                }
                // This answer has lost its identifier. MQTT prescribes answers in order.
                Err(error @ Error::Rejected(_)) => (unanswered.next(), Err(error)),
                other => return other.map(drop),
            };
            if let Some(message) = message {
                message.answer = Some(answer);
            }
            received = self.connection.receive_now();
        }
    }

    fn next_id(&mut self) -> u16 {
        self.last_id = self.last_id % u16::MAX + 1;
        self.last_id
    }
}

impl Sink for MqttSink {
    fn write<'a>(
        &'a mut self,
        batches: &'a [Delivery],
        correction: u64,
    ) -> Answer<'a, Result<(), Error>> {
        self.last_acknowledged = batches.first().map_or(0, |first| first.after);
        let (topic, keys) = (self.topic.clone(), self.keys.clone());
        let mut messages = batches
            .iter()
            .flat_map(|batch| (batch.after + 1..).zip(batch.lines()).map(move |line| (batch, line)))
            .map(move |(batch, (number, line))| {
                let key = keys.of_line(correction, number);
                message(&topic, batch.text.slice_ref(line), key, batch.unverified)
            });
        Box::pin(async move { self.publish(&mut messages).await })
    }

    fn last_acknowledged(&self) -> u64 {
        self.last_acknowledged
    }

    fn take_back(&mut self, kept_lines: u64, correction: u64) -> Answer<'_, Result<(), Error>> {
        let payload = format!("{{\"kept_lines\":{kept_lines},\"correction\":{correction}}}");
        let topic = format!("{}/undo", self.topic);
        let undo = message(&topic, payload.into(), self.keys.of_undo(correction), false);
        Box::pin(async move { self.publish(&mut [undo].into_iter()).await })
    }

    fn close(&mut self) -> Answer<'_, Result<(), Error>> {
        Box::pin(async move {
            let end =
                Packet::Disconnect(Disconnect::new(DisconnectReasonCode::NormalDisconnection));
            // The broker has all lines, so a connection that is gone does no harm.
            if let Err(error) = self.connection.send(&[end]).await {
                tracing::debug!(%error, "a sink could not disconnect from its broker");
            }
            Ok(())
        })
    }
}

fn message(topic: &str, payload: Bytes, key: String, unverified: bool) -> Publish {
    let mut user_properties = vec![("polity-key".into(), key)];
    if unverified {
        user_properties.push(("polity-unverified".into(), "1".into()));
    }
    let properties = PublishProperties { user_properties, ..PublishProperties::default() };
    Publish::new(topic, QoS::AtLeastOnce, payload, Some(properties))
}

fn check_reason(reason: PubAckReason) -> Result<(), Error> {
    let text = || format!("The broker refuses a message: {reason:?}.");
    match reason {
        PubAckReason::Success | PubAckReason::NoMatchingSubscribers => Ok(()),
        PubAckReason::NotAuthorized | PubAckReason::TopicNameInvalid => Err(Error::Failed(
            format!("{} Allow the user to write to the topic and to TOPIC/undo.", text()),
        )),
        PubAckReason::PayloadFormatInvalid => Err(Error::Rejected(text())),
        PubAckReason::QuotaExceeded => Err(Error::Deferred { message: text(), retry_after: None }),
        _ => Err(Error::Unavailable(text())),
    }
}
