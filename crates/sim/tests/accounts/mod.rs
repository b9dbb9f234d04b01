//! Accounts among owners who cheat. Orders, outcomes and ledger proofs come from a simulated network.

#![allow(clippy::unwrap_used)]

mod market;
mod supply;

use market::Market;
use std::collections::BTreeSet;
use supply::Supply;

/// `ACCOUNT_SEEDS` sets the number of runs.
#[test]
fn nobody_honest_loses_more_than_the_credit_or_owes_for_work_that_was_not_done() {
    let seeds = std::env::var("ACCOUNT_SEEDS").map_or(1_000, |it| it.parse().unwrap());
    let supply = Supply::new();
    let happened: BTreeSet<_> = (0..seeds).flat_map(|it| Market::new(&supply, it).run()).collect();
    let expected = [
        "acknowledged",
        "billed twice",
        "declined",
        "forged credit",
        "forged payment",
        "inflated bill",
        "inflated outcome",
        "not delivered",
        "paid",
        "price changed",
        "proven by the ledger",
        "restarted",
        "restored",
        "statements agree",
        "understated bill",
        "unordered work",
        "withheld",
    ];
    assert_eq!(happened, expected.into());
}
