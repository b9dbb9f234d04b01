//! An owner creates a recovery key and rotates its key. A thief steals the new key and tries to
//! keep it, while the owner recovers.

use super::{Event, World};
use identity::{Digest, SecretKey, Signed};
use ledger::Ledger;
use protocol::{Job, JobId, KeyChange, KeyPurpose, Placement, Tx};
use work::Input;

/// Pause before owner and thief look at the ledger again.
const RETRY_MS: u64 = 700;
/// The owner whose key is stolen. It is honest, and has a job.
const VICTIM: usize = 0;

fn key(name: &str) -> SecretKey {
    SecretKey::from_seed(Digest::of("polity sim theft", &[name.as_bytes()]).0)
}

impl World {
    /// Takes the next step that the ledger allows.
    pub(super) fn advance_theft(&mut self) {
        let (first, ledger) = (self.polity.owners[VICTIM].clone(), self.chain.tip().clone());
        let (owner, thief) = (first.public(), self.nodes.len() - 1);
        let change = |purpose, new: &str, by: &SecretKey| {
            Tx::Key(Box::new(KeyChange::sign(owner, purpose, &key(new), ledger.network(), by)))
        };
        if self.is_key_recovered(&ledger) {
            assert_eq!(
                ledger.recovery_keys(&owner),
                [key("drawer").public()],
                "the thief has a key"
            );
            for stolen in [first, key("stolen"), key("thief"), key("drawer of the thief")] {
                let order = Tx::Order(Box::new(self.backdated_order(&stolen)));
                for tx in [order, change(KeyPurpose::Revocation, "late", &stolen)] {
                    let checked = ledger::CheckedTx::new(tx.clone(), ledger.network());
                    let checked = checked.expect("the thief signs correctly");
                    assert!(ledger.check_tx(&checked, self.now).is_err(), "a stolen key signs");
                    self.submit(thief, tx);
                }
            }
            if ledger.owner_of_key(&key("thief").public()).is_some() {
                self.statistics.count("keys that a thief had replaced");
            }
            self.unfinished_scenarios -= 1;
            return self.statistics.count("recovered keys");
        }
        self.schedule(RETRY_MS, Event::Theft);
        if ledger.recovery_keys(&owner).is_empty() {
            self.submit(VICTIM, change(KeyPurpose::Recovery, "drawer", &first));
        } else if ledger.present_key(&owner) == owner {
            self.submit(VICTIM, change(KeyPurpose::Rotation, "stolen", &first));
        } else {
            self.submit(thief, change(KeyPurpose::Recovery, "drawer of the thief", &key("stolen")));
            self.submit(thief, change(KeyPurpose::Rotation, "thief", &key("stolen")));
            if self.random.chance(50) {
                self.submit(VICTIM, change(KeyPurpose::Revocation, "recovered", &key("drawer")));
            }
        }
    }

    fn is_key_recovered(&self, ledger: &Ledger) -> bool {
        ledger.present_key(&self.polity.owners[VICTIM].public()) == key("recovered").public()
    }

    /// A sealed order of the victim that claims to be older than every change of keys.
    fn backdated_order(&self, key: &SecretKey) -> Signed<Job> {
        let (order, _) = self.polity.order(usize::MAX, &self.setting.plans[0], super::BEGIN);
        let owner = Some(order.by).filter(|owner| *owner != key.public());
        let job = Job { owner, placement: Placement::Sealed, ..order.payload };
        Signed::new(job, self.polity.network(), key)
    }

    /// Signs an order again if its owner has a newer key, as the ledger of its home says. `None` while
    /// only the thief has the owner's key.
    pub(super) fn with_present_key(&self, home: usize, order: Signed<Job>) -> Option<Signed<Job>> {
        let present = self.nodes[home].ledger.present_key(&order.by);
        if present == order.by {
            return Some(order);
        }
        let key =
            ["stolen", "recovered"].map(key).into_iter().find(|key| key.public() == present)?;
        Some(Signed::new(
            Job { owner: Some(order.by), ..order.payload },
            self.polity.network(),
            &key,
        ))
    }

    /// Lets a home cancel the jobs for which its ledger takes no further results.
    pub(super) fn cancel_revoked_jobs(&mut self, home: usize) {
        let node = &self.nodes[home];
        let jobs = node.home.iter().flat_map(|home| home.work.jobs());
        let revoked =
            jobs.filter(|(_, record)| node.ledger.check_order_is_live(record.order()).is_err());
        for job in revoked.map(|(job, _)| *job).collect::<Vec<_>>() {
            self.statistics.count("revoked jobs");
            self.submit_input(home, Input::Cancel { job });
        }
    }

    /// Whether the victim has revoked the key that signed a job.
    pub(super) fn is_revoked(&self, job: &JobId, ledger: &Ledger) -> bool {
        self.is_key_recovered(ledger)
            && self.jobs.get(job).is_some_and(|ordered| {
                ordered.plan.home == VICTIM && ordered.signer != key("recovered").public()
            })
    }

    /// Checks that nothing undoes a recovery, and that revoked jobs get no results.
    pub(super) fn check_keys(&self, before: &Ledger, after: &Ledger, txs: &[Tx]) {
        assert!(
            !self.is_key_recovered(before) || self.is_key_recovered(after),
            "the thief is back"
        );
        for tx in txs {
            if let Tx::Agree(agreements) = tx {
                let job = agreements.order.payload.id();
                assert!(!self.is_revoked(&job, before), "a revoked job gets a result");
            }
        }
    }
}
