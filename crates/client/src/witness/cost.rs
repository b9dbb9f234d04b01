//! What witnesses would have to compute, and what they could charge.

use super::{
    WitnessOptions,
    original::OriginalJob,
    preconditions,
    receipts_file::{self, prove_validators, read_if_present, unusable},
};
use crate::{
    DataDir, Exit, Failure, Session,
    job::{layout, linux},
};
use api::{
    NodeApi,
    request::{call, list::ListLenders},
};
use identity::PublicKey;
use protocol::{Witnesses, Witnessing, accounts::Amount};
use serde::Serialize;
use std::{collections::BTreeMap, path::Path, time::Duration};

#[derive(Clone, Debug, Default, Serialize)]
pub struct WitnessCost {
    /// The tasks without a majority.
    pub tasks: usize,
    /// For one run of each of them.
    pub fuel: u64,
    /// The names of the owners that may be asked, and so may get the inputs.
    pub owners: BTreeMap<PublicKey, String>,
    /// If all of these owners have to be asked.
    pub max_amount: Amount,
    /// For Linux tasks: how long their jobs took.
    #[serde(skip)]
    pub took: Duration,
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
        let path = receipts_file::path_for(&originals, dir);
        if let Some(bytes) = read_if_present(&path)? {
            witnesses.receipts =
                Witnesses::decode(&bytes).map_err(|error| unusable(&path, &error))?.receipts;
        }
        let states = OriginalJob::count_witnesses(&originals, &witnesses, network);
        let states = states.map_err(|error| unusable(&path, &error))?;
        let me = session.home.owner();
        let mut cost = Self::of(&originals, &states, me, options.price)?;
        if cost.tasks == 0 || !OriginalJob::are_for_labs(&originals) {
            return Ok(cost);
        }
        linux::check_lending_versions(&session.node).await?;
        // The answer also renews the offers in the list of nodes.
        call(&session.node, ListLenders {}).await?;
        let nodes = session.node.nodes().await?;
        for (original, state) in originals.iter().zip(&states) {
            let ready = preconditions::ready_labs(original, state, me, &nodes)?;
            cost.owners.retain(|owner, _| ready.contains(owner));
            cost.took += Duration::from_millis(original.took_ms);
        }
        Ok(cost)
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
        self.took += other.took;
        self.fuel = self.fuel.saturating_add(other.fuel);
        self.owners.extend(other.owners);
        self.max_amount = self.max_amount.saturating_add(other.max_amount);
    }
}
