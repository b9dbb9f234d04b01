//! Amounts, and the credit that one owner gives to another.

#![allow(clippy::unwrap_used)]

#[path = "../../../../protocol/tests/fixture/mod.rs"]
mod fixture;

use accounts::{Accounts, Delivery};
use fixture::{
    accounts::{credit, day, licence, payment, replica, work},
    key,
};
use protocol::accounts::{Amount, Entry, Sum};

fn accounts(entries: &[Entry]) -> Accounts {
    let mut accounts = Accounts::new(key(2).public());
    entries.iter().for_each(|entry| accounts.post(entry));
    accounts
}

/// How many of these tasks, which cost 10 each, the machine delivers.
fn deliver(accounts: &mut Accounts, tasks: std::ops::Range<u32>, machines: usize) -> usize {
    let (debtor, amount, time) = (key(1).public(), Amount::from_units(10), day(5));
    let deliveries = tasks.map(|task| Delivery { debtor, replica: replica(task), amount, time });
    deliveries.filter(|delivery| accounts.deliver(*delivery, machines)).count()
}

#[test]
fn amounts_are_exact_and_anything_ambiguous_is_refused() {
    for text in ["0", "100", "0.000001", "10.05", "999999999999.999999"] {
        assert_eq!(text.parse::<Amount>().unwrap().to_string(), text);
    }
    for text in ["", "-1", "1,200", "1e3", "$5", "1.", "0.0000001", "1000000000000", "NaN", "٣"] {
        assert!(text.parse::<Amount>().is_err(), "{text}");
    }
    assert_eq!("-0.5".parse(), Ok(Sum(-500_000)));
    assert_eq!(Amount::from_units(20).for_fuel(1).millionths(), 1);
    assert_eq!(Amount::MAX.for_fuel(u64::MAX), Amount::MAX);
}

#[test]
fn a_balance_stays_exact_beyond_64_bits() {
    let entries: Vec<_> = (0..20).map(|on| licence(on, "999999999999.999999")).collect();
    assert_eq!(accounts(&entries).accounts()[0].balance.to_string(), "-19999999999999.99998");
}

#[test]
fn overlapping_bills_and_repeated_payments_count_once() {
    let entries = [work(1, 0..70), work(2, 60..80), payment(3, 5, "A"), payment(4, 5, "A")];
    let accounts = accounts(&entries);
    assert_eq!(accounts.accounts()[0].balance.to_string(), "795");
    assert!(accounts.repeats_line(&work(9, 79..81)) && !accounts.repeats_line(&work(9, 80..82)));
}

#[test]
fn work_stops_at_the_credit_and_goes_on_after_a_payment() {
    let (mut accounts, debtor) = (accounts(&[credit(0, Some(35))]), key(1).public());
    assert_eq!(deliver(&mut accounts, 0..9, 1), 3);
    assert_eq!(deliver(&mut accounts, 0..3, 1), 3, "a repeated delivery costs nothing");
    accounts.post(&work(6, 0..3));
    assert_eq!(accounts.account(debtor).unacknowledged, Sum::ZERO);
    assert!(!accounts.has_credit(debtor, 1), "the remaining 5 pay for no task");
    accounts.post(&payment(7, 20, "A"));
    assert!(accounts.has_credit(debtor, 1));
    assert_eq!(deliver(&mut accounts, 3..9, 1), 2);
}

#[test]
fn machines_share_the_credit_and_the_creditors_own_debt_does_not_raise_it() {
    let mut accounts = accounts(&[credit(0, Some(60)), licence(1, "1000")]);
    assert_eq!(deliver(&mut accounts, 0..9, 3), 2);
}

#[test]
fn only_a_later_credit_writes_off_unacknowledged_work() {
    let mut accounts = accounts(&[credit(1, Some(20))]);
    assert_eq!(deliver(&mut accounts, 0..9, 1), 2);
    for replayed in [credit(1, Some(20)), credit(0, None)] {
        accounts.post(&replayed);
        assert_eq!(deliver(&mut accounts, 2..9, 1), 0);
    }
    accounts.post(&credit(6, Some(20)));
    assert_eq!(accounts.deliveries().count(), 0);
    accounts.post(&credit(7, None));
    assert_eq!(deliver(&mut accounts, 2..9, 1), 7);
}
