//! A home that shows some nodes no set of commitments, and skips them as if they were lost.

use identity::PublicKey;
use node_core::home::HomeFaultInjection;
use protocol::ToWorker;

pub(super) struct Withholding;

impl HomeFaultInjection for Withholding {
    fn message_to_send(&self, to: &PublicKey, honest: ToWorker) -> Option<ToWorker> {
        let is_withheld = matches!(honest, ToWorker::Sets { .. }) && to.0[0].is_multiple_of(2);
        (!is_withheld).then_some(honest)
    }
}
