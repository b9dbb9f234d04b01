//! The bytes of a state: a tag, a version, the settings that it depends on, and the stage's values.
//! Integers are LEB128, signed ones in zigzag form. Texts and lists follow their length.

use crate::Reason;

const TAG: &[u8] = b"polity-stage";
const VERSION: u8 = 1;

/// The state of a stage, or no bytes if `save` writes none.
pub(crate) fn encode(settings: &str, save: impl FnOnce(&mut Encoder)) -> Vec<u8> {
    let mut state = Encoder([TAG, &[VERSION]].concat());
    state.text(settings);
    let header_bytes = state.0.len();
    save(&mut state);
    if state.0.len() == header_bytes { Vec::new() } else { state.0 }
}

pub(crate) fn decode(
    bytes: &[u8],
    settings: &str,
    load: impl FnOnce(&mut Decoder) -> Option<()>,
) -> Result<(), Reason> {
    const ADVICE: &str = "start the stage without its state, under a new name or in a new flow";
    let mut state = match bytes.strip_prefix(TAG) {
        Some([VERSION, rest @ ..]) => Decoder(rest),
        Some([_, ..]) => return Err(format!("another version wrote the state; {ADVICE}")),
        _ => return Err(format!("another program wrote the state; {ADVICE}")),
    };
    let damaged = || format!("the state is damaged; {ADVICE}");
    let stored = state.text().ok_or_else(damaged)?;
    if stored != settings {
        let [old, new] = [stored, settings].map(|text| text.lines().chain(["the default"]));
        let difference = old.zip(new).find(|(old, new)| old != new);
        let (old, new) = difference.unwrap_or((stored, settings));
        return Err(format!(
            "the state was made with {old} and would give wrong results with {new}; go back to \
             that, or {ADVICE}"
        ));
    }
    load(&mut state).filter(|()| state.0.is_empty()).ok_or_else(damaged)
}

pub(crate) struct Encoder(Vec<u8>);

impl Encoder {
    pub(crate) fn unsigned(&mut self, mut number: u64) {
        while number >= 0x80 {
            self.0.push(number as u8 | 0x80);
            number >>= 7;
        }
        self.0.push(number as u8);
    }

    pub(crate) fn signed(&mut self, number: i64) {
        self.unsigned(((number << 1) ^ (number >> 63)) as u64);
    }

    pub(crate) fn size(&mut self, size: usize) {
        self.unsigned(size as u64);
    }

    pub(crate) fn bytes(&mut self, bytes: &[u8]) {
        self.size(bytes.len());
        self.0.extend_from_slice(bytes);
    }

    pub(crate) fn text(&mut self, text: &str) {
        self.bytes(text.as_bytes());
    }

    pub(crate) fn list<T>(
        &mut self,
        items: impl IntoIterator<Item = T, IntoIter: Clone>,
        mut save: impl FnMut(&mut Self, T),
    ) {
        let items = items.into_iter();
        self.size(items.clone().count());
        items.for_each(|item| save(self, item));
    }
}

/// Every method returns `None` if the state is damaged.
pub(crate) struct Decoder<'a>(&'a [u8]);

impl<'a> Decoder<'a> {
    pub(crate) fn unsigned(&mut self) -> Option<u64> {
        let mut number = 0;
        for shift in (0..64).step_by(7) {
            let byte = *self.0.split_off_first()?;
            number |= u64::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return Some(number);
            }
        }
        None
    }

    pub(crate) fn signed(&mut self) -> Option<i64> {
        self.unsigned().map(|number| (number >> 1) as i64 ^ -((number & 1) as i64))
    }

    pub(crate) fn size(&mut self) -> Option<usize> {
        self.unsigned()?.try_into().ok()
    }

    pub(crate) fn bytes(&mut self) -> Option<&'a [u8]> {
        let length = self.size()?;
        self.0.split_off(..length)
    }

    pub(crate) fn text(&mut self) -> Option<&'a str> {
        str::from_utf8(self.bytes()?).ok()
    }

    /// Sorted items become a `BTreeMap` in linear time.
    pub(crate) fn list<T, C: FromIterator<T>>(
        &mut self,
        mut load: impl FnMut(&mut Self) -> Option<T>,
    ) -> Option<C> {
        (0..self.size()?).map(|_| load(self)).collect()
    }
}
