//! Finds lists and their items in canonical bytes without decoding them (RFC 8949, 3), so that a
//! long list can be read and written item by item.

use identity::canonical;

const BYTES: u8 = 2;
const TEXT: u8 = 3;
const ARRAY: u8 = 4;
const MAP: u8 = 5;
const TAG: u8 = 6;

/// The bytes of a map, cut at the values of some fields.
pub(crate) struct SplitMap<'a, const N: usize> {
    pub(crate) values: [&'a [u8]; N],
    /// The bytes before each value, and then those after the last.
    pub(crate) gaps: Vec<&'a [u8]>,
}

/// `None` unless the bytes are a map that has these fields in this order.
pub(crate) fn split_map<'a, const N: usize>(
    bytes: &'a [u8],
    fields: [&str; N],
) -> Option<SplitMap<'a, N>> {
    let mut rest = bytes;
    let (MAP, mut entries) = take_head(&mut rest)? else { return None };
    let mut split = SplitMap { values: [&bytes[..0]; N], gaps: Vec::new() };
    for (field, value) in fields.iter().zip(&mut split.values) {
        let start = if split.gaps.is_empty() { bytes } else { rest };
        let key = canonical::encode(field);
        loop {
            entries = entries.checked_sub(1)?;
            if take_value(&mut rest)? == key.as_slice() {
                break;
            }
            take_value(&mut rest)?;
        }
        split.gaps.push(&start[..start.len() - rest.len()]);
        *value = take_value(&mut rest)?;
    }
    split.gaps.push(rest);
    Some(split)
}

/// `None` unless the bytes are exactly one list.
pub(crate) fn list_items(mut bytes: &[u8]) -> Option<Vec<&[u8]>> {
    let (ARRAY, count) = take_head(&mut bytes)? else { return None };
    let items: Option<Vec<_>> = (0..count).map(|_| take_value(&mut bytes)).collect();
    items.filter(|_| bytes.is_empty())
}

/// The bytes before the items of a list.
pub(crate) fn list_head(count: usize) -> Vec<u8> {
    let mut head = canonical::encode(&(count as u64));
    head[0] |= ARRAY << 5;
    head
}

fn take_value<'a>(bytes: &mut &'a [u8]) -> Option<&'a [u8]> {
    let start = *bytes;
    let mut missing: u64 = 1;
    // Each round consumes at least one byte.
    while missing > 0 {
        missing -= 1;
        match take_head(bytes)? {
            (BYTES | TEXT, length) => *bytes = bytes.get(usize::try_from(length).ok()?..)?,
            (ARRAY, items) => missing = missing.checked_add(items)?,
            (MAP, entries) => missing = missing.checked_add(entries.checked_mul(2)?)?,
            (TAG, _) => missing += 1,
            _ => {}
        }
    }
    Some(&start[..start.len() - bytes.len()])
}

/// A major type and its argument, which must have the shortest form.
fn take_head(bytes: &mut &[u8]) -> Option<(u8, u64)> {
    let (&first, rest) = bytes.split_first()?;
    *bytes = rest;
    let (length, smallest): (usize, u64) = match first & 31 {
        small @ 0..24 => return Some((first >> 5, small.into())),
        24 => (1, 24),
        25 => (2, 1 << 8),
        26 => (4, 1 << 16),
        27 => (8, 1 << 32),
        _ => return None,
    };
    let (digits, rest) = rest.split_at_checked(length)?;
    *bytes = rest;
    let argument = digits.iter().fold(0_u64, |number, byte| (number << 8) | u64::from(*byte));
    (argument >= smallest).then_some((first >> 5, argument))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_list_is_its_head_and_its_items() {
        for count in [0, 23, 24, 255, 256, 65_536] {
            let bytes = canonical::encode(&vec![("a", [300_u32]); count]);
            let items = list_items(&bytes).expect("a list");
            assert_eq!(items.len(), count);
            assert_eq!([list_head(count), items.concat()].concat(), bytes);
        }
    }

    #[test]
    fn other_forms_of_a_list_are_refused() {
        let cases: [(&str, &[u8]); 6] = [
            ("a long head", &[0x98, 1, 0]),
            ("no length", &[0x9f, 0, 0xff]),
            ("a byte too many", &[0x81, 0, 0]),
            ("a short text", &[0x81, 0x62, b'a']),
            ("a huge count", &[0x81, 0xbb, 255, 255, 255, 255, 255, 255, 255, 255]),
            ("a map", &[0xa0]),
        ];
        for (name, bytes) in cases {
            assert!(list_items(bytes).is_none(), "{name}");
        }
    }
}
