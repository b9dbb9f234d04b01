//! Makes text from other nodes safe to print on a terminal or in a log.

/// The first `max_chars` characters of `text` on one line, without control characters and without
/// characters that change the direction of text (Unicode TR36, 3.5).
pub fn printable(text: &str, max_chars: usize) -> String {
    let one_line = |c: char| if c.is_whitespace() { ' ' } else { c };
    text.chars().map(one_line).filter(|c| is_printable(*c)).take(max_chars).collect()
}

/// Whether a character neither controls the terminal nor changes the direction of text.
pub fn is_printable(c: char) -> bool {
    let changes_direction = matches!(c, '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{202a}'..='\u{202e}'
        | '\u{2066}'..='\u{2069}');
    !c.is_control() && !changes_direction
}

#[cfg(test)]
mod tests {
    use super::printable;

    #[test]
    fn control_and_direction_characters_are_removed() {
        assert_eq!(
            printable("no\u{1b}[2J\u{7}\u{9b}1m\u{202e}room\r\nhere", 64),
            "no[2J1mroom  here"
        );
        assert_eq!(printable(&"ä".repeat(100), 5), "äääää");
    }
}
