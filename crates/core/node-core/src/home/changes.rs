//! Wakes the tasks that wait for a change in the state of the home.

use super::Home;
use protocol::JobEvent;
use tokio::sync::watch;

#[derive(Default)]
pub(super) struct Changes {
    pub(super) flows: watch::Sender<()>,
    pub(super) services: watch::Sender<()>,
    tasks: watch::Sender<()>,
    admissions: watch::Sender<()>,
}

impl Home {
    pub fn watch_flows(&self) -> watch::Receiver<()> {
        self.changes.flows.subscribe()
    }

    pub fn watch_services(&self) -> watch::Receiver<()> {
        self.changes.services.subscribe()
    }

    /// Signals that a job has entered the queue.
    pub fn watch_admissions(&self) -> watch::Receiver<()> {
        self.changes.admissions.subscribe()
    }

    /// Signals that some task has got its result, or has ended without one.
    pub fn watch_tasks(&self) -> watch::Receiver<()> {
        self.changes.tasks.subscribe()
    }
}

impl Changes {
    pub(super) fn on_event(&self, event: &JobEvent) {
        if matches!(event, JobEvent::Admitted { .. }) {
            self.admissions.send_replace(());
        }
        if matches!(
            event,
            JobEvent::Agreed { .. }
                | JobEvent::Final { .. }
                | JobEvent::Checkpoint { .. }
                | JobEvent::Unsettled { .. }
                | JobEvent::UnsettledRange { .. }
                | JobEvent::Finished { .. }
        ) {
            self.tasks.send_replace(());
        }
    }

    /// The node has taken the whole state from another member.
    pub(super) fn on_snapshot(&self) {
        self.flows.send_replace(());
        self.services.send_replace(());
        self.tasks.send_replace(());
    }
}
