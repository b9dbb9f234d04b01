//! The home accepted a sealed order. The order goes on the ledger before anyone can know which
//! nodes will run it.

use crate::{Effect, Work, state::Timer, step::StepContext};
use identity::Signed;
use protocol::{Job, JobId};

impl Work {
    pub(crate) fn on_seal(&mut self, order: Signed<Job>, step: &mut StepContext<'_>) {
        let job = order.payload.id();
        if self.admit(order, None, step) {
            self.request_draw(job, step);
        }
    }

    /// Requests the draw of an order that still needs one; a sealed order goes on the ledger first.
    /// Repeats the request until the order is drawn or has ended.
    pub(crate) fn request_draw(&mut self, job: JobId, step: &mut StepContext<'_>) {
        self.stop_draw_requests(job);
        let again = step.now.after_ms(self.config.republish_ms);
        let Some(record) = self.jobs.get_mut(&job) else { return };
        if record.awaits_draw() {
            record.order_retry_at = Some(again);
            self.timers.set(again, Timer::Order(job));
            step.effect(match record.order.payload.is_ordered_first() {
                false => Effect::Draw { job },
                true => Effect::Order(Box::new(record.order.clone())),
            });
        }
    }

    /// Stops requesting the draw of an order.
    pub(crate) fn stop_draw_requests(&mut self, job: JobId) {
        let Some(record) = self.jobs.get_mut(&job) else { return };
        if let Some(again) = record.order_retry_at.take() {
            self.timers.remove(again, Timer::Order(job));
        }
    }
}
