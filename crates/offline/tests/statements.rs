//! Statements of accounts: their files, forgeries, exports and differences.

use crate::fixture;
use fixture::{
    accounts::{bill, credit, day, licence, payment, recorded, signed, statement, work, writer},
    key, network, outcome,
};
use identity::{Digest, NetworkId, Sign, Signed, canonical};
use offline::{
    Exit,
    verify::{
        NetworkPins,
        statement::{Comparison, STATEMENT, StatementCheck, ValidStatement},
    },
};
use protocol::{
    Agreements, Outcome, PrivateTerms, Time,
    accounts::{Bill, Entry, RecordedWork, Sum},
};
use serde_json::{Value, json};
use std::{env, fs, path::PathBuf};

/// The second bill falls on the first instant of February, and repeats two tasks of January.
fn entries() -> Vec<Entry> {
    vec![
        credit(0, Some(500)),
        Entry::Recorded(recorded().into()),
        work(3, 0..5),
        licence(4, "1.234"),
        payment(20, 30, "=HYPERLINK(\"x\"); date:1999-01-01, Müller"),
        work(31, 3..8),
    ]
}

fn pins() -> NetworkPins {
    NetworkPins::one(network(), "the test")
}

fn valid(bytes: &[u8]) -> ValidStatement {
    ValidStatement::verify(bytes, &pins()).unwrap()
}

fn assert_refused(bytes: &[u8], cause: &str) {
    let reason = ValidStatement::verify(bytes, &pins()).unwrap_err();
    assert!(reason.contains(cause), "{cause}: {reason}");
}

fn compare(first: &[u8], second: &[u8]) -> Value {
    Comparison::new(&valid(first), &valid(second)).unwrap().json()
}

fn files() -> Vec<(&'static str, Vec<u8>)> {
    let bytes = statement(2, 0..59, &entries());
    let exports = valid(&bytes).exports().map(|(name, text)| (name, text.into_bytes()));
    exports.into_iter().chain([(STATEMENT, bytes)]).collect()
}

#[test]
fn the_file_and_its_exports_match_the_golden_files() {
    let dir = PathBuf::from(env::var("CARGO_MANIFEST_DIR").unwrap()).join("tests/golden");
    for (name, bytes) in files() {
        if env::var_os("UPDATE_GOLDEN").is_some() {
            fs::write(dir.join(name), &bytes).unwrap();
        }
        assert!(fs::read(dir.join(name)).unwrap() == bytes, "{name} has changed");
    }
}

#[test]
fn both_sides_agree_and_each_month_continues_the_one_before() {
    let [january, february] = [0..31, 31..59].map(|days| statement(2, days, &entries()));
    let report = valid(&february).json();
    assert_eq!([&report["opening"], &report["closing"]], ["18.766", "48.766"]);
    assert_eq!(report["provided"]["tasks"], 3);
    for other in [february, statement(1, 0..31, &entries()), statement(1, 4..32, &entries())] {
        assert_eq!(compare(&january, &other)["agree"], true);
    }
    assert!(compare(&january, &january)["caveats"].to_string().contains("one owner wrote both"));
}

#[test]
fn a_difference_names_its_tasks() {
    let ours = statement(2, 0..31, &[work(3, 0..5)]);
    let theirs = statement(1, 0..31, &[work(3, 0..3), payment(4, 7, "A")]);
    let text = Comparison::new(&valid(&ours), &valid(&theirs)).unwrap().text();
    for part in ["only in the first: 20 for 2 tasks", "(3, 4)", "second: 7 for payment A"] {
        assert!(text.contains(part), "{text}");
    }
    let again = compare(&ours, &statement(2, 31..59, &[work(40, 4..6)]));
    assert_eq!(again["differences"][0]["cause"], "in_two_periods");
    assert_eq!(again["differences"][0]["tasks"], json!([4]));
    assert_eq!(compare(&ours, &statement(2, 31..59, &[]))["exit"], 123, "a false opening balance");
}

#[test]
fn an_entry_without_its_proof_fails_the_statement() {
    let Entry::Bill { debtor, .. } = work(3, 0..5) else { unreachable!() };
    let inflated = bill(3, 0..5, 900_000_000);
    let creditor = inflated.sign(network(), &key(102));
    let changed = |change: fn(&mut RecordedWork)| {
        let mut work = recorded();
        change(&mut work);
        Entry::Recorded(work.into())
    };
    let reversed = Bill { debtor: key(2).public(), creditor: key(1).public(), ..bill(3, 0..5, 1) };
    let forgeries = [
        (Entry::Bill { bill: inflated, debtor, creditor }, "signature"),
        (signed(bill(3, 0..5, 1), 102, 102), "is not a node of"),
        (signed(reversed, 102, 101), "is not a node of"),
        (signed(bill(3, 0..5, u64::MAX), 101, 102), "more fuel than its order allows"),
        (signed(bill(3, 99..101, 1), 101, 102), "the order has no task 100"),
        (changed(|work| work.outcomes[0].fuel += 1), "no such agreed outcome"),
        (changed(|work| work.outcomes[0] = outcome(1)), "no such agreed outcome"),
        (changed(|work| work.part.header.time = day(9)), ""),
        (changed(|work| work.part.agreements.tasks.truncate(1)), ""),
        (payment(3, 1, "A\n    assets:bank  9"), "printable"),
    ];
    for (entry, cause) in forgeries {
        assert_refused(&statement(2, 0..31, &[entry]), cause);
    }
}

#[test]
fn a_statement_says_whether_it_has_outcomes_of_a_private_job() {
    let job = fixture::order().payload;
    let (salt, public) = (Digest([1; 32]), Default::default());
    let terms = PrivateTerms { salt, program: job.program, seed: job.seed, public };
    let job = job.concealed_by(&fixture::table().with_private(Some(terms)));
    let outcome = Outcome { job: job.id(), ..outcome(0) };
    let replicas = [102, 105].map(|node| (node, outcome.clone()));
    let fixture::Statements { commits, reveals } =
        fixture::sign_statements_as(job.id(), 0, &replicas);
    let order = Signed::new(job, network(), &key(1));
    let mut agreements = Agreements { order, commits, reveals, ..fixture::agreements() };
    agreements.tasks.truncate(1);
    agreements.tasks[0].outcome = outcome.digest();
    let part = fixture::part_with(agreements);
    let private = RecordedWork { part, outcomes: vec![outcome], ..recorded() };
    for (recorded, expected) in [(private, true), (recorded(), false)] {
        let bytes = statement(2, 0..31, &[Entry::Recorded(recorded.into()), work(3, 0..5)]);
        assert_eq!(valid(&bytes).statement.has_private_outcomes, expected);
    }
}

/// A statement of January with these entries, whatever an honest writer would do with them.
fn forged(entries: &[Entry]) -> Vec<u8> {
    #[derive(serde::Serialize)]
    struct Seal {
        digest: Digest,
        opening: Sum,
        written: Time,
    }
    impl Sign for Seal {
        const DOMAIN: &'static str = "account statement";
    }
    let frame = |bytes: Vec<u8>| [(bytes.len() as u32).to_be_bytes().to_vec(), bytes].concat();
    let head = valid(&statement(2, 0..31, &[])).statement.head;
    let mut file = [b"POLITYA1".to_vec(), frame(canonical::encode(&head))].concat();
    file.extend(entries.iter().flat_map(|it| frame(canonical::encode(&(it, Vec::<u32>::new())))));
    let seal = Seal { digest: Digest::plain(&file), opening: Sum::ZERO, written: day(100) };
    [file, frame(canonical::encode(&Signed::new(seal, network(), &key(102))))].concat()
}

#[test]
fn a_lying_writer_and_a_damaged_file_are_found() {
    let mut good = forged(&[work(3, 0..5)]);
    valid(&good);
    assert_refused(&forged(&[work(3, 0..5), work(4, 4..6)]), "it counts task 4 of job");
    assert_refused(&forged(&[work(31, 0..5)]), "outside its period");
    let foreign = signed(Bill { debtor: key(3).public(), ..bill(3, 0..5, 1) }, 103, 102);
    assert_refused(&forged(&[foreign]), "the order is not the debtor's");
    assert_refused(&writer(2, 0..31).finish(day(40), &key(101)), "no node of its owner");
    let elsewhere = NetworkPins::one(NetworkId(Digest([1; 32])), "the test");
    assert!(ValidStatement::verify(&good, &elsewhere).unwrap_err().contains("not from the pinned"));
    assert_refused(&good[..good.len() - 1], "cut short");
    for at in (0..good.len()).step_by(11) {
        good[at] ^= 1;
        assert_refused(&good, "");
        good[at] ^= 1;
    }
}

#[test]
fn an_edited_export_fails_and_other_line_ends_do_not() {
    let dir = tempfile::tempdir().unwrap();
    files().iter().for_each(|(name, bytes)| fs::write(dir.path().join(name), bytes).unwrap());
    let (path, csv) = (StatementCheck::find(dir.path()).unwrap(), dir.path().join("statement.csv"));
    let text = fs::read_to_string(&csv).unwrap();
    assert!(text.contains("\"'=HYPERLINK"), "{text}");
    let check = |content: String| {
        fs::write(&csv, content).unwrap();
        StatementCheck::new(&path, Some(dir.path()), &pins()).unwrap()
    };
    assert_eq!(check(text.replace('\n', "\r\n").replace('\u{feff}', "")).exit(), Exit::Success);
    assert!(check(text.replace(",50,", ",500,")).result.unwrap_err().starts_with("line 4 of"));
    assert_eq!(check(text + "1970-02-02,,,job\n").exit(), Exit::Unverified);
}
