//! `accounts_bench TASKS TASKS_PER_BILL DIR` writes the statement of that many tasks and its genesis into
//! `DIR`. It prints the milliseconds from the stored entries to the file, for the bench `accounts`.

use identity::{Digest, Signed, canonical};
use protocol::{
    Job, Params, TaskIndex, Time,
    accounts::{Amount, Bill, Entry, Item, Period, StatementHead, StatementWriter},
    limits,
};
use sim::{
    Random,
    world::{Polity, Setting, World},
};
use std::{env, error::Error, fs, path::Path, time::Instant};

const JOB_TASKS: u32 = 10_000;

fn main() -> Result<(), Box<dyn Error>> {
    let args: Vec<_> = env::args().skip(1).collect();
    let [tasks, per_bill, dir] = args.as_slice() else {
        return Err("usage: accounts_bench TASKS TASKS_PER_BILL DIR".into());
    };
    let polity = Polity::found(4, 4, Params::default(), Time(0));
    let stored = bills(&polity, tasks.parse()?, per_bill.parse()?);

    let start = Instant::now();
    let period = Period { from: Time(0), until: Time(31 * 86_400_000) };
    let mut writer = StatementWriter::new(StatementHead {
        genesis: polity.genesis.clone(),
        hand_overs: Vec::new(),
        membership: None,
        owner: polity.owners[1].public(),
        other: polity.owners[0].public(),
        period,
    });
    for entry in &stored {
        writer.push(&canonical::decode(entry, limits::MESSAGE_BYTES)?);
    }
    let dir = Path::new(dir);
    fs::write(dir.join("statement.polity"), writer.finish(period.until, &polity.nodes[1]))?;
    println!("{}", start.elapsed().as_millis());
    Ok(fs::write(dir.join("genesis.polity"), polity.genesis.encode())?)
}

/// The encoded bills of owner 1 to owner 0.
fn bills(polity: &Polity, tasks: u32, per_bill: usize) -> Vec<Vec<u8>> {
    let mut job = World::new(Setting::calm(0)).run().receipts.remove(0).0.body.order.payload;
    job.terms.price = Some(Amount::from_units(20));
    let (network, mut random, mut stored) = (polity.network(), Random::new(0), Vec::new());
    let [debtor, creditor] = [0, 1].map(|owner| polity.owners[owner].public());
    for first in (0..tasks).step_by(JOB_TASKS as usize) {
        let (nonce, tasks) = (Digest::plain(&first.to_be_bytes()), JOB_TASKS.min(tasks - first));
        let job = Job { network, nonce, tasks, ..job.clone() };
        let all: Vec<_> =
            (0..tasks).map(|n| (TaskIndex(n), random.below(job.limits.fuel))).collect();
        let (id, order) = (job.id(), Box::new(Signed::new(job, network, &polity.owners[0])));
        for chunk in all.chunks(per_bill) {
            let (node, tasks) = (polity.nodes[1].public(), vec![(id, chunk.to_vec())]);
            let item = Item::Tasks { order: order.clone(), node, tasks };
            let bill = Bill { debtor, creditor, time: Time(stored.len() as u64), item };
            let [debtor, creditor] = [0, 1].map(|node| bill.sign(network, &polity.nodes[node]));
            stored.push(canonical::encode(&Entry::Bill { bill, debtor, creditor }));
        }
    }
    stored
}
