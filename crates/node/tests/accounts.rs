//! Four owners use each other's machines, lose some of them, and end with statements that agree.

use crate::{
    services::cgi,
    test_network::{
        CommandOutput, Node, fast_blocks, found, free_port, inputs, program, until, up_all,
    },
};
use api::accounts::AccountInfo;
use protocol::{
    Params, RULES,
    accounts::{Account, Sum},
};
use serde_json::Value;
use std::{fs, path::Path, process::Command};

const SWEEP: &str = "run copy.wasm --each in/*.txt --arg {} --timeout 2m";
const CONFIRM: &str = r#"['sh', '-c', 'test "$POLITY_REFERENCE" = BANK-1']"#;

/// `@2` stands for the name of the second owner.
fn run(node: &Node, line: &str) -> CommandOutput {
    let words: Vec<_> = line.split(' ').map(|word| word.replace('@', "owner ")).collect();
    node.polity(&words.iter().map(String::as_str).collect::<Vec<_>>())
}

#[track_caller]
fn fails(output: CommandOutput, reason: &str) {
    let text = output.err.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(output.code != Some(0) && text.contains(reason), "{text}");
}

fn sweep(node: &Node, options: &str) -> CommandOutput {
    run(node, &format!("{SWEEP} {options} --fresh --json"))
}

fn cost(summary: &Value) -> Sum {
    let usage = summary["usage"].as_array().unwrap();
    usage.iter().map(|it| it["cost"].as_str().unwrap().parse::<Sum>().unwrap()).sum()
}

/// Waits until everything that the node has used is billed.
fn accounts(node: &Node) -> Vec<AccountInfo> {
    until("the bills", || {
        let all: Vec<AccountInfo> =
            serde_json::from_value(run(node, "account list --json").ok().json()).unwrap();
        all.iter().all(|it| it.unbilled_tasks == 0).then_some(all)
    })
}

fn account(node: &Node, other: usize) -> Account {
    let is_other = |it: &AccountInfo| it.name == format!("owner {other}");
    until("the account", || accounts(node).into_iter().find(is_other)).account
}

fn restart(nodes: &mut Vec<Node>, at: usize, meanwhile: impl FnOnce(&Path)) {
    let data = nodes.remove(at).kill();
    meanwhile(&data.join("accounts"));
    nodes.insert(at, Node::up(&data, &[], None));
    nodes.iter_mut().for_each(|node| node.ready(4));
}

#[test]
fn the_statements_of_four_owners_agree_after_jobs_flows_calls_and_kills() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    program(dir);
    inputs(dir, 12);
    let homes = found(dir, 4, 1, Params { rules: RULES, ..fast_blocks() });
    let seller = format!("price = 20\naccounts.confirm_payment = {CONFIRM}");
    for (home, config) in
        homes.iter().zip(["work.rounds = 1", &seller, "accounts.bill_wait_ms = 0"])
    {
        fs::write(home.join("config.toml"), config).unwrap();
    }
    let mut nodes = up_all(dir, &homes);
    nodes.iter_mut().for_each(|node| node.ready(4));

    let task = prices_and_budgets(&nodes);
    credit_and_payments(&mut nodes, task);
    let backup = fs::read(homes[3].join("accounts/entries.1")).unwrap();
    flow_and_licence(dir, &nodes);

    // A worker and the home die during a job.
    let job =
        run(&nodes[3], &format!("{SWEEP} --verify 4of4 --price 30 --fresh --detach")).ok().out;
    restart(&mut nodes, 1, |_| ());
    restart(&mut nodes, 3, |_| ());
    let summary = run(&nodes[3], &format!("job get {} --json", job.trim())).ok().json();
    let before = accounts(&nodes[3]);
    assert_eq!(before.iter().map(|it| it.account.used.charged).sum::<Sum>(), cost(&summary));

    // The home goes back to a backup, which lacks both its bills and its last job.
    let last = cost(&sweep(&nodes[3], "--verify single --owner @3 --price 40").ok().json());
    restart(&mut nodes, 3, |accounts| {
        fs::write(accounts.join("entries.1"), backup).unwrap();
        fs::remove_file(accounts.join("outbox.1")).unwrap();
    });
    let owed = before[2].account.used.charged + last;
    until("the ledger's proof", || (account(&nodes[3], 3).used.charged == owed).then_some(()));
    until("the lost bills", || (accounts(&nodes[3])[..2] == before[..2]).then_some(()));

    // A new machine has the whole account, and changes it for the other one too.
    let line = run(&nodes[1], "invite --mine").ok().out;
    let listen = format!("/ip4/127.0.0.1/udp/{}/quic-v1", free_port());
    let mut second =
        Node::up(&dir.join("second"), &["--join", "-", "--listen", &listen], Some(&line));
    second.ready(4);
    run(&second, "account settle @4 0.5 --reference INV-9").ok();
    until("equal accounts", || (accounts(&second) == accounts(&nodes[1])).then_some(()));
    compare_statements(dir, &nodes);
}

/// Returns the cost of a task at the price 1,000,000.
fn prices_and_budgets(nodes: &[Node]) -> Sum {
    let home = &nodes[0];
    let free = run(home, &format!("{SWEEP} --verify 4of4")).ok().err;
    assert!(free.contains("Fuel used: ") && !free.contains("cost"), "{free}");
    let used = account(home, 2).used;
    assert_eq!((used.tasks, used.charged), (12, Sum::ZERO));
    assert_eq!(account(&nodes[1], 1).provided, used);

    fails(sweep(home, "--budget 5"), "needs --price");
    fails(sweep(home, "--price 5 --budget 0"), "raise the budget");
    fails(sweep(home, "--price 19.99 --verify 4of4"), "price");
    let cheap = cost(&sweep(home, "--price 19.99 --verify 3of3 -o cheap").ok().json());
    assert!(run(home, "verify cheap").ok().out.contains("at its price of 19.99"));
    assert_eq!(account(home, 2).used, used);

    let priced = format!("{SWEEP} --seed 1 --verify single --owner @3 --price 1000000 --json");
    let first = run(home, &format!("{priced} --budget 0.000001"));
    let (task, settled) = (cost(&first.json()), first.json()["counts"]["settled"].clone());
    assert!(task > Sum::ZERO && settled == 1, "{}", first.out);
    fails(first, "--failed --budget");
    let estimate = run(home, &format!("{priced} --dry-run")).ok().json();
    assert_eq!(estimate["cost"]["expected"], Sum(11 * task.0).to_string());
    let rest = cost(&run(home, "rerun last --failed --budget 1000000 --json").ok().json());
    let balance: Sum = accounts(home).iter().map(|it| it.account.balance).sum();
    assert_eq!(balance, -(cheap + task + rest));
    task
}

fn credit_and_payments(nodes: &mut Vec<Node>, task: Sum) {
    run(&nodes[1], &format!("account credit @1 {}", Sum(task.0 * 7 / 2))).ok();
    let priced = "--verify 4of4 --price 1000000";
    let limited = sweep(&nodes[0], priced);
    assert_eq!(limited.json()["counts"]["settled"], 3);
    fails(limited, "credit with its owner is used up");
    restart(nodes, 1, |_| ());
    let (debtor, creditor) = (&nodes[0], &nodes[1]);
    let debt = -account(debtor, 2).balance;
    assert_eq!(
        (account(creditor, 1).balance, account(creditor, 1).unacknowledged),
        (debt, Sum::ZERO)
    );
    fails(sweep(debtor, "--verify single --owner @2"), "its price is higher");

    let paid = |rest: &str| run(debtor, &format!("account paid {rest}"));
    fails(paid("@3 1 --reference BANK-1"), "no payment program");
    fails(paid("@2 1 --reference $(true)"), "does not confirm");
    for _ in 0..2 {
        paid(&format!("@2 {debt} --reference BANK-1")).ok();
    }
    fails(paid("@2 999999999999 --reference BANK-1"), "already has this reference");
    assert_eq!(account(debtor, 2).balance, Sum::ZERO);
    run(creditor, "account credit @1 999999999999").ok();
    sweep(debtor, priced).ok();
}

fn flow_and_licence(dir: &Path, nodes: &[Node]) {
    let stage = "run = 'aggregate', in = 'in', with = { compute = ['sum(n)'] }";
    let terms = "verify = 'single', owners = ['owner 2'], price = 20.5";
    let flow = format!(
        "source.in.from = 'http'\nstage.sum = {{ {stage}, {terms} }}\nsink.out = {{ in = 'sum', to = 'sums' }}"
    );
    fs::write(dir.join("total.toml"), flow).unwrap();
    fs::write(dir.join("line"), "{\"n\":1}\n").unwrap();
    let (seller, buyer) = (&nodes[1], &nodes[2]);
    run(buyer, "stream run total.toml --detach").ok();
    for steps in 1..=3 {
        run(buyer, "stream send total line").ok();
        until("the step's bill", || (account(buyer, 2).used.tasks >= steps).then_some(()));
    }
    assert!(account(buyer, 2).used.charged > Sum::ZERO);
    run(buyer, "stream stop total").ok();

    fs::create_dir(dir.join("env")).unwrap();
    fs::write(dir.join("env/env.wasm"), wat::parse_str(cgi::PROGRAM).unwrap()).unwrap();
    fs::write(dir.join("env/service.toml"), "run = 'env.wasm'\ncost.call = 2").unwrap();
    run(seller, "service run env").ok();
    run(seller, &format!("service publish env --licensed --listen 127.0.0.1:{}", free_port())).ok();
    run(seller, "account credit @3 100").ok();
    let bought = run(buyer, "service buy @2 env --for 1h --calls 3 --budget 6 --json").ok().json();
    run(buyer, &format!("service call env --licence {}", bought["grant"].as_str().unwrap())).ok();
    assert_eq!(account(seller, 3).provided.calls, 3);
}

fn compare_statements(dir: &Path, nodes: &[Node]) {
    for (one, other) in [(1, 2), (1, 3), (1, 4), (2, 3), (2, 4), (3, 4)] {
        for (own, other) in [(one, other), (other, one)] {
            let period = "--from 2020-01-01 --until 2200-01-01";
            run(&nodes[own - 1], &format!("account statement @{other} {period} -o {own}{other}"))
                .ok();
            let journal = dir.join(format!("{own}{other}/statement.journal"));
            // The journal asserts its closing balance.
            let checked = Command::new("hledger").args(["check", "-f"]).arg(journal).output();
            assert!(checked.as_ref().is_ok_and(|it| it.status.success()), "{checked:?}");
        }
        run(&nodes[0], &format!("account compare {one}{other} {other}{one}")).ok();
    }
}
