//! A world in which one owner has many machines.

use super::{BEGIN, Polity, Setting, World};
use crate::fleet::key;
use identity::{PublicKey, SecretKey};
use protocol::Tx;
use work::Config;

const ADMISSIONS_PER_BLOCK: usize = 100;

impl World {
    /// As [`Self::new`], but all nodes except the validators join as machines of the first owner,
    /// whose validator is the only home.
    pub fn with_cluster(setting: Setting, config: &Config) -> Self {
        let founders = setting.validators;
        let mut polity = Polity::found(founders, founders, setting.params.clone(), BEGIN);
        let mut admissions = Vec::new();
        for number in founders..setting.behaviours.len() {
            let machine = key("machine", number);
            admissions.push(polity.admission(&machine, &key("invitation", number)));
            polity.nodes.push(machine);
            polity.owners.push(polity.owners[0].clone());
        }
        let mut world = Self::with_homes(setting, polity, &[0].into(), config);
        for batch in admissions.chunks(ADMISSIONS_PER_BLOCK) {
            for admission in batch {
                world.submitted(0, Tx::Admit(admission.clone().into()));
            }
            world.make_block();
            assert!(world.chain.is_idle(), "one block admits the whole batch");
        }
        for node in &mut world.nodes {
            node.ledger = world.chain.tip().clone();
        }
        world.submit_roster(0);
        world
    }

    /// The keys of the nodes, in the order in which they joined.
    pub fn node_keys(&self) -> Vec<PublicKey> {
        self.polity.nodes.iter().map(SecretKey::public).collect()
    }
}
