//! Old names and phrases that standard terms have replaced do not come back.

use crate::{
    assert_rule, pages,
    source::{files, mentions, without_comment},
};

const DIRECTORIES: [&str; 6] = ["bench", "crates", "xtask", "examples", "fuzz", "stages"];

/// Identifiers with the term that is used instead.
const IDENTIFIERS: &[(&str, &str)] = &[
    ("Lineup", "QueueSnapshot"),
    ("Gift", "Assignment"),
    ("Race", "TaskAttempts"),
    ("Seat", "CandidateIndex"),
    ("Turn", "StepContext"),
    ("Station", "NodeState"),
    ("Shelf", "BatchStore"),
    ("Shipment", "PendingTx"),
    ("hungry", "jobs_to_schedule"),
    ("Disowned", "RejectedByLedger"),
    ("Passed", "Unavailable"),
    ("Misfit", "IneligibleReason"),
    ("Conduct", "NodeHistory or FaultInjection"),
    ("Desk", "StreamServer or TxValidator"),
    ("Room", "StreamLimits"),
    ("Places", "StreamPermits"),
    ("Lane", "WorkerPool"),
    ("Crew", "Parallel"),
    ("Keeper", "ShardManager"),
    ("Lend", "LendingQuota"),
    ("Book", "ShardRegistry or AddressBook"),
    ("Scratch", "TempStore"),
    ("Whereabouts", "ShardLocations or ProtectedObjectInfo"),
    ("Chore", "MaintenanceTask"),
    ("Stock", "StoreStats"),
    ("Voice", "LogClient"),
    ("Steward", "membership_controller"),
    ("Glance", "LogStatus"),
    ("Odd", "MemberFault"),
    ("Former", "PreviousCluster"),
    ("take_office", "start_leader_tasks"),
    ("Hub", "JobEventBus"),
    ("Post", "Messenger"),
    ("Letter", "InboundMessage"),
    ("Mail", "NodeMessage"),
    ("Sworn", "CommitmentLog"),
    ("Oath", "CommitmentRecord"),
    ("Withheld", "UnrevealedOutputs"),
    ("Heard", "PeerInfoCache"),
    ("Abouts", "PeerInfoProtocol"),
    ("Basis", "StartupContext"),
    ("Beside", "LoopbackStreams"),
    ("Hands", "Services"),
    ("Troubles", "JobErrors"),
    ("Notary", "SignatureVerifier"),
    ("AtOnce", "Immediate"),
    ("Quote", "ProvenLeaf"),
    ("Terms", "Scheduling"),
    ("Needs", "NodeRequirements"),
    ("Seconding", "Endorsement"),
    ("Wishes", "RunOptions"),
    ("Ways", "RunFlags"),
    ("Parcel", "NamedContent"),
    ("Patience", "WaitOptions"),
];

/// Files that may use old names.
const EXCEPTIONS: &[(&str, &str)] = &[
    ("crates/identity/src/lib.rs", "keeps released names as aliases"),
    ("crates/protocol/src/lib.rs", "keeps released names as aliases"),
    ("crates/protocol/src/port/mod.rs", "keeps released names as aliases"),
    ("crates/api/src/lib.rs", "keeps released names as aliases"),
    ("crates/api/tests/released.rs", "tests the released names"),
    ("xtask/tests/rules/words.rs", "lists them"),
];

/// Phrases of an earlier vocabulary, in comments and documents.
const PHRASES: &[(&str, &str)] = &[
    ("words and minds", "value crates and state machines"),
    ("the minds", "the state machines"),
    ("this room", "this crate"),
    ("the hands that", "the adapters that"),
    ("rules of the house", "project rules"),
    ("the mind alone", "the state machine alone"),
    ("takes office", "starts to lead"),
    ("its oaths", "its commitments"),
    ("letters to a node", "messages to a node"),
    ("the lot of block", "the random draw of block"),
    ("by lot", "at random"),
    ("at most so many", "at most this many"),
    ("type 'cargo", "run 'cargo"),
    ("type `cargo", "run `cargo"),
    ("type 'polity", "run 'polity"),
    ("type `polity", "run `polity"),
    ("is no part of", "is not part of"),
    ("are no part of", "are not part of"),
    ("are no quorum", "are not a quorum"),
];

#[test]
fn standard_terms_replace_old_identifiers() {
    let mut violations = Vec::new();
    for file in files(&DIRECTORIES) {
        if EXCEPTIONS.iter().any(|(path, _)| *path == file.path) {
            continue;
        }
        for (index, line) in file.text.lines().enumerate() {
            let code = without_strings(without_comment(line));
            for (old, new) in IDENTIFIERS {
                if mentions(&code, old) {
                    violations.push(format!("{}:{}: {old}", file.path, index + 1));
                    violations.push(format!("  use {new}"));
                }
            }
        }
    }
    assert_rule("Use the standard term:", violations);
}

#[test]
fn every_exception_is_needed() {
    let all = files(&DIRECTORIES);
    let uses = |path: &str| {
        let file = all.iter().find(|file| file.path == path);
        file.is_some_and(|file| IDENTIFIERS.iter().any(|(old, _)| mentions(&file.text, old)))
    };
    let unused = EXCEPTIONS.iter().filter(|(path, _)| !uses(path));
    let unused = unused.map(|(path, reason)| format!("{path}: {reason}")).collect();
    assert_rule("These files have no old names; remove them from the exceptions:", unused);
}

#[test]
fn comments_and_documents_use_plain_phrases() {
    let mut texts: Vec<(String, String)> =
        files(&DIRECTORIES).into_iter().map(|file| (file.path, file.text)).collect();
    for page in pages::below("") {
        texts.push((page.display().to_string(), pages::read(&page)));
    }
    let mut violations = Vec::new();
    for (path, text) in texts.iter().filter(|(path, _)| path != "xtask/tests/rules/words.rs") {
        let text = text.to_lowercase();
        for (old, new) in PHRASES.iter().filter(|(old, _)| text.contains(old)) {
            violations.push(format!("{path}: '{old}', use '{new}'"));
        }
    }
    assert_rule("Use the plain phrase:", violations);
}

/// A line of code without the text in quotes.
fn without_strings(code: &str) -> String {
    let mut parts = code.split('"').step_by(2);
    let first = parts.next().unwrap_or_default().to_string();
    parts.fold(first, |code, part| code + " " + part)
}

#[test]
fn names_in_strings_are_not_identifiers() {
    assert_eq!(without_strings(r#"f("Post", x)"#), "f( , x)");
    assert!(mentions(&without_strings(r#"let a: Post = "b";"#), "Post"));
}
