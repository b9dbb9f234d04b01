//! Checks contradicting votes of other validators and reports them as evidence.

use crate::{Event, convert, convert::Key, scheme::Scheme};
use commonware_actor::Feedback;
use commonware_consensus::{
    Reporter,
    simplex::{scheme::reporter::AttributableReporter, types::Activity},
};
use commonware_cryptography::sha256;
use commonware_parallel::Sequential;
use commonware_utils::ordered::Set;
use rand_core::CryptoRng;
use tokio::sync::mpsc;

type Observed = Activity<Scheme, sha256::Digest>;

/// Passes contradicting votes on to the engine's check of signatures. It drops all other activity,
/// because the check would cost one verification for each vote.
pub(crate) struct EvidenceReporter<R: CryptoRng + Send + 'static> {
    checked: AttributableReporter<R, Scheme, sha256::Digest, Sequential, EvidenceSender>,
}

impl<R: CryptoRng + Send + 'static> EvidenceReporter<R> {
    pub(crate) fn new(
        random: R,
        scheme: Scheme,
        validators: Set<Key>,
        events: mpsc::Sender<Event>,
    ) -> Self {
        let sender = EvidenceSender { validators, events };
        Self { checked: AttributableReporter::new(random, scheme, sender, Sequential, true) }
    }
}

impl<R: CryptoRng + Send + 'static> Clone for EvidenceReporter<R> {
    fn clone(&self) -> Self {
        Self { checked: self.checked.clone() }
    }
}

impl<R: CryptoRng + Send + 'static> Reporter for EvidenceReporter<R> {
    type Activity = Observed;

    fn report(&mut self, activity: Observed) -> Feedback {
        match convert::is_contradiction(&activity) {
            true => self.checked.report(activity),
            false => Feedback::Ok,
        }
    }
}

/// Sends contradictions with valid signatures to the events of consensus.
#[derive(Clone)]
struct EvidenceSender {
    validators: Set<Key>,
    events: mpsc::Sender<Event>,
}

impl Reporter for EvidenceSender {
    type Activity = Observed;

    fn report(&mut self, activity: Observed) -> Feedback {
        let Some(pair) = convert::contradiction(&activity, &self.validators) else {
            return Feedback::Ok;
        };
        tracing::warn!(validator = %pair.first.by.short(), view = pair.first.view, "a validator contradicts itself");
        match self.events.try_send(Event::Evidence(pair)) {
            Ok(()) => Feedback::Ok,
            Err(error) => {
                tracing::warn!(%error, "evidence was dropped");
                Feedback::Backoff
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::{keys, settings};
    use commonware_consensus::{
        simplex::types::{ConflictingNotarize, Notarize, Proposal},
        types::{Epoch, Round, View},
    };

    fn contradiction(signer: usize) -> (Observed, Observed, Scheme, Set<Key>) {
        let settings = settings(4);
        let scheme = convert::scheme(&settings, &keys(4)[signer]).unwrap();
        let round = Round::new(Epoch::new(0), View::new(5));
        let vote = |payload: u8| {
            let proposal = Proposal::new(round, View::new(4), sha256::Digest([payload; 32]));
            Notarize::sign(&scheme, proposal).unwrap()
        };
        let (one, other) = (vote(1), vote(2));
        let mut forged = other.clone();
        forged.attestation.signature = one.attestation.signature.clone();
        let pair = |b| Activity::ConflictingNotarize(ConflictingNotarize::new(one.clone(), b));
        let own = convert::scheme(&settings, &keys(4)[0]).unwrap();
        (pair(other), pair(forged), own, convert::validators(&settings.validators).unwrap())
    }

    #[test]
    fn two_votes_of_one_view_are_evidence_and_a_forged_one_is_not() {
        let (real, forged, scheme, validators) = contradiction(2);
        let (sender, mut events) = mpsc::channel(4);
        let mut reporter =
            EvidenceReporter::new(commonware_utils::test_rng(), scheme, validators.clone(), sender);
        reporter.report(forged);
        assert!(events.try_recv().is_err());
        reporter.report(real);
        let Ok(Event::Evidence(pair)) = events.try_recv() else { panic!("no evidence") };
        assert_eq!(pair.check(settings(4).network), Ok(convert::public(&validators[2])));
    }

    #[test]
    fn unreceived_evidence_does_not_stop_the_engine() {
        let (real, _, scheme, validators) = contradiction(1);
        let (sender, events) = mpsc::channel(1);
        let mut reporter =
            EvidenceReporter::new(commonware_utils::test_rng(), scheme, validators, sender);
        for _ in 0..3 {
            reporter.report(real.clone());
        }
        drop(events);
        reporter.report(real);
    }
}
