//! Commands to devices, the devices themselves, and revoked grants.

mod command;
mod devices;
mod holds;
mod order;
mod rights;
mod statements;

pub use command::LedgerCommand;
pub(crate) use order::apply as apply_order;
pub(crate) use statements::apply;

use crate::{jobs::key, trie::Trie};
use devices::EdgeRecord;
use identity::Digest;
use protocol::{DAY_MS, JobId, Time, fleet::NodeLabels};
use serde::{Deserialize, Serialize};

/// How long the ledger keeps a command after its expiry. A device that began in time can deliver
/// its record until then.
pub const COMMAND_GRACE_MS: u64 = DAY_MS;

/// The state of fleets. Each device of a command takes about 350 bytes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Fleet {
    commands: Trie<LedgerCommand>,
    /// The number of commands that were ever ordered.
    command_count: u64,
    labels: Trie<NodeLabels>,
    edges: Trie<EdgeRecord>,
    /// The ids of revoked grants, until these would have expired.
    revoked: Trie<Time>,
}

impl Fleet {
    pub(crate) fn is_empty(&self) -> bool {
        self.command_count == 0
            && self.labels.is_empty()
            && self.edges.is_empty()
            && self.revoked.is_empty()
    }

    pub(crate) fn prune(&mut self, time: Time) {
        self.commands.prune(time);
        self.edges.prune(time);
        self.revoked.prune(time);
    }

    /// A digest of the whole content.
    pub(crate) fn root(&self) -> Digest {
        let roots =
            [self.commands.root(), self.labels.root(), self.edges.root(), self.revoked.root()];
        Digest::of("polity fleet", &[&identity::canonical::encode(&(roots, self.command_count))])
    }

    fn command(&self, job: &JobId) -> Option<&LedgerCommand> {
        self.commands.get(&key(job))
    }

    fn change(&mut self, job: &JobId, change: impl FnOnce(&mut LedgerCommand)) {
        self.commands.update(&key(job), |record| {
            record.rollout.version += 1;
            change(record);
        });
    }
}
