//! The bytes on a work stream: frames in one direction, acknowledgements in the other. All numbers
//! are big endian.

use protocol::port::Protocol;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Version {
    /// A frame is a message, and one byte acknowledges it.
    Plain,
    /// A frame is a [`Header`] and a message. A header alone asks for an [`Ack`].
    Numbered,
}

impl Version {
    pub(super) const fn protocol(self) -> Protocol {
        match self {
            Self::Plain => Protocol("/polity/work/1"),
            Self::Numbered => Protocol("/polity/work/2"),
        }
    }

    pub(super) fn header_bytes(self) -> usize {
        match self {
            Self::Plain => 0,
            Self::Numbered => 16,
        }
    }

    pub(super) fn append_frame(self, bytes: &mut Vec<u8>, header: Header, message: &[u8]) {
        let length = u32::try_from(self.header_bytes() + message.len());
        bytes.extend(length.expect("the size of a message fits in 32 bits").to_be_bytes());
        if self == Self::Numbered {
            bytes.extend(header.number.to_be_bytes());
            bytes.extend(header.round.to_be_bytes());
        }
        bytes.extend_from_slice(message);
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Header {
    /// How many messages of this stream come before this frame.
    pub(super) number: u64,
    /// Starts at 1, and increases whenever the sender goes back to a lost message. All frames after
    /// a gap reveal it, and the sender must go back only once.
    pub(super) round: u64,
}

impl Header {
    /// Removes a header from the start of `bytes`.
    pub(super) fn take(bytes: &mut &[u8]) -> Option<Self> {
        Some(Self { number: take_u64(bytes)?, round: take_u64(bytes)? })
    }
}

/// The state of the receiver. Each acknowledgement replaces all earlier ones.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Ack {
    /// Messages that the home or the worker has handled.
    pub(super) handled: u64,
    /// Messages that arrived without a gap.
    pub(super) received: u64,
    /// The last round that had a gap, or 0.
    pub(super) gap_round: u64,
}

impl Ack {
    pub(super) const BYTES: usize = 24;

    pub(super) fn encode(self) -> Vec<u8> {
        [self.handled, self.received, self.gap_round].map(u64::to_be_bytes).concat()
    }

    /// Reads the start of `bytes`; `None` if they are too few.
    pub(super) fn decode(mut bytes: &[u8]) -> Option<Self> {
        let mut next = || take_u64(&mut bytes);
        Some(Self { handled: next()?, received: next()?, gap_round: next()? })
    }
}

fn take_u64(bytes: &mut &[u8]) -> Option<u64> {
    let (number, rest) = bytes.split_first_chunk::<8>()?;
    *bytes = rest;
    Some(u64::from_be_bytes(*number))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_bytes_of_both_versions_never_change() {
        let frame = |version: Version| {
            let mut bytes = Vec::new();
            version.append_frame(&mut bytes, Header { number: 2, round: 1 }, b"m");
            bytes
        };
        assert_eq!(frame(Version::Plain), b"\0\0\0\x01m");
        assert_eq!(frame(Version::Numbered), b"\0\0\0\x11\0\0\0\0\0\0\0\x02\0\0\0\0\0\0\0\x01m");
        let ack = Ack { handled: 1, received: 2, gap_round: 3 };
        assert_eq!(ack.encode(), b"\0\0\0\0\0\0\0\x01\0\0\0\0\0\0\0\x02\0\0\0\0\0\0\0\x03");
        assert_eq!(Ack::decode(&ack.encode()), Some(ack));
        assert_eq!(Ack::decode(&ack.encode()[1..]), None);
    }
}
