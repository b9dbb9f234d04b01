//! An owner holds capacity back for a submitter, or releases it.

use crate::{
    Reservation, Work,
    queue::reservation::{NAME, RESERVATIONS},
    state::Timer,
    step::StepContext,
};
use identity::PublicKey;

impl Work {
    pub(crate) fn on_reserve(
        &mut self,
        id: &str,
        reservation: Option<Reservation>,
        step: &mut StepContext<'_>,
    ) {
        let id: String = id.chars().take(NAME).collect();
        let Some(reservation) = reservation else { return self.end_reservation(&id, step) };
        let is_invalid = reservation.check(step.now).is_err();
        let is_new = !self.reservations.contains_key(&id);
        let is_over_bounds = is_new && self.reservations.len() >= RESERVATIONS;
        // Members of earlier versions, which cannot read heartbeats, drop a reservation even if its
        // replacement is refused. All members must compute the same state.
        if !(is_invalid || is_over_bounds) || !self.heartbeats {
            self.end_reservation(&id, step);
        }
        if is_invalid {
            self.counts.malformed += 1;
        } else if is_over_bounds {
            self.counts.over_bounds += 1;
        } else {
            self.timers.set(reservation.until, Timer::Reservation);
            self.reservations.insert(id, reservation);
        }
    }

    /// Removes all reservations that have ended.
    pub(crate) fn on_reservations_end(&mut self, step: &mut StepContext<'_>) {
        let ended = self.reservations.iter().filter(|(_, kept)| kept.until <= step.now);
        let ended: Vec<_> = ended.map(|(id, _)| id.clone()).collect();
        for id in ended {
            self.end_reservation(&id, step);
        }
    }

    fn end_reservation(&mut self, id: &str, step: &mut StepContext<'_>) {
        let Some(ended) = self.reservations.remove(id) else { return };
        if !self.reservations.values().any(|kept| kept.until == ended.until) {
            self.timers.remove(ended.until, Timer::Reservation);
        }
        let nodes: Vec<PublicKey> = ended.nodes.into_iter().collect();
        step.free_nodes.extend(nodes);
    }
}
