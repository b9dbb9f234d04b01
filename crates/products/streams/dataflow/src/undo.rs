//! Lines with which a source takes back earlier ones, as when a chain of blocks reorganises.

/// Carries out the lines that consist of `prefix` and a number. Returns how many lines before `text`
/// are taken back, and the lines of `text` that stay.
pub fn split_undo(text: &[u8], prefix: &str) -> (u64, Vec<u8>) {
    let (mut taken_back, mut kept) = (0u64, Vec::new());
    for line in text.split_inclusive(|byte| *byte == b'\n') {
        let Some(count) = count_of(line, prefix) else {
            kept.push(line);
            continue;
        };
        let here = usize::try_from(count).unwrap_or(usize::MAX).min(kept.len());
        kept.truncate(kept.len() - here);
        taken_back = taken_back.saturating_add(count - here as u64);
    }
    (taken_back, kept.concat())
}

fn count_of(line: &[u8], prefix: &str) -> Option<u64> {
    std::str::from_utf8(line.strip_prefix(prefix.as_bytes())?).ok()?.trim().parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_undo_takes_back_lines_of_its_own_batch_first() {
        for (text, before, kept) in [
            ("a\nb\nUNDO 1\nc\n", 0, "a\nc\n"),
            ("a\nUNDO 3\nb\nUNDO 2\nc\n", 3, "c\n"),
            ("UNDO it\n UNDO 1\n", 0, "UNDO it\n UNDO 1\n"),
        ] {
            assert_eq!(split_undo(text.as_bytes(), "UNDO "), (before, kept.into()), "{text}");
        }
    }
}
