//! Asks the other validators how this one has voted, because its journal may be an old copy
//! (decision 104), and answers their questions.
//!
//! A question is an empty message. An answer is an [`Answer`] in the engine's encoding.

use crate::{
    convert::{self, Finalized, Key},
    scaled_runtime::Runtime,
    scheme::Scheme,
};
use bytes::Bytes;
use commonware_actor::Feedback;
use commonware_codec::{Decode, Encode, MaxEncodeSize, RangeCfg};
use commonware_consensus::{
    Epochable, Reporter, Viewable,
    simplex::types::{self, Activity, Attributable, Subject},
    types::{Epoch, Participant, View},
};
use commonware_cryptography::{
    Digest,
    certificate::{Scheme as _, Verifier},
    sha256,
};
use commonware_macros::select;
use commonware_p2p::{Receiver, Recipients, Sender};
use commonware_parallel::Sequential;
use commonware_utils::{ordered::Quorum, sync::Mutex};
use protocol::Certificate;
use rand_core::CryptoRng;
use std::{collections::BTreeMap, pin::pin, sync::Arc, time::Duration};
use tokio::sync::oneshot;

type Vote = types::Vote<Scheme, sha256::Digest>;
/// The newest certificate of a final block, and the asker's votes in later views.
pub(crate) type Answer = (Option<Finalized>, Vec<Vote>);

/// An answer without a certificate or votes.
pub(crate) const EMPTY_ANSWER: Bytes = Bytes::from_static(&[0, 0]);
/// The maximum number of votes in an answer. A view has at most two of each validator.
const MAX_VOTES: usize = 256;
/// The maximum size of an answer without its certificate: the votes, their number, and a flag.
pub(crate) const VOTES_BYTES: usize = MAX_VOTES * Vote::MAX_ENCODE_SIZE + 3;
/// Time between questions to a validator that has not answered, until voting starts.
const ASK_INTERVAL: Duration = Duration::from_millis(50);
const LATE_ASK_INTERVAL: Duration = Duration::from_secs(2);
/// Once a quorum has answered, the others are asked this many more times before voting starts. The
/// quorum may include a liar, or a validator that is behind.
const EXTRA_ASKS: u32 = 10;

/// The task that asks and answers.
pub(crate) struct Recall {
    pub(crate) scheme: Scheme,
    pub(crate) epoch: Epoch,
    pub(crate) me: Key,
    pub(crate) seen: SeenVotes,
}

impl Recall {
    /// Tells `ready` when this validator may vote. Later answers still count.
    pub(crate) async fn run(
        self,
        mut context: impl Runtime,
        (mut sender, mut receiver): (impl Sender<PublicKey = Key>, impl Receiver<PublicKey = Key>),
        ready: oneshot::Sender<()>,
    ) -> String {
        let validators = self.scheme.participants();
        let mut silent: Vec<_> =
            validators.iter().filter(|key| **key != self.me).cloned().collect();
        let mut ready = Some(ready);
        let mut extra_asks = 0;
        let mut pause = pin!(context.sleep(Duration::ZERO));
        loop {
            if (silent.is_empty() || extra_asks > EXTRA_ASKS)
                && let Some(ready) = ready.take()
                && ready.send(()).is_err()
            {
                return "the engine has stopped".into();
            }
            let due = async {
                match silent.is_empty() {
                    true => futures::future::pending().await,
                    false => pause.as_mut().await,
                }
            };
            let received = select! {
                () = due => None,
                received = receiver.recv() => Some(received),
            };
            match received {
                None => {
                    sender.send(Recipients::Some(silent.clone()), Bytes::new(), true);
                    if silent.len() <= Certificate::tolerated_faults(validators.len()) {
                        extra_asks += 1;
                    }
                    let interval = if ready.is_some() { ASK_INTERVAL } else { LATE_ASK_INTERVAL };
                    pause.set(context.sleep(interval));
                }
                Some(Ok((peer, message))) if message.is_empty() => {
                    let asker = validators.index(&peer).expect("only validators have channels");
                    sender.send(Recipients::One(peer), self.seen.answer(asker).encode(), true);
                }
                Some(Ok((peer, answer))) if silent.contains(&peer) => {
                    // An invalid answer counts too: the liar could have sent an empty one.
                    silent.retain(|other| *other != peer);
                    match self.verify(&mut context, answer.into()) {
                        Some(answer) => self.scheme.earlier.lock().add(answer),
                        None => tracing::warn!(peer = %convert::public(&peer).short(),
                            "a validator sent invalid proof of earlier votes"),
                    }
                }
                Some(Ok(_repeated)) => {}
                Some(Err(error)) => return error.to_string(),
            }
        }
    }

    /// Accepts only signatures of this epoch, and only this validator's votes.
    fn verify(&self, random: &mut impl CryptoRng, answer: Bytes) -> Option<Answer> {
        let limits = (self.scheme.certificate_codec_config(), (RangeCfg::from(..=MAX_VOTES), ()));
        let (certificate, votes) = Answer::decode_cfg(answer, &limits).ok()?;
        let me = self.scheme.participants().index(&self.me)?;
        let mut proofs = Vec::from_iter(certificate.clone().map(Activity::Finalization));
        for vote in votes.iter().cloned() {
            proofs.push(match vote {
                Vote::Notarize(vote) if vote.signer() == me => Activity::Notarize(vote),
                Vote::Nullify(vote) if vote.signer() == me => Activity::Nullify(vote),
                Vote::Finalize(vote) if vote.signer() == me => Activity::Finalize(vote),
                _ => return None,
            });
        }
        let is_valid = proofs.iter().all(|proof| {
            proof.epoch() == self.epoch && proof.verify(random, &self.scheme, &Sequential)
        });
        is_valid.then_some((certificate, votes))
    }
}

/// What the answers prove about this validator's past.
///
/// A forbidden vote must stay forbidden: the engine writes a vote to skip a view to its journal only
/// at the first attempt.
#[derive(Debug, Default)]
pub(crate) struct EarlierVotes {
    /// Views up to this one are final, so the validator signs nothing in them.
    final_view: Option<View>,
    votes: Vec<Vote>,
}

impl EarlierVotes {
    fn add(&mut self, (certificate, votes): Answer) {
        self.final_view = self.final_view.max(certificate.as_ref().map(Viewable::view));
        self.votes.extend(votes);
    }

    pub(crate) fn is_forbidden<D: Digest>(&self, subject: Subject<'_, D>) -> bool {
        let contradicts = |earlier: &Vote| match (earlier, subject) {
            (Vote::Notarize(vote), Subject::Notarize { proposal }) => {
                vote.proposal.encode() != proposal.encode()
            }
            (Vote::Finalize(vote), Subject::Finalize { proposal }) => {
                vote.proposal.encode() != proposal.encode()
            }
            (Vote::Nullify(_), Subject::Finalize { .. })
            | (Vote::Finalize(_), Subject::Nullify { .. }) => true,
            _ => false,
        };
        self.final_view >= Some(subject.view())
            || self.votes.iter().filter(|vote| vote.view() == subject.view()).any(contradicts)
    }
}

/// Collects the answers from the engine's activity. The asker checks the signatures.
#[derive(Clone, Default)]
pub(crate) struct SeenVotes(Arc<Mutex<Seen>>);

#[derive(Default)]
struct Seen {
    certificate: Option<Finalized>,
    votes: BTreeMap<Participant, Vec<Vote>>,
}

impl SeenVotes {
    pub(crate) fn certificate(&self) -> Option<Finalized> {
        self.0.lock().certificate.clone()
    }

    fn answer(&self, asker: Participant) -> Answer {
        let seen = self.0.lock();
        (seen.certificate.clone(), seen.votes.get(&asker).cloned().unwrap_or_default())
    }
}

impl Reporter for SeenVotes {
    type Activity = Activity<Scheme, sha256::Digest>;

    fn report(&mut self, activity: Self::Activity) -> Feedback {
        let mut seen = self.0.lock();
        if seen.certificate.as_ref().is_some_and(|newest| newest.view() >= activity.view()) {
            return Feedback::Ok;
        }
        let (signer, vote) = match activity {
            Activity::Notarize(vote) => (vote.signer(), Vote::Notarize(vote)),
            Activity::Nullify(vote) => (vote.signer(), Vote::Nullify(vote)),
            Activity::Finalize(vote) => (vote.signer(), Vote::Finalize(vote)),
            Activity::Finalization(certificate) => {
                for votes in seen.votes.values_mut() {
                    votes.retain(|vote| vote.view() > certificate.view());
                }
                seen.certificate = Some(certificate);
                return Feedback::Ok;
            }
            _ => return Feedback::Ok,
        };
        let votes = seen.votes.entry(signer).or_default();
        if votes.len() == MAX_VOTES {
            votes.remove(0);
        }
        votes.push(vote);
        Feedback::Ok
    }
}
