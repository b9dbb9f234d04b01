//! Fixture: a bill for two tasks at the highest price.

use super::command::{job, key, network, order};
use protocol::{
    TaskIndex, Time,
    accounts::{Amount, Bill, Entry, Item},
};

pub(crate) fn entry() -> Entry {
    let mut order = Box::new(order());
    order.payload.terms.price = Some(Amount::MAX);
    let tasks = vec![(job(), vec![(TaskIndex(0), 7), (TaskIndex(1), u64::MAX)])];
    let item = Item::Tasks { order, node: key(102).public(), tasks };
    let bill = Bill { debtor: key(1).public(), creditor: key(2).public(), time: Time(9), item };
    let [debtor, creditor] = [101, 102].map(|node| bill.sign(network(), &key(node)));
    Entry::Bill { bill, debtor, creditor }
}
