//! The records in a pack: blobs and control records.
//!
//! The first byte of a record tells its kind. 1: a blob, which is a CID (a CIDv1 begins with 1) and
//! its bytes. 2: a control record, which is its version (one byte) and its canonical DAG-CBOR.
//! Packs of version 1 contain only blobs.

use super::pack::Location;
use super::pin::{Label, Pin};
use bytes::Bytes;
use identity::canonical;
use objects::Cid;
use serde::{Deserialize, Serialize};

/// Size of a CID in a record.
pub(super) const CID_BYTES: usize = 36;
/// The first byte of a control record.
const CONTROL: u8 = 2;
/// The version of control records.
const CONTROL_VERSION: u8 = 1;
/// Size of the longest control record.
pub(super) const CONTROL_BYTES: usize = 64 << 10;
/// Maximum number of CIDs in one touch record.
pub(super) const TOUCH_CIDS: usize = 1024;

/// Information about blobs, apart from their content.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(super) enum Control {
    /// A pin was added.
    Pin(Pin),
    /// A pin was removed.
    Unpin {
        label: Label,
        root: Cid,
        /// The first and the last pack that can have a record of the pin. This record must stay as
        /// long as one of them exists.
        packs: (u32, u32),
    },
    /// Records between this one and the next one of this kind were put at this time (milliseconds
    /// since 1970), or at most [`super::age::TIME_RECORD_MS`] later.
    Time(u64),
    /// Blobs were put again.
    Touch {
        /// At most [`TOUCH_CIDS`].
        cids: Vec<Cid>,
        /// Milliseconds since 1970.
        at_ms: u64,
    },
}

impl Control {
    pub(super) fn encode(&self) -> Vec<u8> {
        [&[CONTROL, CONTROL_VERSION], &canonical::encode(self)[..]].concat()
    }

    fn decode(body: &[u8]) -> Option<Self> {
        let content = body.strip_prefix(&[CONTROL, CONTROL_VERSION])?;
        canonical::decode(content, CONTROL_BYTES).ok()
    }
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Record {
    Blob(Cid, Bytes),
    Control(Control),
}

impl Record {
    /// Decodes the body of a frame; `None` if it is not a valid record.
    pub(super) fn parse(mut body: Bytes) -> Option<Self> {
        if body.first() == Some(&CONTROL) {
            return Control::decode(&body).map(Self::Control);
        }
        if body.len() < CID_BYTES {
            return None;
        }
        let cid = Cid::try_from(body.split_to(CID_BYTES).as_ref()).ok()?;
        Some(Self::Blob(cid, body))
    }
}

/// The change of the index that follows from a record.
#[derive(Clone, Debug)]
pub(super) enum IndexUpdate {
    /// A blob is at this location.
    Blob(Cid, Location),
    /// The blob at this location is damaged.
    Damaged(Cid, Location),
    /// The record of a pin is at this position.
    Pin(Pin, Position),
    Unpin(Label, Cid),
    /// From this position on, records were put at this time.
    Time(Position, u64),
    Touch(Vec<Cid>, u64),
}

/// The position of a record. Later records compare as greater.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) struct Position {
    pub(super) pack: u32,
    pub(super) offset: u64,
}

impl IndexUpdate {
    /// The change that follows from a control record at this position.
    pub(super) fn of(control: Control, position: Position) -> Self {
        match control {
            Control::Pin(pin) => Self::Pin(pin, position),
            Control::Unpin { label, root, .. } => Self::Unpin(label, root),
            Control::Time(at_ms) => Self::Time(position, at_ms),
            Control::Touch { cids, at_ms } => Self::Touch(cids, at_ms),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::pin::PinMode;
    use objects::Codec;

    fn root() -> Cid {
        Cid::of(Codec::Raw, b"root")
    }

    fn controls() -> [Control; 4] {
        let label: Label = "user".parse().expect("a label");
        let pin = Pin {
            label: label.clone(),
            root: root(),
            mode: PinMode::Recursive,
            since_ms: 7,
            note: Some("thesis".into()),
        };
        [
            Control::Pin(pin),
            Control::Unpin { label, root: root(), packs: (1, 2) },
            Control::Time(9),
            Control::Touch { cids: vec![root()], at_ms: 9 },
        ]
    }

    #[test]
    fn records_are_read_back_and_cut_or_unknown_ones_are_rejected() {
        for control in controls() {
            let body = control.encode();
            assert_eq!(Record::parse(body.clone().into()), Some(Record::Control(control)));
            for cut in 0..body.len() {
                assert_eq!(Record::parse(body[..cut].to_vec().into()), None);
            }
            let later = [&[2, 2], &body[2..]].concat();
            assert_eq!(Record::parse(later.into()), None, "an unknown version");
        }
        let blob = [&root().to_bytes()[..], b"root"].concat();
        assert_eq!(Record::parse(blob.into()), Some(Record::Blob(root(), b"root"[..].into())));
        assert_eq!(Record::parse(vec![3; 50].into()), None);
    }

    #[test]
    fn control_records_have_the_golden_bytes() {
        let golden = include_str!("golden/controls.txt");
        let hex = |bytes: Vec<u8>| bytes.iter().map(|b| format!("{b:02x}")).collect::<String>();
        let lines: Vec<_> = controls().iter().map(|control| hex(control.encode())).collect();
        assert_eq!(lines, golden.lines().collect::<Vec<_>>());
    }

    #[test]
    fn the_longest_touch_is_within_the_limit() {
        let touch = Control::Touch { cids: vec![root(); TOUCH_CIDS], at_ms: u64::MAX };
        let body = touch.encode();
        assert_eq!(Record::parse(body.into()), Some(Record::Control(touch)));
    }
}
