//! The contract suite of openraft for log stores and state machines.

use super::{test_log::TestLog, test_machine::TestMachine};
use crate::{
    Config,
    engine::{Member, Types},
    failure::FatalError,
    replica::{PreviousRun, Replica, ReplicaHandles},
    snapshot::Snapshots,
    store::{self, LogStore},
    watch,
};
use openraft::{
    StorageError,
    testing::log::{StoreBuilder, Suite},
    type_config::TypeConfigExt,
};
use protocol::port::Log;
use std::sync::Arc;
use storage::Journal;
use tempfile::TempDir;
use tokio::task::JoinSet;

/// Everything that must live as long as the store.
struct Guards {
    _ends: ReplicaHandles<TestMachine>,
    _writer: JoinSet<()>,
    _stop: watch::Sender<bool>,
}

type Built<G> = Result<((Guards, G), LogStore, Replica<TestMachine>), StorageError<Types>>;

/// Builds stores over logs; `G` must live as long as the log.
struct Builder<F>(F);

impl<F, G> StoreBuilder<Types, LogStore, Replica<TestMachine>, (Guards, G)> for Builder<F>
where
    F: Fn() -> (Arc<dyn Log>, G) + Send + Sync,
    G: Send + Sync,
{
    async fn build(&self) -> Built<G> {
        let (log, guard) = (self.0)();
        let failure = FatalError::new();
        // No entry stays in memory, so that the store reads the log itself.
        let config = Config { recent_bytes: 0, ..Config::default() };
        let opened = store::open(&config, log.clone(), failure.clone()).await.unwrap();
        let mut writer = JoinSet::new();
        writer.spawn(opened.writer.run());
        let snapshots = Snapshots { log, writes: opened.writes, failure };
        let stop = watch::Sender::new(false);
        let me = Member::from(0);
        let previous_run = PreviousRun { term: opened.term, last: opened.last };
        let (replica, ends) =
            Replica::new(me, previous_run, TestMachine::default(), 1, stop.subscribe(), snapshots);
        let guards = Guards { _ends: ends, _writer: writer, _stop: stop };
        Ok(((guards, guard), opened.store, replica))
    }
}

#[test]
fn a_log_in_memory_passes_the_contract_suite_of_openraft() {
    let open = || -> (Arc<dyn Log>, ()) { (TestLog::new(), ()) };
    Types::run(async { Suite::test_all(Builder(open)).await.unwrap() });
}

#[test]
fn a_journal_passes_the_contract_suite_of_openraft() {
    let open = || -> (Arc<dyn Log>, TempDir) {
        let dir = tempfile::tempdir().unwrap();
        (Arc::new(Journal::open(dir.path()).unwrap()), dir)
    };
    Types::run(async { Suite::test_all(Builder(open)).await.unwrap() });
}
