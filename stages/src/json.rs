//! Checks JSON and finds the members of an object in one pass, without building anything.

use std::borrow::Cow;

/// How deep objects and arrays may be nested.
const DEPTH: u32 = 256;

/// Calls `visit` with the JSON text of the name and of the value of each member. Returns `None` if
/// the text is not exactly one valid object.
pub(crate) fn members<'a>(text: &'a str, mut visit: impl FnMut(&'a str, &'a str)) -> Option<()> {
    let bytes = text.as_bytes();
    let start = skip_space(bytes, 0);
    if bytes.get(start) != Some(&b'{') {
        return None;
    }
    let end = skip_list(bytes, start, b'}', |at| {
        let (name_end, value) = skip_name(bytes, at)?;
        let end = skip_value(bytes, value, DEPTH)?;
        visit(&text[at..name_end], &text[value..end]);
        Some(end)
    })?;
    (skip_space(bytes, end) == bytes.len()).then_some(())
}

/// The JSON text of a member. Of two members with one name the last counts.
pub(crate) fn member<'a>(object: &'a str, name: &str) -> Option<&'a str> {
    let mut found = None;
    members(object, |other, value| {
        if unquote(other).is_some_and(|other| other == name) {
            found = Some(value);
        }
    })?;
    found
}

pub(crate) fn is_number(text: &str) -> bool {
    skip_number(text.as_bytes(), 0) == Some(text.len())
}

#[inline]
fn skip_space(bytes: &[u8], mut at: usize) -> usize {
    while matches!(bytes.get(at), Some(b' ' | b'\t' | b'\r' | b'\n')) {
        at += 1;
    }
    at
}

/// Skips an object or an array from its opening bracket.
#[inline]
fn skip_list(
    bytes: &[u8],
    start: usize,
    closing: u8,
    mut skip_item: impl FnMut(usize) -> Option<usize>,
) -> Option<usize> {
    let mut at = skip_space(bytes, start + 1);
    if *bytes.get(at)? == closing {
        return Some(at + 1);
    }
    loop {
        at = skip_space(bytes, skip_item(at)?);
        match *bytes.get(at)? {
            b',' => at = skip_space(bytes, at + 1),
            byte => return (byte == closing).then_some(at + 1),
        }
    }
}

/// Returns the end of a member's name and the start of its value.
#[inline]
fn skip_name(bytes: &[u8], at: usize) -> Option<(usize, usize)> {
    if *bytes.get(at)? != b'"' {
        return None;
    }
    let end = skip_string(bytes, at)?;
    let colon = skip_space(bytes, end);
    (*bytes.get(colon)? == b':').then(|| (end, skip_space(bytes, colon + 1)))
}

#[inline]
fn skip_value(bytes: &[u8], at: usize, depth: u32) -> Option<usize> {
    match *bytes.get(at)? {
        b'"' => skip_string(bytes, at),
        b'-' | b'0'..=b'9' => skip_number(bytes, at),
        _ => skip_other(bytes, at, depth.checked_sub(1)?),
    }
}

fn skip_other(bytes: &[u8], at: usize, depth: u32) -> Option<usize> {
    let word = |word: &[u8]| bytes[at..].starts_with(word).then_some(at + word.len());
    match bytes[at] {
        b'{' => skip_list(bytes, at, b'}', |at| skip_value(bytes, skip_name(bytes, at)?.1, depth)),
        b'[' => skip_list(bytes, at, b']', |at| skip_value(bytes, at, depth)),
        _ => word(b"null").or_else(|| word(b"true")).or_else(|| word(b"false")),
    }
}

#[inline]
fn skip_string(bytes: &[u8], start: usize) -> Option<usize> {
    let mut at = start + 1;
    loop {
        at = skip_plain(bytes, at);
        at += match bytes.get(at..)? {
            [b'"', ..] => return Some(at + 1),
            [b'\\', b'"' | b'\\' | b'/' | b'b' | b'f' | b'n' | b'r' | b't', ..] => 2,
            [b'\\', b'u', rest @ ..] if rest.get(..4)?.iter().all(u8::is_ascii_hexdigit) => 6,
            _ => return None,
        };
    }
}

/// Finds the next quotation mark, backslash or control character, eight bytes at a time.
#[inline]
fn skip_plain(bytes: &[u8], mut at: usize) -> usize {
    const ONES: u64 = u64::MAX / 0xff;
    // Sets the high bit of the first byte that is less than `bound`, and of none before it.
    let below = |word: u64, bound: u64| word.wrapping_sub(ONES * bound) & !word & (ONES << 7);
    while let Some(chunk) = bytes.get(at..).and_then(<[u8]>::first_chunk) {
        let word = u64::from_le_bytes(*chunk);
        // Flipping the bit 2 keeps control characters below 0x20, and turns `"` into 0x20.
        let found = below(word ^ (ONES * 2), 0x21) | below(word ^ (ONES * 0x5c), 1);
        if found != 0 {
            return at + found.trailing_zeros() as usize / 8;
        }
        at += 8;
    }
    while bytes.get(at).is_some_and(|byte| !matches!(byte, b'"' | b'\\' | ..0x20)) {
        at += 1;
    }
    at
}

#[inline]
fn skip_number(bytes: &[u8], start: usize) -> Option<usize> {
    let digits = |start: usize| {
        let count = bytes.get(start..)?.iter().take_while(|byte| byte.is_ascii_digit()).count();
        (count > 0).then_some(start + count)
    };
    let mut at = start + usize::from(*bytes.get(start)? == b'-');
    at = if *bytes.get(at)? == b'0' { at + 1 } else { digits(at)? };
    if bytes.get(at) == Some(&b'.') {
        at = digits(at + 1)?;
    }
    if matches!(bytes.get(at), Some(b'e' | b'E')) {
        at = digits(at + 1 + usize::from(matches!(bytes.get(at + 1), Some(b'+' | b'-'))))?;
    }
    Some(at)
}

/// The text of a valid JSON string. `None` if it has half of a surrogate pair.
#[inline]
pub(crate) fn unquote(string: &str) -> Option<Cow<'_, str>> {
    let inner = &string[1..string.len() - 1];
    if skip_plain(string.as_bytes(), 1) == string.len() - 1 {
        return Some(inner.into());
    }
    unescape(inner).map(Cow::Owned)
}

fn unescape(mut rest: &str) -> Option<String> {
    let mut text = String::new();
    while let Some((before, escape)) = rest.split_once('\\') {
        text.push_str(before);
        let unit = |at: usize| u16::from_str_radix(escape.get(at..at + 4)?, 16).ok();
        let (character, length) = match escape.bytes().next()? {
            b'u' => match char::from_u32(unit(1)?.into()) {
                Some(character) => (character, 5),
                None if escape[5..].starts_with("\\u") => {
                    (char::decode_utf16([unit(1)?, unit(7)?]).next()?.ok()?, 11)
                }
                None => return None,
            },
            b'b' => ('\u{8}', 1),
            b'f' => ('\u{c}', 1),
            b'n' => ('\n', 1),
            b'r' => ('\r', 1),
            b't' => ('\t', 1),
            other => (other.into(), 1),
        };
        text.push(character);
        rest = &escape[length..];
    }
    Some(text + rest)
}

pub(crate) fn write_text(out: &mut String, text: &str) {
    out.push('"');
    write_escaped(out, text);
    out.push('"');
}

/// Writes what stands between the quotation marks of a JSON string.
pub(crate) fn write_escaped(out: &mut String, mut text: &str) {
    loop {
        let (plain, rest) = text.split_at(skip_plain(text.as_bytes(), 0));
        out.push_str(plain);
        match rest.bytes().next() {
            None => return,
            Some(byte @ (b'"' | b'\\')) => out.extend(['\\', byte.into()]),
            Some(b'\n') => out.push_str("\\n"),
            Some(b'\t') => out.push_str("\\t"),
            Some(byte) => out.push_str(&format!("\\u{byte:04x}")),
        }
        text = &rest[1..];
    }
}

/// `"name":`, with which a member begins.
pub(crate) fn label(name: &str) -> String {
    let mut label = String::new();
    write_text(&mut label, name);
    label + ":"
}
