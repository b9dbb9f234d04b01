//! The messages of the control stream. Each is one frame of canonical bytes.

use crate::directory::Record;
use bytes::Bytes;
use identity::PublicKey;
use serde::{Deserialize, Serialize};

/// Maximum number of records in one message.
pub(crate) const MAX_RECORDS: usize = 48;
/// Above the size of that many records with the longest addresses.
pub(super) const MAX_FRAME_BYTES: usize = 256 * 1024;

#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "snake_case")]
pub(crate) enum Message {
    /// The first message on each connection. `run` is that of the sender's record, and `asks`
    /// stands for an [`Message::Ask`].
    Hello {
        run: u64,
        asks: bool,
    },
    /// Asks the receiver to be a neighbour.
    Ask,
    Accept,
    /// The sender is not the receiver's neighbour, or no longer.
    Decline,
    /// Pings and pongs repeat whether the sender is or wants to be a neighbour, because a message
    /// can be lost when one connection replaces another.
    Ping {
        neighbour: bool,
    },
    Pong {
        neighbour: bool,
    },
    /// The sender does not need the connection.
    Idle,
    /// Answers `Idle` if the sender does not need the connection either. The sender opens no more
    /// streams, and the receiver closes the connection or answers `Stay`.
    Close,
    Stay,
    /// Asks for the records that a directory with this summary lacks.
    Summary(Bytes),
    Records(Vec<Record>),
    /// The sender's location. Only peers that announce [`super::MESH_WITH_LOCATIONS`] can read it.
    Location(PublicKey),
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_encoding_is_fixed() {
        let specimens: [(Message, &[u8]); 11] = [
            (Message::Hello { run: 1, asks: true }, b"\xa1\x65hello\xa2\x63run\x01\x64asks\xf5"),
            (Message::Ask, b"\x63ask"),
            (Message::Accept, b"\x66accept"),
            (Message::Decline, b"\x67decline"),
            (Message::Ping { neighbour: true }, b"\xa1\x64ping\xa1\x69neighbour\xf5"),
            (Message::Pong { neighbour: false }, b"\xa1\x64pong\xa1\x69neighbour\xf4"),
            (Message::Idle, b"\x64idle"),
            (Message::Close, b"\x65close"),
            (Message::Stay, b"\x64stay"),
            (Message::Summary(Bytes::from_static(&[7])), b"\xa1\x67summary\x41\x07"),
            (Message::Records(Vec::new()), b"\xa1\x67records\x80"),
        ];
        for (message, bytes) in specimens {
            assert_eq!(identity::canonical::encode(&message), bytes, "{message:?}");
        }
        let location = identity::canonical::encode(&Message::Location(PublicKey([7; 32])));
        assert_eq!(location, [&b"\xa1\x68location\x58\x20"[..], &[7; 32]].concat());
    }
}
