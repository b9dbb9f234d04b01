//! What one party of the demo could see: its node's files, and the messages that the node saved.

use super::DemoParty;
use client::{Failure, text, training::CAPTURED_MESSAGES};
use data_encoding::HEXLOWER;
use identity::{Signed, canonical};
use memchr::memmem;
use protocol::datasets::{
    message::{Delivery, Reply, Request},
    receipt::{Contribution, Step},
};
use serde::Serialize;
use std::{
    collections::{BTreeMap, BTreeSet},
    fs, io,
    path::Path,
};

const SHOWN_SHARE_BYTES: usize = 12;

#[derive(Default, Serialize)]
pub(super) struct Observations {
    pub(super) party: String,
    /// The search must find these, which shows that it works.
    own_names: usize,
    pub(super) other_names: usize,
    received_bytes: u64,
    questions: usize,
    /// The end of one share of each hospital, in hexadecimal digits.
    shares: BTreeMap<String, String>,
    /// The aggregators that sent their part of a total.
    totals_from: BTreeSet<String>,
}

impl Observations {
    pub(super) fn of(party: &DemoParty, all: &[DemoParty]) -> Result<Self, Failure> {
        let mut seen = Self { party: party.name.clone(), ..Self::default() };
        let root = party.data.root();
        let searched = visit_files(root, &mut |path, content| {
            for other in all {
                let names = memmem::find_iter(content, &other.patients.name_prefix).count();
                if other.node == party.node {
                    seen.own_names += names;
                    continue;
                }
                seen.other_names += names;
                if path.with_extension("")
                    == root.join(CAPTURED_MESSAGES).join(other.node.to_string())
                {
                    seen.decode(&other.name, content);
                }
            }
        });
        searched.map_err(|error| Failure::file(root, &error))?;
        Ok(seen)
    }

    fn decode(&mut self, sender: &str, message: &[u8]) {
        let limit = message.len();
        self.received_bytes += limit as u64;
        if let Ok(Request::Prepare(_)) = canonical::parse(message, limit) {
            self.questions += 1;
        } else if let Ok(Delivery { private, .. }) = canonical::parse(message, limit) {
            let end = &private[private.len().saturating_sub(SHOWN_SHARE_BYTES)..];
            self.shares.insert(sender.into(), HEXLOWER.encode(end));
        } else if let Ok(Reply::<Signed<Contribution>>::Done(part)) =
            canonical::parse(message, limit)
            && part.payload.step == Step::Release
        {
            self.totals_from.insert(sender.into());
        }
    }

    pub(super) fn cells(&self) -> Vec<String> {
        let content = [
            (self.questions, "", "question"),
            (self.shares.len(), "shares of ", "hospital"),
            (self.totals_from.len(), "totals from ", "aggregator"),
        ];
        let content = content.iter().filter(|(count, ..)| *count > 0);
        let content =
            content.map(|(count, what, noun)| format!("{what}{}", text::plural(*count, noun)));
        vec![
            self.party.clone(),
            self.own_names.to_string(),
            self.other_names.to_string(),
            text::format_size(self.received_bytes),
            content.collect::<Vec<_>>().join(", "),
        ]
    }

    pub(super) fn example_share(&self) -> Option<String> {
        let (sender, share) = self.shares.first_key_value()?;
        Some(format!("A share that the aggregator {} got from {sender}: …{share}", self.party))
    }
}

fn visit_files(dir: &Path, visit: &mut impl FnMut(&Path, &[u8])) -> io::Result<()> {
    for entry in fs::read_dir(dir)? {
        let path = entry?.path();
        if path.is_dir() {
            visit_files(&path, visit)?;
        } else if path.is_file() {
            visit(&path, &fs::read(&path)?);
        }
    }
    Ok(())
}
