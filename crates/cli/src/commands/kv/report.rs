//! Prints the state of keys for people.

use crate::terminal::out::{Out, Tone};
use api::kv::{Base64, Guarantee, KeyInfo, LostWrite};
use client::text;

/// Characters of a value in a list or a warning.
pub(super) const SHORT_VALUE: usize = 60;

/// A line such as `run/limit: version 4, linearizable`.
pub(super) fn summary(info: &KeyInfo) -> String {
    let (key, guarantee) = (text::escape(&info.key), info.guarantee.as_str());
    match info.version {
        0 => format!("{key}: absent, {guarantee}"),
        version => format!("{key}: version {version}, {guarantee}"),
    }
}

/// A value in one line, cut after `max_chars`.
pub(super) fn value_line(value: Option<&str>, binary: Option<&Base64>, max_chars: usize) -> String {
    match (value, binary) {
        (Some(value), _) => text::escape(&text::truncate(value, max_chars)).into_owned(),
        (None, Some(bytes)) => format!("(binary, {})", text::plural(bytes.0.len(), "byte")),
        (None, None) => "(removed)".into(),
    }
}

/// Prints on stderr that the key is provisional, and which writes lost. JSON has both as data.
pub(super) fn warn(out: Out, info: &KeyInfo) {
    if !out.json {
        for warning in warnings(info) {
            out.print_message(format!("{} {warning}", out.paint(Tone::Warn, "warning:")));
        }
    }
}

fn warnings(info: &KeyInfo) -> Vec<String> {
    let key = text::escape(&info.key);
    let provisional = (info.guarantee == Guarantee::Provisional)
        .then(|| format!("{key} is provisional: the ledger has not confirmed it, and it may lose"));
    let lost = |write: &LostWrite| {
        let value = value_line(write.value.as_deref(), write.base64.as_ref(), SHORT_VALUE);
        let (node, time) = (write.node.short(), text::format_time(write.time));
        format!("a write to {key} on node …{node} at {time} lost: {value}")
    };
    provisional.into_iter().chain(info.lost.iter().map(lost)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use api::kv::Consistency;
    use identity::SecretKey;
    use protocol::Time;

    #[test]
    fn provisional_and_lost_writes_are_shown_without_control_characters() {
        let mut info = KeyInfo::absent("site/mode", Consistency::Hybrid, Guarantee::Linearizable);
        assert_eq!(summary(&info), "site/mode: absent, linearizable");
        assert!(warnings(&info).is_empty());

        let (node, value) = (SecretKey::from_seed([1; 32]).public(), Some("a\x1b[2J\nb".into()));
        info.lost.push(LostWrite { value, base64: None, node, time: Time(0) });
        (info.version, info.guarantee) = (4, Guarantee::Provisional);
        assert_eq!(summary(&info), "site/mode: version 4, provisional");
        let lines = warnings(&info);
        assert!(lines[0].starts_with("site/mode is provisional"), "{lines:?}");
        assert!(lines[1].contains("lost: a") && !lines[1].contains(char::is_control), "{lines:?}");
    }
}
