//! Searches a node's files, its log and the messages that it received for planted secrets.

use super::namespace::CommandPrefix;
use objects::Cid;
use std::{collections::BTreeMap, fs, io::ErrorKind, path::Path};

/// Makes a node log every message that it receives.
pub(crate) fn recording() -> CommandPrefix {
    CommandPrefix::default()
        .with("POLITY_LOG", "warn,node=debug,cluster=info,openraft=off,received=trace")
}

/// Byte strings that must not spread.
#[derive(Default)]
pub(crate) struct Planted(Vec<Vec<u8>>);

impl Planted {
    pub(crate) fn value(mut self, bytes: impl AsRef<[u8]>) -> Self {
        self.0.push(bytes.as_ref().into());
        self
    }

    /// As bytes and as text.
    pub(crate) fn cid(self, cid: Cid) -> Self {
        self.value(cid.digest().as_bytes()).value(cid.to_string())
    }

    pub(crate) fn in_bytes(&self, bytes: &[u8]) -> Vec<String> {
        let found = self.0.iter().filter(|secret| memchr::memmem::find(bytes, secret).is_some());
        found.map(|secret| secret.escape_ascii().to_string()).collect()
    }

    /// Searches a file, or the names and contents below a directory.
    pub(crate) fn on_disk(&self, path: &Path) -> Vec<String> {
        let mut found = self.in_bytes(path.as_os_str().as_encoded_bytes());
        let inside = match (path.is_dir(), path.is_file()) {
            (true, _) => fs::read_dir(path)
                .map(|entries| entries.flat_map(|it| self.on_disk(&it.unwrap().path())).collect()),
            (_, true) => fs::read(path).map(|bytes| {
                self.in_bytes(&bytes)
                    .iter()
                    .map(|it| format!("{it} in {}", path.display()))
                    .collect()
            }),
            _ => Ok(Vec::<String>::new()),
        };
        match inside {
            // A running node replaces its files.
            Err(error) if error.kind() == ErrorKind::NotFound => {}
            inside => found.extend(inside.unwrap()),
        }
        found
    }

    /// Searches the streams and the gossip of a node that was started with [`recording`].
    pub(crate) fn in_messages(&self, data: &Path) -> Vec<String> {
        let log = fs::read_to_string(data.with_extension("log")).unwrap();
        let mut channels: BTreeMap<&str, String> = BTreeMap::new();
        for (channel, piece) in
            log.lines().filter_map(|line| line.split_once(" received on ")?.1.split_once(": "))
        {
            channels.entry(channel).or_default().push_str(piece);
        }
        assert!(!channels.is_empty(), "{} records no messages", data.display());
        let escaped = self.0.iter().map(|secret| secret.escape_ascii().to_string().into_bytes());
        Self(escaped.collect()).in_bytes(String::from_iter(channels.into_values()).as_bytes())
    }

    /// Searches the directory, the log and the messages of a node.
    pub(crate) fn on_node(&self, data: &Path) -> Vec<String> {
        [self.on_disk(data), self.on_disk(&data.with_extension("log")), self.in_messages(data)]
            .concat()
    }
}
