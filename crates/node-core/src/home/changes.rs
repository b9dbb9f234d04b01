//! Wakes the tasks that wait for a change in the state of the home.

use protocol::JobEvent;
use tokio::sync::watch;

#[derive(Default)]
pub(crate) struct Changes {
    /// Some flow has changed.
    pub(crate) flows: watch::Sender<()>,
    /// Some service has changed.
    pub(crate) services: watch::Sender<()>,
    /// Some task has got its result, or has ended without one.
    pub(crate) tasks: watch::Sender<()>,
}

impl Changes {
    pub(super) fn on_event(&self, event: &JobEvent) {
        if matches!(
            event,
            JobEvent::Agreed { .. }
                | JobEvent::Final { .. }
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
