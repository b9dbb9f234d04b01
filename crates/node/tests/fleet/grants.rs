//! Rights that are passed on offline, used through a node's API, and revoked.

use super::test_fleet::{TestFleet, job_of};
use crate::test_network::{CommandOutput, NOTHING, assert_refused, polity, until};
use std::{fs, path::Path};

/// Somebody with a key and without a node.
struct Holder<'a> {
    dir: &'a Path,
    name: &'a str,
}

impl Holder<'_> {
    fn polity(&self, args: &[&str]) -> CommandOutput {
        polity(self.dir, &[args, &["--data", self.name]].concat())
    }

    fn key(&self) -> String {
        self.polity(&["key", "show", "--json"]).ok().json()["owner"].as_str().unwrap().into()
    }

    fn accept(&self, line: &str, options: &[&str]) -> CommandOutput {
        fs::write(self.dir.join("grant.txt"), line).unwrap();
        self.polity(&[&["grant", "accept", "grant.txt"], options].concat())
    }
}

#[test]
fn a_right_that_was_narrowed_offline_works_until_it_is_revoked() {
    let mut fleet = TestFleet::start(4);
    let dir = fleet.dir.path().to_path_buf();
    fs::write(dir.join("nothing.wasm"), wat::parse_str(NOTHING).unwrap()).unwrap();
    let [ana, ben] = ["ana", "ben"].map(|name| Holder { dir: &dir, name });
    let for_ana = ["grant", &ana.key(), "--may", "run", "--label", "site=odd", "--until", "2d"];
    let first = fleet.polity(&for_ana).ok().out;
    assert_refused(ben.accept(&first, &[]), "has no key");
    let for_ben = ["grant", &ben.key(), "--may", "run"];
    assert_refused(ben.accept(&first, &[]), "not for you");

    // Ana's directory knows no node.
    ana.accept(&first, &[]).ok();
    let pass_on = |options: &[&str]| ana.polity(&[&for_ben[..], options].concat());
    assert_refused(pass_on(&["--until", "3d"]), "wider");
    assert_refused(pass_on(&["--label", "site=even"]), "wider");
    let second = pass_on(&["--label", "name=n3"]).ok().out;
    let api = fleet.node(0).api_addr().to_string();
    ben.accept(&second, &["--api", &api]).ok();

    let run = ["run", "nothing.wasm", "--all-nodes", "--json"];
    let done = ben.polity(&[&run[..], &["-o", "done"]].concat()).ok();
    assert_eq!(fleet.states_in(&done.json()), ["-", "-", "-", "completed"]);
    let verified = ben.polity(&["verify", "done", "--json"]).ok().json();
    assert_eq!(verified["submitter"], ben.key());
    assert_eq!(verified["grants"][0].as_array().unwrap().len(), 2);
    assert_refused(
        ben.polity(&[&run[..], &["--label", "name=n1"]].concat()),
        "you may command none",
    );
    // The operator has granted the shell to the owner alone.
    let shell = ben.polity(&["run", "--all-nodes", "--native", "/bin/sh", "--json"]);
    assert_eq!(fleet.states_in(&shell.json())[3], "refused");
    assert_refused(ben.polity(&["invite"]), "does not allow managing");
    assert_refused(
        ben.polity(&["unpin", verified["program"].as_str().unwrap()]),
        "your grant does not allow",
    );

    fleet.kill(3);
    fleet.wait_for_online(3);
    let pending = job_of(&ben.polity(&[&run[..], &["--detach"]].concat()).ok());
    let of_owner = fleet.polity(&[&run[..], &["--label", "name=n3", "--detach"]].concat()).ok();
    assert_refused(ben.polity(&["job", "cancel", &job_of(&of_owner)]), "not yours");
    fleet.polity(&["grant", "revoke", &ana.key()]).ok();
    assert_eq!(fleet.states_in(&fleet.describe(&pending))[3], "not_run");
    assert_refused(ben.polity(&run), "was revoked");
    assert_eq!(fleet.polity(&["grant", "list", "--json"]).ok().json()[0]["state"], "revoked");

    // The device runs commands in their order, so it has passed over the revoked one by then.
    fleet.restart(3);
    until("the owner's command", || {
        (fleet.states_in(&fleet.describe(&job_of(&of_owner)))[3] == "completed").then_some(())
    });
    assert_eq!(fleet.states_in(&fleet.describe(&pending))[3], "not_run");
}
