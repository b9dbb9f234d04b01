//! A worker's records against a cheating home, restarts and damage.

use crate::{
    deliveries::Deliveries,
    incoming::{is_acceptable, stored_bytes},
    outbox::Usage,
    record_file::RecordFile,
};
use accounts::Accounts;
use identity::{Digest, NetworkId, SecretKey, Signed};
use objects::{Cid, Codec};
use protocol::{
    End, Height, Job, Kind, Limits, NoResult, Outcome, Placement, Scheduling, TaskIndex, Time,
    Verification,
    accounts::{Amount, Credit, Entry},
};
use std::{fs, path::Path, sync::Arc};

const NETWORK: NetworkId = NetworkId(Digest([0; 32]));
const FUEL: u64 = 1_000_000_000;
const NOW: Time = Time(5);
const EXPIRES: Time = Time(9);

/// Each task costs 1, and the debtor has a credit of 2.
struct Worker {
    key: SecretKey,
    order: Arc<Signed<Job>>,
    accounts: Accounts,
    deliveries: Deliveries,
}

impl Worker {
    fn start(dir: &Path) -> Self {
        let [key, debtor] = [1, 2].map(|n| SecretKey::from_seed([n; 32]));
        let (cid, digest, me) = (Cid::of(Codec::Raw, b""), Digest([0; 32]), key.public());
        let job = Job {
            network: NETWORK,
            home: debtor.public(),
            program: cid,
            table: cid,
            tasks: 9,
            engine: digest,
            seed: digest,
            limits: Limits::default(),
            placement: Placement::Fast,
            verification: Verification::SINGLE,
            issued: Time(0),
            expires: EXPIRES,
            nonce: digest,
            terms: Scheduling { price: Some(Amount::from_units(1)), ..Scheduling::default() },
            kind: Kind::default(),
            owner: None,
            command: None,
        };
        let credit = Credit {
            debtor: debtor.public(),
            creditor: me,
            time: Time(0),
            limit: Some(Amount::from_units(2)),
        };
        let mut accounts = Accounts::new(me);
        accounts.post(&Entry::Credit(Signed::new(credit, NETWORK, &key)));
        let deliveries = Deliveries::open(dir, me, &mut accounts).unwrap();
        Self { key, order: Arc::new(Signed::new(job, NETWORK, &debtor)), accounts, deliveries }
    }

    fn reserve(&mut self, task: u32, now: Time) -> Result<(), NoResult> {
        let job = &self.order.payload;
        let outcome = Outcome {
            job: job.id(),
            task: TaskIndex(task),
            end: End::Exit(0),
            fuel: FUEL,
            fingerprint: job.engine,
            outputs: Vec::new(),
            stdout: job.table,
            stderr: job.table,
            logs: None,
        };
        self.deliveries.reserve(&mut self.accounts, &self.order, &outcome, 1, now)
    }

    fn run(&mut self, task: u32, is_revealed: bool) {
        let key = (self.order.payload.id(), TaskIndex(task));
        self.reserve(task, NOW).unwrap();
        if is_revealed {
            self.deliveries.reveal(&[key], (NOW, Height(1))).unwrap();
        }
        self.deliveries.release(&mut self.accounts, key);
    }

    fn usage(&self, task: u32, fuel: u64) -> Usage {
        Usage {
            order: (*self.order).clone(),
            node: self.key.public(),
            tasks: vec![(None, vec![(TaskIndex(task), fuel)])],
        }
    }

    fn bill(&self, usage: &Usage, signer: &SecretKey) -> Entry {
        let bill = usage.bill(self.key.public(), NOW);
        let signature = bill.sign(NETWORK, signer);
        Entry::Bill { bill, debtor: signature, creditor: signature }
    }

    fn confirms(&self, task: u32, fuel: u64, now: Time) -> bool {
        self.deliveries.confirms(&self.accounts, &self.usage(task, fuel), now)
    }
}

#[test]
fn withheld_outcomes_use_up_the_credit_also_after_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    let mut worker = Worker::start(dir.path());
    (0..5).for_each(|task| worker.run(task, task >= 3));
    worker.deliveries.prune(&worker.accounts, Time(99)).unwrap();
    for mut worker in [worker, Worker::start(dir.path())] {
        assert_eq!(worker.reserve(5, NOW), Err(NoResult::NoCredit));
        assert!(worker.confirms(4, FUEL, NOW));
    }
}

#[test]
fn a_home_cannot_bill_too_little_in_advance_or_twice() {
    let dir = tempfile::tempdir().unwrap();
    let mut worker = Worker::start(dir.path());
    worker.run(0, true);
    assert!(worker.confirms(0, FUEL, NOW));
    assert!(!worker.confirms(0, FUEL - 1, NOW) && !worker.confirms(0, 0, EXPIRES));
    assert!(!worker.confirms(1, 0, NOW) && worker.confirms(1, 0, EXPIRES));
    assert_eq!(worker.reserve(1, EXPIRES), Err(NoResult::Refused));

    let entry = worker.bill(&worker.usage(0, FUEL), &worker.key);
    worker.accounts.post(&entry);
    worker.deliveries.remove_billed(&entry);
    assert!(!worker.confirms(0, 0, EXPIRES));
    assert_eq!(worker.deliveries.oldest_open(NOW), None);
}

#[test]
fn a_billed_outcome_of_a_private_job_leaves_the_disk() {
    for restarts in [false, true] {
        let dir = tempfile::tempdir().unwrap();
        let mut worker = Worker::start(dir.path());
        Arc::make_mut(&mut worker.order).payload.kind = Kind::Private;
        let is_empty_after_pruning = |worker: &mut Worker| {
            worker.deliveries.prune(&worker.accounts, NOW).unwrap();
            fs::read(dir.path().join("deliveries.1")).unwrap().is_empty()
        };
        worker.run(0, true);
        assert!(!is_empty_after_pruning(&mut worker));

        let entry = worker.bill(&worker.usage(0, FUEL), &worker.key);
        worker.accounts.post(&entry);
        if restarts {
            worker.deliveries =
                Deliveries::open(dir.path(), worker.key.public(), &mut worker.accounts).unwrap();
        } else {
            worker.deliveries.remove_billed(&entry);
        }
        assert!(is_empty_after_pruning(&mut worker));
    }
}

#[test]
fn the_key_of_a_removed_machine_cannot_erase_a_debt() {
    let dir = tempfile::tempdir().unwrap();
    let (mut worker, removed) = (Worker::start(dir.path()), SecretKey::from_seed([3; 32]));
    let (me, gone) = (worker.key.public(), removed.public());
    let bill = |node, fuel| worker.bill(&Usage { node, ..worker.usage(0, fuel) }, &removed);
    let (in_advance, genuine, cheaper) = (bill(me, 0), bill(gone, FUEL), bill(gone, 0));
    for (entry, expected) in [(in_advance, false), (genuine, true), (cheaper, false)] {
        assert_eq!(is_acceptable(&entry, me, &worker.accounts, &|node| *node == me), expected);
        worker.accounts.post(&entry);
    }
}

#[test]
fn scattered_tasks_count_with_their_memory() {
    let dir = tempfile::tempdir().unwrap();
    let worker = Worker::start(dir.path());
    let [dense, scattered] = [1, 64].map(|step| {
        let tasks = vec![(None, (0..1_000).map(|n| (TaskIndex(n * step), 0)).collect())];
        stored_bytes(&[worker.bill(&Usage { tasks, ..worker.usage(0, 0) }, &worker.key)])
    });
    assert!(dense < 10_000 && scattered > 64_000, "{dense} and {scattered}");
}

#[test]
fn a_file_keeps_the_records_before_any_cut_or_changed_byte() {
    let dir = tempfile::tempdir().unwrap();
    let open = || {
        let mut all = Vec::new();
        let file = RecordFile::open(dir.path(), "a", &mut |_, record| {
            all.extend_from_slice(record);
            Ok(())
        });
        (file.unwrap(), all)
    };
    let (mut file, path) = (open().0, dir.path().join("a"));
    file.append_unsynced(vec![0]).unwrap();
    file.rewrite(&[vec![1]]).unwrap();
    let second = file.append(&[vec![2]]).unwrap()[0] as usize;
    let whole = fs::read(&path).unwrap();
    for at in second..whole.len() {
        let mut changed = whole.clone();
        changed[at] ^= 0x80;
        for damaged in [&whole[..at], &changed] {
            fs::write(&path, damaged).unwrap();
            open().0.append_unsynced(vec![3]).unwrap();
            assert_eq!(open().1, [1, 3]);
        }
    }
}
