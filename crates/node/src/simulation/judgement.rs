//! Shows and changes how the home of a simulated network judges the others.

use super::home::SimulatedHome;
use api::{ApiError, TrustChange, TrustInfo};
use node_trust::overview;
use protocol::trust::Opinion;
use trust::Input;

impl SimulatedHome {
    pub(super) fn trust(&self) -> TrustInfo {
        let (world, me) = (&self.world, self.status().owner);
        overview::summary(world.judge(), world.ledger().roster(), me, self.opinions.clone())
    }

    pub(super) fn change_trust(&mut self, change: TrustChange) -> Result<TrustInfo, ApiError> {
        let (by, time) = (self.status().owner, self.world.now());
        overview::check_change(&change, self.world.ledger().roster(), by)?;
        self.world.tell_judge(match change {
            TrustChange::Set { subject, grade } => {
                self.opinions.retain(|it| it.subject != subject);
                self.opinions.extend(grade.map(|grade| Opinion { by, subject, grade, time }));
                Input::Opinions(self.opinions.clone())
            }
            TrustChange::Block { owner, for_ms } => {
                Input::Block { owner, until: for_ms.map(|ms| time.after_ms(ms)) }
            }
            TrustChange::Unblock { owner } => Input::Unblock { owner, at: time },
        });
        Ok(self.trust())
    }
}
