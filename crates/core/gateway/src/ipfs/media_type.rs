//! Guesses the media type of a file from its name or its first bytes.

use serde::{Deserialize, de::IgnoredAny};

/// The type of a file that matches nothing below.
const UNKNOWN: &str = "application/octet-stream";
const TEXT: &str = "text/plain; charset=utf-8";
const JSON: &str = "application/json";
/// The number of bytes that the guess considers.
pub(super) const SNIFFED_BYTES: usize = 512;

/// File extensions and their media types.
const TYPES: &[(&[&str], &str)] = &[
    (&["html", "htm"], "text/html; charset=utf-8"),
    (&["css"], "text/css; charset=utf-8"),
    (&["js", "mjs"], "text/javascript; charset=utf-8"),
    (&["txt", "log", "rs", "py", "c", "h", "sh", "toml", "ini"], TEXT),
    (&["md"], "text/markdown; charset=utf-8"),
    (&["csv"], "text/csv; charset=utf-8"),
    (&["tsv"], "text/tab-separated-values; charset=utf-8"),
    (&["xml"], "application/xml"),
    (&["json", "map"], JSON),
    (&["cbor"], "application/cbor"),
    (&["ndjson", "jsonl"], "application/x-ndjson"),
    (&["yaml", "yml"], "application/yaml"),
    (&["wasm"], "application/wasm"),
    (&["pdf"], "application/pdf"),
    (&["zip"], "application/zip"),
    (&["gz"], "application/gzip"),
    (&["zst"], "application/zstd"),
    (&["tar"], "application/x-tar"),
    (&["car"], "application/vnd.ipld.car"),
    (&["parquet"], "application/vnd.apache.parquet"),
    (&["png"], "image/png"),
    (&["jpg", "jpeg"], "image/jpeg"),
    (&["gif"], "image/gif"),
    (&["webp"], "image/webp"),
    (&["avif"], "image/avif"),
    (&["svg"], "image/svg+xml"),
    (&["ico"], "image/vnd.microsoft.icon"),
    (&["tif", "tiff"], "image/tiff"),
    (&["mp4", "m4v"], "video/mp4"),
    (&["webm"], "video/webm"),
    (&["mp3"], "audio/mpeg"),
    (&["ogg", "oga"], "audio/ogg"),
    (&["opus"], "audio/opus"),
    (&["flac"], "audio/flac"),
    (&["wav"], "audio/wav"),
    (&["woff"], "font/woff"),
    (&["woff2"], "font/woff2"),
    (&["ttf"], "font/ttf"),
    (&["otf"], "font/otf"),
];

/// First bytes and their media types. No type that a browser would execute is among them.
const STARTS: &[(&[u8], &str)] = &[
    (b"\x89PNG\r\n\x1a\n", "image/png"),
    (b"\xff\xd8\xff", "image/jpeg"),
    (b"GIF8", "image/gif"),
    (b"%PDF-", "application/pdf"),
    (b"PK\x03\x04", "application/zip"),
    (b"\x1f\x8b", "application/gzip"),
    (b"\x28\xb5\x2f\xfd", "application/zstd"),
    (b"\0asm", "application/wasm"),
];

/// The media type that the extension of `name` stands for, or else the one that the first bytes
/// show.
pub(super) fn media_type(name: Option<&str>, start: &[u8]) -> &'static str {
    if let Some(media_type) = name.and_then(of_name) {
        return media_type;
    }
    let start = &start[..start.len().min(SNIFFED_BYTES)];
    let known = STARTS.iter().find(|(bytes, _)| start.starts_with(bytes));
    match known {
        Some((_, media_type)) => media_type,
        None if !is_text(start) => UNKNOWN,
        None if is_json(start) => JSON,
        None => TEXT,
    }
}

/// The media type that the extension of `name` stands for.
pub(super) fn of_name(name: &str) -> Option<&'static str> {
    let end = name.rsplit_once('.')?.1.to_ascii_lowercase();
    TYPES.iter().find(|(ends, _)| ends.contains(&end.as_str())).map(|(_, media_type)| *media_type)
}

/// Whether the bytes are an object or a list in JSON, or the beginning of a longer one.
fn is_json(start: &[u8]) -> bool {
    if !matches!(start.trim_ascii_start().first(), Some(b'{' | b'[')) {
        return false;
    }
    let mut json = serde_json::Deserializer::from_slice(start);
    match IgnoredAny::deserialize(&mut json).and_then(|_| json.end()) {
        Ok(()) => true,
        Err(error) => error.is_eof() && start.len() == SNIFFED_BYTES,
    }
}

/// Whether the bytes can be the beginning of a text: UTF-8 without control characters, perhaps cut
/// within the last character.
fn is_text(start: &[u8]) -> bool {
    let text = match std::str::from_utf8(start) {
        Ok(text) => text,
        Err(error) if error.error_len().is_none() => {
            std::str::from_utf8(&start[..error.valid_up_to()]).unwrap_or_default()
        }
        Err(_) => return false,
    };
    !text.is_empty() && !text.contains(|c: char| c.is_control() && !"\t\n\r\x0c\x1b".contains(c))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_extension_takes_precedence_over_the_content() {
        assert_eq!(media_type(Some("a.HTML"), b"\x89PNG\r\n\x1a\n"), "text/html; charset=utf-8");
        assert_eq!(media_type(Some("a.tar.gz"), b""), "application/gzip");
        assert_eq!(media_type(Some("a.unknown"), b"hello"), TEXT);
        assert_eq!(media_type(Some("png"), b"\0"), UNKNOWN);
    }

    #[test]
    fn content_without_a_name_is_never_given_a_type_that_a_browser_executes() {
        assert_eq!(media_type(None, b"\x89PNG\r\n\x1a\n1"), "image/png");
        assert_eq!(media_type(None, b"<script>alert(1)</script>"), TEXT);
        for (text, expected) in
            [("{ \"a\": [1] }\n", JSON), ("[]", JSON), ("{a}", TEXT), ("[1] b", TEXT), ("[1", TEXT)]
        {
            assert_eq!(media_type(None, text.as_bytes()), expected, "{text}");
        }
        let long = format!("[{}]", "1,".repeat(1000));
        assert_eq!(media_type(None, long.as_bytes()), JSON);
        assert_eq!(media_type(None, "été".as_bytes()), TEXT);
        assert_eq!(media_type(None, &"é".as_bytes()[..1]), UNKNOWN);
        assert_eq!(media_type(None, b"a\0b"), UNKNOWN);
        assert_eq!(media_type(None, b""), UNKNOWN);
        let abort_body = [&[b'a'; 511][..], "é".as_bytes()].concat();
        assert_eq!(media_type(None, &abort_body), TEXT);
    }
}
