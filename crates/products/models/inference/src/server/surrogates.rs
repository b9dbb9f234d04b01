//! Repairs JSON in which a client has cut a character in two, as JavaScript does when it slices text.

const ESCAPE_BYTES: usize = br"\ud83d".len();

/// Replaces each escaped half of a UTF-16 pair that lacks its other half by U+FFFD.
pub(super) fn replace_lone(json: &mut [u8]) {
    let mut at = 0;
    while at < json.len() {
        at += match escaped_unit(json, at) {
            Some(0xd800..0xdc00)
                if matches!(escaped_unit(json, at + ESCAPE_BYTES), Some(0xdc00..0xe000)) =>
            {
                2 * ESCAPE_BYTES
            }
            Some(0xd800..0xe000) => {
                json[at..at + ESCAPE_BYTES].copy_from_slice(br"\ufffd");
                ESCAPE_BYTES
            }
            _ if json[at] == b'\\' => 2,
            _ => 1,
        };
    }
}

fn escaped_unit(json: &[u8], at: usize) -> Option<u16> {
    let digits = json.get(at..at + ESCAPE_BYTES)?.strip_prefix(br"\u")?;
    u16::from_str_radix(std::str::from_utf8(digits).ok()?, 16).ok()
}

#[cfg(test)]
mod tests {
    #[test]
    fn only_lone_halves_are_replaced() {
        let mut json = br#"["b\ud83d", "\ude00\ud83d\ude00", "\\ud83d"]"#.to_vec();
        super::replace_lone(&mut json);
        let texts: Vec<String> = serde_json::from_slice(&json).unwrap();
        assert_eq!(texts, ["b\u{fffd}", "\u{fffd}\u{1f600}", r"\ud83d"]);
    }
}
