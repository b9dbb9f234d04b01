//! Decodes text files as editors save them.

/// Decodes UTF-8, or UTF-16 with a byte order mark. The result has no such mark, and its lines end
/// with a line feed. Empty and binary files are errors.
pub fn decode_text(bytes: &[u8]) -> Result<String, String> {
    let text = match bytes {
        [0xff, 0xfe, rest @ ..] => decode_utf16(rest, u16::from_le_bytes),
        [0xfe, 0xff, rest @ ..] => decode_utf16(rest, u16::from_be_bytes),
        [0xef, 0xbb, 0xbf, rest @ ..] | rest => String::from_utf8(rest.to_vec()).ok(),
    };
    let text = text.filter(|text| !text.contains('\0'));
    let text =
        text.ok_or("the file is binary, or text in an unknown encoding; save it as UTF-8")?;
    if text.trim().is_empty() {
        return Err("the text is empty; fill it in or leave it out".into());
    }
    Ok(if text.contains('\r') { text.replace("\r\n", "\n") } else { text })
}

fn decode_utf16(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> Option<String> {
    let (pairs, []) = bytes.as_chunks() else { return None };
    char::decode_utf16(pairs.iter().copied().map(unit)).map(Result::ok).collect()
}

#[cfg(test)]
mod tests {
    use super::decode_text;

    #[test]
    fn every_usual_encoding_gives_the_same_text() {
        let saved = "\u{feff}é\r\n🦀";
        let little = saved.encode_utf16().flat_map(u16::to_le_bytes).collect();
        let big = saved.encode_utf16().flat_map(u16::to_be_bytes).collect();
        for bytes in [Vec::from(saved), little, big] {
            assert_eq!(decode_text(&bytes).as_deref(), Ok("é\n🦀"));
        }
    }

    #[test]
    fn empty_and_binary_files_are_refused() {
        for bytes in [&b""[..], b" \r\n", b"\xef\xbb\xbf"] {
            assert!(decode_text(bytes).is_err_and(|error| error.contains("empty")));
        }
        for bytes in [&b"caf\xe9"[..], b"a\0b\0", b"\xff\xfea", b"\xff\xfe\x00\xd8"] {
            assert!(decode_text(bytes).is_err_and(|error| error.contains("UTF-8")));
        }
    }
}
