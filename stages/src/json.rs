//! Checks JSON and finds the members of an object in one pass, without building anything.
//!
//! A node checks the fuel at every call and in every round of a loop, so the usual cases avoid both.

use std::{borrow::Cow, ops::Range};

/// How deep objects and arrays may be nested.
const DEPTH: u32 = 256;

/// Calls `visit` for each member with its decoded name, if that is valid, and the places of its name
/// and its value. Returns `None` if the text is not exactly one valid object.
pub(crate) fn members(
    text: &str,
    mut visit: impl FnMut(Option<&[u8]>, Range<usize>, Range<usize>),
) -> Option<()> {
    let bytes = text.as_bytes();
    let start = skip_space(bytes, 0);
    if bytes.get(start) != Some(&b'{') {
        return None;
    }
    let end = skip_list(bytes, start, b'}', |at| {
        let (name_end, value, is_plain) = skip_name(bytes, at)?;
        let end = skip_value(bytes, value, DEPTH)?;
        let decoded;
        let inner = at + 1..name_end - 1;
        let name = if is_plain {
            bytes.get(inner)
        } else {
            decoded = unescape(&text[inner]);
            decoded.as_deref().map(str::as_bytes)
        };
        visit(name, at..name_end, value..end);
        Some(end)
    })?;
    (skip_space(bytes, end) == bytes.len()).then_some(())
}

/// The JSON text of a member. Of two members with one name the last counts.
pub(crate) fn member<'a>(object: &'a str, name: &str) -> Option<&'a str> {
    let mut found = None;
    members(object, |other, _, value| {
        if other.is_some_and(|other| is_same(other, name.as_bytes())) {
            found = Some(&object[value]);
        }
    })?;
    found
}

/// Like `==`, which in WebAssembly is a loop over single bytes.
#[inline(always)]
pub(crate) fn is_same(a: &[u8], b: &[u8]) -> bool {
    match a.len() {
        length if length != b.len() => false,
        4..8 => a.first_chunk::<4>() == b.first_chunk() && a.last_chunk::<4>() == b.last_chunk(),
        8..=16 => a.first_chunk::<8>() == b.first_chunk() && a.last_chunk::<8>() == b.last_chunk(),
        _ => a == b,
    }
}

pub(crate) fn is_number(text: &str) -> bool {
    skip_number(text.as_bytes(), 0) == Some(text.len())
}

#[inline(always)]
fn skip_space(bytes: &[u8], mut at: usize) -> usize {
    if bytes.get(at).is_none_or(|byte| *byte > b' ') {
        return at;
    }
    while matches!(bytes.get(at), Some(b' ' | b'\t' | b'\r' | b'\n')) {
        at += 1;
    }
    at
}

/// Skips an object or an array from its opening bracket.
#[inline(always)]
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

/// Returns the end of a member's name, the start of its value, and whether the name has no escapes.
#[inline(always)]
fn skip_name(bytes: &[u8], at: usize) -> Option<(usize, usize, bool)> {
    if *bytes.get(at)? != b'"' {
        return None;
    }
    let (end, is_plain) = skip_string(bytes, at)?;
    let colon = skip_space(bytes, end);
    (*bytes.get(colon)? == b':').then_some((end, skip_space(bytes, colon + 1), is_plain))
}

#[inline(always)]
fn skip_value(bytes: &[u8], at: usize, depth: u32) -> Option<usize> {
    match *bytes.get(at)? {
        b'"' => Some(skip_string(bytes, at)?.0),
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

/// Also returns whether the string has no escapes.
#[inline(always)]
fn skip_string(bytes: &[u8], start: usize) -> Option<(usize, bool)> {
    let at = skip_plain(bytes, start + 1);
    Some(if *bytes.get(at)? == b'"' { (at + 1, true) } else { (skip_escaped(bytes, at)?, false) })
}

#[cold]
fn skip_escaped(bytes: &[u8], mut at: usize) -> Option<usize> {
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

/// Finds the next quotation mark, backslash or control character.
#[inline(always)]
fn skip_plain(bytes: &[u8], at: usize) -> usize {
    skip_run(bytes, at, b' ', u8::MAX)
}

/// Skips bytes from `low` to `high` other than quotation marks and backslashes, 16 at a time.
#[inline(always)]
fn skip_run(bytes: &[u8], mut at: usize, low: u8, high: u8) -> usize {
    while let Some(chunk) = bytes.get(at..).and_then(<[u8]>::first_chunk) {
        let found = ends(chunk, low, high);
        if found != 0 {
            return at + found.trailing_zeros() as usize;
        }
        at += 16;
    }
    let Some(last) = bytes.last_chunk() else {
        return at + bytes[at..].iter().take_while(|byte| !is_end(**byte, low, high)).count();
    };
    at + ((ends(last, low, high) | 1 << 16) >> (at + 16 - bytes.len())).trailing_zeros() as usize
}

fn is_end(byte: u8, low: u8, high: u8) -> bool {
    byte < low || byte > high || matches!(byte, b'"' | b'\\')
}

/// A bit for each byte for which [`is_end`] holds.
#[inline(always)]
fn ends(chunk: &[u8; 16], low: u8, high: u8) -> u32 {
    #[cfg(target_arch = "wasm32")]
    {
        use std::arch::wasm32 as simd;
        let (both, all) = (u128::from_le_bytes(*chunk), simd::u8x16_splat);
        let bytes = simd::u64x2(both as u64, (both >> 64) as u64);
        let outside = simd::u8x16_gt(simd::u8x16_sub(bytes, all(low)), all(high - low));
        let is = |byte| simd::u8x16_eq(bytes, all(byte));
        simd::u8x16_bitmask(simd::v128_or(outside, simd::v128_or(is(b'"'), is(b'\\')))).into()
    }
    #[cfg(not(target_arch = "wasm32"))]
    chunk.iter().rfold(0, |bits, byte| bits << 1 | u32::from(is_end(*byte, low, high)))
}

#[inline(always)]
fn skip_digits(bytes: &[u8], start: usize) -> Option<usize> {
    Some(skip_run(bytes, start, b'0', b'9')).filter(|end| *end > start)
}

#[inline(always)]
fn skip_number(bytes: &[u8], start: usize) -> Option<usize> {
    let mut at = start + usize::from(*bytes.get(start)? == b'-');
    at = if *bytes.get(at)? == b'0' { at + 1 } else { skip_digits(bytes, at)? };
    if bytes.get(at) == Some(&b'.') {
        at = skip_digits(bytes, at + 1)?;
    }
    if matches!(bytes.get(at), Some(b'e' | b'E')) {
        at = skip_digits(
            bytes,
            at + 1 + usize::from(matches!(bytes.get(at + 1), Some(b'+' | b'-'))),
        )?;
    }
    Some(at)
}

/// The text of a valid JSON string. `None` if it has half of a surrogate pair.
#[inline(always)]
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
