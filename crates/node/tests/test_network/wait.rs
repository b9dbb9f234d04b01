//! Waits for an event, and fails as soon as the event has become impossible.

use super::api_client::ApiClient;
use protocol::JobId;
use rustix::{
    io::Errno,
    process::{Pid, WaitId, WaitIdOptions, waitid},
};
use std::{
    cell::RefCell,
    process::{Child, Command},
    sync::{Arc, Weak},
    thread,
    time::{Duration, Instant},
};

/// How long a test waits for anything before it fails: a guard, not a measure.
pub(crate) const MAX_WAIT: Duration = Duration::from_secs(120);
const MIN_PAUSE: Duration = Duration::from_millis(50);
const MAX_PAUSE: Duration = Duration::from_millis(300);

thread_local! {
    static WATCHED: RefCell<Vec<Weak<Watched>>> = const { RefCell::new(Vec::new()) };
}

/// A process that a test needs.
pub(crate) struct Watched {
    pid: Pid,
    name: String,
}

/// Makes every wait of this thread fail once the process has exited, for as long as the returned
/// value lives. A test that expects the exit collects it with `wait` or `try_wait`.
#[must_use]
pub(crate) fn watch(child: &Child, name: &str) -> Arc<Watched> {
    let watched = Arc::new(Watched { pid: Pid::from_child(child), name: name.into() });
    WATCHED.with_borrow_mut(|all| all.push(Arc::downgrade(&watched)));
    watched
}

/// Waits until `probe` returns a value.
#[track_caller]
pub(crate) fn until<T>(what: &str, mut probe: impl FnMut() -> Option<T>) -> T {
    let start = Instant::now();
    loop {
        // A process may cause the event just before it exits, so one more probe follows its exit.
        let exited = WATCHED.with_borrow(|all| {
            all.iter().filter_map(Weak::upgrade).find(|process| process.has_exited_unnoticed())
        });
        if let Some(found) = probe() {
            return found;
        }
        if let Some(process) = exited.filter(|process| process.has_exited_unnoticed()) {
            panic!("{} exited while the test waited for {what}", process.name);
        }
        let waited = start.elapsed();
        assert!(waited < MAX_WAIT, "waited too long for {what}");
        // The pause grows with the wait: most probes start a process, which slows the nodes.
        thread::sleep((waited / 8).clamp(MIN_PAUSE, MAX_PAUSE));
    }
}

/// As [`until`], for an event that cannot happen after the end of a job.
#[track_caller]
pub(crate) fn until_in_job<T>(
    home: &ApiClient,
    job: JobId,
    what: &str,
    mut probe: impl FnMut() -> Option<T>,
) -> T {
    until(what, || {
        let has_ended = home.job(job).summary.receipt.is_some();
        let found = probe();
        assert!(found.is_some() || !has_ended, "the job ended while the test waited for {what}");
        found
    })
}

impl Watched {
    fn has_exited_unnoticed(&self) -> bool {
        let options = WaitIdOptions::EXITED | WaitIdOptions::NOHANG | WaitIdOptions::NOWAIT;
        match waitid(WaitId::Pid(self.pid), options) {
            // The test has collected the exit.
            Err(Errno::CHILD) => false,
            status => status.unwrap().is_some(),
        }
    }
}

#[test]
fn a_wait_fails_when_a_watched_process_exits_unless_the_test_collects_the_exit() {
    let mut child = Command::new("true").spawn().unwrap();
    let _watched = watch(&child, "the command");
    let failure = std::panic::catch_unwind(|| until("nothing", || None::<()>)).unwrap_err();
    child.wait().unwrap();
    let message = failure.downcast::<String>().unwrap();
    assert_eq!(*message, "the command exited while the test waited for nothing");
    let mut answers = [None, Some(())].into_iter();
    until("the second probe", || answers.next().unwrap());
}
