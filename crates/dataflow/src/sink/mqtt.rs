//! The sink that publishes each line as a message of an MQTT broker.

use super::{Delivery, Keys, Sink};
use crate::{
    Error, Part,
    mqtt::{ANSWER_TIME, Address, Connection, silent},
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
use std::collections::HashSet;

/// Messages that wait for their acknowledgements, unless the broker allows fewer.
const IN_FLIGHT: u16 = 1_000;

pub(super) struct MqttSink {
    connection: Connection,
    topic: String,
    keys: Keys,
    most_in_flight: usize,
    last_id: u16,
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
        let most_in_flight = allowed.clamp(1, IN_FLIGHT).into();
        Ok(Self {
            connection,
            topic: address.topic,
            keys: Keys::of(part),
            most_in_flight,
            last_id: 0,
        })
    }

    /// Returns when the broker has acknowledged all messages.
    async fn publish(
        &mut self,
        messages: &mut (dyn Iterator<Item = Publish> + Send),
    ) -> Result<(), Error> {
        let mut in_flight = HashSet::new();
        loop {
            let mut packets = Vec::new();
            for message in (&mut *messages).take(self.most_in_flight - in_flight.len()) {
                while !in_flight.insert(self.next_id()) {}
                packets.push(Packet::Publish(Publish { pkid: self.last_id, ..message }));
            }
            if in_flight.is_empty() {
                return Ok(());
            }
            if !packets.is_empty() {
                self.connection.send(&packets).await?;
            }
            let first = tokio::time::timeout(ANSWER_TIME, self.connection.receive());
            let mut packet = Some(first.await.map_err(silent)??);
            while let Some(Packet::PubAck(answer)) = packet {
                check_reason(answer.reason)?;
                in_flight.remove(&answer.pkid);
                packet = self.connection.receive_now()?;
            }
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
                tracing::debug!(%error, "a sink cannot take leave of its broker");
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
        _ => Err(Error::Unavailable(text())),
    }
}
