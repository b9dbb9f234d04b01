//! What witnesses would have to compute, and what they could charge.

use super::{
    WitnessOptions,
    campaign::{prove_validators, read_if_present, unverified},
    original::OriginalJob,
    preconditions,
};
use crate::{DataDir, Exit, Failure, Session, job::layout};
use api::NodeApi;
use identity::PublicKey;
use protocol::{Witnesses, Witnessing, accounts::Amount};
use serde::Serialize;
use std::{collections::BTreeMap, path::Path};

#[derive(Debug, Default, Serialize)]
pub struct WitnessCost {
    /// The tasks without a majority.
    pub tasks: usize,
    /// For one run of each of them.
    pub fuel: u64,
    /// The names of the owners that may be asked, and so may get the inputs.
    pub owners: BTreeMap<PublicKey, String>,
    /// If all of these owners have to be asked.
    pub max_amount: Amount,
}

impl WitnessCost {
    /// The cost for a directory of results. Orders nothing, and changes no file.
    ///
    /// # Errors
    /// [`Exit::Refused`] if this user cannot have these results witnessed.
    pub async fn estimate(
        session: &Session<impl NodeApi>,
        data: &DataDir,
        dir: &Path,
        options: &WitnessOptions,
    ) -> Result<Self, Failure> {
        preconditions::refuse_guest(data)
            .map_err(|failure| Failure { exit: Exit::Refused, ..failure })?;
        let network = session.home.status.network;
        let originals = OriginalJob::read_all(dir, &dir.join(layout::RECEIPT), network, options)?;
        let mut witnesses = prove_validators(&session.node).await?;
        if let Some(bytes) = read_if_present(&dir.join(Witnesses::FILE_NAME))? {
            witnesses.receipts = Witnesses::decode(&bytes).map_err(unverified)?.receipts;
        }
        let states = OriginalJob::count_witnesses(&originals, &witnesses, network);
        Self::of(&originals, &states.map_err(unverified)?, session.home.owner(), options.price)
    }

    pub(super) fn of(
        originals: &[OriginalJob],
        states: &[Witnessing],
        me: PublicKey,
        price: Option<Amount>,
    ) -> Result<Self, Failure> {
        let mut cost = Self::default();
        for (original, state) in originals.iter().zip(states) {
            preconditions::check(original.job(), original.report.submitter, me, &state.validators)?;
            for (task, found) in state.short_of_majority() {
                let fuel = original.fuel[task];
                cost.tasks += 1;
                cost.fuel = cost.fuel.saturating_add(fuel);
                let owners = state.validators.seats.keys().filter(|key| original.is_open_to(key));
                for owner in owners.filter(|owner| !found.is_computed_by(owner)) {
                    let name = || state.names.get(owner).cloned().unwrap_or_default();
                    cost.owners.entry(*owner).or_insert_with(name);
                    if let Some(price) = price.filter(|_| *owner != me) {
                        cost.max_amount = cost.max_amount.saturating_add(price.for_fuel(fuel));
                    }
                }
            }
        }
        Ok(cost)
    }

    pub fn include(&mut self, other: Self) {
        self.tasks += other.tasks;
        self.fuel = self.fuel.saturating_add(other.fuel);
        self.owners.extend(other.owners);
        self.max_amount = self.max_amount.saturating_add(other.max_amount);
    }
}
