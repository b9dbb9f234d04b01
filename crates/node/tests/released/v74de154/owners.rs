//! Data of a network of four validators, Lab 0 to Lab 3, and of a guest of Lab 0.

use super::{RELEASE, Release, assert_has, assert_lists, id, text};
use crate::{
    released::{ORIGINAL_DIR, f90a517::owners as earlier, files, set_home, shapes},
    test_network::{CommandOutput, Node, POLITY, address_on, namespace::Namespace, until},
};
use links::{Links, Profile};
use serde_json::json;
use std::path::Path;

#[test]
fn old_validators_continue_with_all_that_they_have_stored() {
    check_validators(&RELEASE);
}

pub(in crate::released) fn check_validators(release: &Release) {
    let dir = release.unpacked("owners");
    let dir = dir.path();
    // The addresses of the nodes are in the genesis, so the test needs a loopback of its own.
    let namespace = Namespace::network_with_alias(dir, ORIGINAL_DIR);
    let labs = earlier::start(&namespace, dir);
    let guest = |line: &str| {
        let mut command = namespace.prefix().command(POLITY);
        set_home(&mut command, &dir.join("guest")).args(line.split(' '));
        CommandOutput::from(command.output().unwrap())
    };

    check_json_fields(release, &labs, &guest);
    check_jobs(&labs[0], dir);
    check_dataset(&labs, dir);
    check_trust(&labs);
    // The later checks run new jobs, which change the accounts.
    check_accounts(&labs, dir);
    check_guest(&labs[0], dir, &guest);
    earlier::check_and_stop(labs, dir, &id(dir, "job"));
}

fn check_json_fields(release: &Release, labs: &[Node], guest: &dyn Fn(&str) -> CommandOutput) {
    shapes::check(release.shapes.lines().filter(|line| line.contains(": ")), |call| {
        let (caller, line) = call.split_once(": ").unwrap();
        if caller == "guest" {
            return guest(&format!("{line} --json"));
        }
        let lab = labs.iter().find(|lab| lab.data.ends_with(caller)).unwrap();
        // The name of an owner has a space.
        match line.strip_prefix("trust describe ") {
            Some(owner) => lab.polity(&["trust", "describe", owner, "--json"]),
            None => lab.run(&format!("{line} --json")),
        }
    });
}

fn check_jobs(home: &Node, dir: &Path) {
    home.run("storage gc --grace 0s").ok();
    for name in ["private", "sealed", "priced"] {
        let again = format!("{name}-again");
        home.polity(&["job", "get", &id(dir, name), "-o", &again]).ok();
        assert_eq!(files(&dir.join(again)), files(&dir.join(name)), "{name}");
    }
    assert_eq!(text(dir.join("private-again/january.csv")), text(dir.join("visits/january.csv")));
}

#[test]
fn an_old_job_is_witnessed_after_the_labs_have_moved_apart() {
    let dir = RELEASE.unpacked("owners");
    let links = Links::new(&Profile::Near.links(4), 1).unwrap();
    let mut labs = Vec::new();
    let mut known: Vec<String> = Vec::new();
    for host in 0..4 {
        let address = address_on(&links, host);
        let mut args = vec!["--announce", address.as_str()];
        args.extend(known.iter().flat_map(|peer| ["--bootstrap", peer.as_str()]));
        let data = dir.path().join(format!("owner-{host}"));
        let mut lab = Node::up_on(links.host(host), &data, &args, None);
        let status = until("the lab's answer", || lab.status());
        let (_, id) = status["addresses"][0].as_str().unwrap().rsplit_once('/').unwrap();
        known.push(format!("{address}/p2p/{id}"));
        labs.push(lab);
    }
    labs.iter_mut().for_each(|lab| lab.ready(4));

    // This member is not the job's author.
    let member = &labs[2];
    let asked = member.run("witness sealed --inputs tool.wasm --json").ok();
    assert!(asked.err.contains("Asking"), "{asked:?}");
    assert_has(&asked.json(), json!({"witnessed": true, "tasks": 2}));
    assert_has(&member.run("verify sealed --json").ok().json(), json!({"verdict": "witnessed"}));
}

fn check_dataset(labs: &[Node], dir: &Path) {
    for (name, question) in [
        ("answer", "--count --epsilon 0.25"),
        ("checked", "--count --mean age:0..110 --epsilon 0.5 --checked"),
    ] {
        let again = format!("{name}-again");
        labs[0].run(&format!("dataset stats patients {question} -o {again}")).ok();
        assert_eq!(files(&dir.join(again)), files(&dir.join(name)), "{name}");
    }
    // The repeated answers have cost nothing.
    for site in &labs[..3] {
        let dataset = site.run("dataset describe patients --json").ok().json();
        assert_has(&dataset, json!({"epsilon_budget": "3", "epsilon_spent": "0.75"}));
        let approved = site.run("dataset approvals patients --json").ok().json();
        let logistic = json!({"learner": "logistic", "columns": ["age", "died"]});
        assert_lists(&approved["approvals"], logistic);
    }

    let fit = "dataset fit patients logistic --outcome died --features age -o fit --json";
    let fit = labs[0].run(fit).ok().json();
    assert_eq!(fit["rows"], 900, "{fit}");
    let terms = fit["coefficients"].as_array().unwrap().iter();
    let estimates: Vec<_> =
        terms.map(|term| format!("{:.4}", term["estimate"].as_f64().unwrap())).collect();
    assert_eq!(estimates, ["-3.4406", "0.0495"]);
}

fn check_trust(labs: &[Node]) {
    let [grader, graded] =
        [&labs[0], &labs[1]].map(|lab| lab.run("key show --json").ok().json()["owner"].clone());
    let trust = labs[0].run("trust list --json").ok().json();
    let opinion = json!({"by": grader, "subject": {"owner": graded}, "grade": 3});
    assert_lists(&trust["opinions"], opinion);
    assert_lists(&trust["owners"], json!({"name": "Lab 3", "status": {"reason": "blocked"}}));
}

fn check_accounts(labs: &[Node], dir: &Path) {
    let work = json!({"charged": "7.400344", "paid": "1.5"});
    let customer = json!({"balance": "-5.900344", "credit_received": "5000", "used": work});
    let provider = json!({"balance": "5.900344", "credit_given": "5000", "provided": work});
    for (lab, other, account, released) in
        [(&labs[0], "Lab 1", customer, "statement-0"), (&labs[1], "Lab 0", provider, "statement-1")]
    {
        let accounts = lab.run("account list --json").ok().json();
        assert_lists(&accounts, json!({"name": other, "account": account}));

        // A new statement has the same rows, with the price of each job and the payment's reference.
        let again = format!("{released}-again");
        let period = ["--since", "2026-01-01", "--until", "2036-01-01"];
        lab.polity(&[&["account", "statement", other, "-o", &again], &period[..]].concat()).ok();
        let rows = |name: &str| text(dir.join(name).join("statement.csv"));
        assert_eq!(rows(&again), rows(released));
    }
}

fn check_guest(host: &Node, dir: &Path, guest: &dyn Fn(&str) -> CommandOutput) {
    let grants = host.run("grant list --json").ok().json();
    let grant = json!({"may": ["submit"], "limits": {"budget": "100"}, "spent": "0.037018"});
    assert_lists(&grants, grant);
    let networks = guest("network list --json").ok().json();
    assert_lists(&networks, json!({"name": "north", "usage": {"budget_left": "99.962982"}}));
    let jobs = guest("job list --network north --json").ok().json();
    assert_eq!(jobs.as_array().unwrap().len(), 1, "{jobs}");
    guest(&format!("job get {} --network north -o guest-again", id(dir, "guest"))).ok();
    assert_eq!(files(&dir.join("guest-again")), files(&dir.join("guest-out")));

    // The file of the grant is still accepted, too.
    guest("network remove north").ok();
    guest("network add north guest.grant").ok();
    guest("run tool.wasm --arg args --fresh --network north -o guest-new").ok();
    guest("verify guest-new").ok();
}
