//! The problems between this node and other members. Each is logged once, and is part of the status
//! for as long as it recurs.

use crate::MEMBERS;
use concurrency::lock;
use identity::PublicKey;
use std::{collections::BTreeMap, sync::Mutex, time::Duration};
use tokio::time::Instant;

/// A problem that has not recurred for this long is over.
const LIFETIME: Duration = Duration::from_secs(20);

/// A node, and its process if this node refuses that one.
type Subject = (PublicKey, Option<u64>);

#[derive(Default)]
pub(crate) struct Problems(Mutex<BTreeMap<Subject, (String, Instant)>>);

impl Problems {
    pub(crate) fn report(&self, node: PublicKey, life: Option<u64>, problem: String) {
        let mut all = lock(&self.0);
        all.retain(|_, (_, seen)| seen.elapsed() < LIFETIME);
        if !all.contains_key(&(node, life)) {
            if all.len() >= MEMBERS {
                return;
            }
            tracing::warn!("{problem}");
        }
        all.insert((node, life), (problem, Instant::now()));
    }

    pub(crate) fn clear(&self, node: PublicKey, life: Option<u64>) {
        lock(&self.0).remove(&(node, life));
    }

    /// The present problems with these nodes.
    pub(crate) fn with(&self, includes: impl Fn(&PublicKey) -> bool) -> Vec<String> {
        let all = lock(&self.0);
        let present =
            all.iter().filter(|((node, _), (_, seen))| includes(node) && seen.elapsed() < LIFETIME);
        present.map(|(_, (problem, _))| problem.clone()).collect()
    }
}
