//! A node disconnected. It may return in a moment, so its replicas are not lost yet.

use crate::{Work, state::Timer, step::StepContext};
use identity::PublicKey;

impl Work {
    pub(crate) fn on_disconnected(&mut self, node: PublicKey, step: &mut StepContext<'_>) {
        let until = step.now.after_ms(self.config.grace_ms);
        if self.workers.disconnect(&node, until) {
            self.timers.set(until, Timer::Away(node));
        }
        self.forget_boot(node, step);
    }
}
