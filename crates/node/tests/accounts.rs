//! Four owners use each other's machines, lose some of them, and end with statements that agree.

use crate::{
    services::cgi,
    test_network::{
        CommandOutput, Node, assert_refused, fast_blocks, found, free_address, free_port, inputs,
        now, program, until, up_all,
    },
};
use api::accounts::AccountInfo;
use protocol::{
    Params, RULES, Time,
    accounts::{Account, Sum},
};
use serde_json::Value;
use std::{fs, path::Path, process::Command, thread};

const SWEEP: &str = "run copy.wasm --each in/*.txt --arg {} --timeout 2m";
const CONFIRM: &str = r#"['sh', '-c', 'test "$POLITY_REFERENCE" = BANK-1']"#;
/// Copies its lines. A debug build takes many seconds to compile a ready-made stage.
const STAGE: &str = r#"(module
    (import "wasi_snapshot_preview1" "fd_read" (func $read (param i32 i32 i32 i32) (result i32)))
    (import "wasi_snapshot_preview1" "fd_write" (func $write (param i32 i32 i32 i32) (result i32)))
    (memory (export "memory") 1)
    (func (export "_start")
      (i32.store (i32.const 0) (i32.const 16))
      (i32.store (i32.const 4) (i32.const 1000))
      (drop (call $read (i32.const 0) (i32.const 0) (i32.const 1) (i32.const 4)))
      (drop (call $write (i32.const 1) (i32.const 0) (i32.const 1) (i32.const 8)))))"#;

/// `@2` stands for the name of the second owner.
fn run(node: &Node, line: &str) -> CommandOutput {
    let words: Vec<_> = line.split(' ').map(|word| word.replace('@', "owner ")).collect();
    node.polity(&words.iter().map(String::as_str).collect::<Vec<_>>())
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

fn restart(nodes: &mut Vec<Node>, places: &[usize], meanwhile: impl Fn(&Path)) {
    let killed: Vec<_> = places.iter().rev().map(|&at| (at, nodes.remove(at).kill())).collect();
    for (at, data) in killed.into_iter().rev() {
        meanwhile(&data.join("accounts"));
        nodes.insert(at, Node::up(&data, &[], None));
    }
    nodes.iter_mut().for_each(|node| node.ready(4));
}

#[test]
fn the_statements_of_four_owners_agree_after_jobs_flows_calls_and_kills() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    program(dir);
    inputs(dir, 12);
    // The only validator stays up, so a short timeout would only drop blocks on a busy machine.
    let homes =
        found(dir, 4, 1, Params { rules: RULES, leader_timeout_ms: 2_000, ..fast_blocks() });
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
    let border = now();
    flow_and_licence(dir, &nodes);

    // A worker and the home die during a job.
    let job =
        run(&nodes[3], &format!("{SWEEP} --verify 4of4 --price 30 --fresh --detach")).ok().out;
    restart(&mut nodes, &[1, 3], |_| ());
    let summary = run(&nodes[3], &format!("job get {} --json", job.trim())).ok().json();
    let before = accounts(&nodes[3]);
    assert_eq!(before.iter().map(|it| it.account.used.charged).sum::<Sum>(), cost(&summary));

    // The home goes back to a backup, which lacks both its bills and its last job.
    let last = cost(&sweep(&nodes[3], "--verify single --owner @3 --price 40").ok().json());
    restart(&mut nodes, &[3], |accounts| {
        fs::write(accounts.join("entries.1"), &backup).unwrap();
        fs::remove_file(accounts.join("outbox.1")).unwrap();
    });
    let owed = before[2].account.used.charged + last;
    until("the ledger's proof", || (account(&nodes[3], 3).used.charged == owed).then_some(()));
    until("the lost bills", || (accounts(&nodes[3])[..2] == before[..2]).then_some(()));

    // A new machine has the whole account, and changes it for the other one too.
    let line = run(&nodes[1], "invite --mine").ok().out;
    let listen = free_address();
    let mut second =
        Node::up(&dir.join("second"), &["--join", "-", "--listen", &listen], Some(&line));
    second.ready(4);
    run(&second, "account settle @4 0.5 --reference INV-9").ok();
    until("equal accounts", || (accounts(&second) == accounts(&nodes[1])).then_some(()));
    compare_statements(dir, &nodes, border);
}

/// Returns the cost of a task at the price 1,000,000.
fn prices_and_budgets(nodes: &[Node]) -> Sum {
    let home = &nodes[0];
    let free = run(home, &format!("{SWEEP} --verify 4of4")).ok().err;
    assert!(free.contains("Fuel used: ") && !free.contains("cost"), "{free}");
    // All four have used the same fuel, and the submitter comes first whatever its key is.
    let (before_ours, _) = free.split_once(" on your nodes").expect(&free);
    assert!(!before_ours.contains("'s nodes"), "{free}");
    let used = account(home, 2).used;
    assert_eq!((used.tasks, used.charged), (12, Sum::ZERO));
    assert_eq!(account(&nodes[1], 1).provided, used);

    assert_refused(sweep(home, "--budget 5"), "needs --price");
    assert_refused(sweep(home, "--price 5 --budget 0"), "raise the budget");
    assert_refused(sweep(home, "--price 19.99 --verify 4of4"), "price");
    let cheap = cost(&sweep(home, "--price 19.99 --verify 3of3 -o cheap").ok().json());
    assert!(run(home, "verify cheap --details").ok().out.contains("at its price of 19.99"));
    assert_eq!(account(home, 2).used, used);

    let priced = format!("{SWEEP} --seed 1 --verify single --owner @3 --price 1000000 --json");
    let first = run(home, &format!("{priced} --budget 0.000001"));
    let (task, settled) = (cost(&first.json()), first.json()["counts"]["settled"].clone());
    assert!(task > Sum::ZERO && settled == 1, "{}", first.out);
    assert_refused(first, "--failed --budget");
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
    assert_refused(limited, "credit with its owner is used up");
    restart(nodes, &[1], |_| ());
    let (debtor, creditor) = (&nodes[0], &nodes[1]);
    let debt = -account(debtor, 2).balance;
    assert_eq!(
        (account(creditor, 1).balance, account(creditor, 1).unacknowledged),
        (debt, Sum::ZERO)
    );
    assert_refused(sweep(debtor, "--verify single --owner @2"), "its price is higher");

    assert_refused(run(debtor, "account settle @2 1 --reference BANK-1"), "owes you nothing");
    let paid = |rest: &str| run(debtor, &format!("account paid {rest}"));
    assert_refused(paid("@3 1 --reference BANK-1"), "no payment program");
    assert_refused(paid("@3 1 --reference BANK-1"), "to run: polity account settle ");
    assert_refused(paid("@3 1 --reference BANK-1"), " 1 --reference='BANK-1'");
    assert_refused(paid("@2 1 --reference $(true)"), "does not confirm");
    for _ in 0..2 {
        paid(&format!("@2 {debt} --reference BANK-1")).ok();
    }
    run(creditor, &format!("account settle @1 {debt} --reference BANK-1")).ok();
    assert_refused(paid("@2 999999999999 --reference BANK-1"), "already has this reference");
    assert_eq!(account(debtor, 2).balance, Sum::ZERO);
    run(creditor, "account credit @1 999999999999").ok();
    sweep(debtor, priced).ok();
}

fn flow_and_licence(dir: &Path, nodes: &[Node]) {
    fs::write(dir.join("stage.wasm"), wat::parse_str(STAGE).unwrap()).unwrap();
    let stage = "run = 'stage.wasm', in = 'in'";
    let terms = "verify = 'single', owners = ['owner 2'], price = 20.5";
    let flow = format!(
        "source.in.from = 'http'\nstage.echo = {{ {stage}, {terms} }}\nsink.out = {{ in = 'echo', to = 'lines' }}"
    );
    fs::write(dir.join("echo.toml"), flow).unwrap();
    fs::write(dir.join("line"), "{\"n\":1}\n").unwrap();
    let (seller, buyer) = (&nodes[1], &nodes[2]);
    run(buyer, "stream run echo.toml --detach").ok();
    for steps in 1..=3 {
        run(buyer, "stream send echo line").ok();
        until("the step's bill", || (account(buyer, 2).used.tasks >= steps).then_some(()));
    }
    assert!(account(buyer, 2).used.charged > Sum::ZERO);
    run(buyer, "stream stop echo").ok();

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

/// Real nodes read the system's clock, so two periods that meet at `border` stand for two months.
fn compare_statements(dir: &Path, nodes: &[Node], border: Time) {
    let periods = [
        ("early", format!("--from 2020-01-01 --until {border}")),
        ("late", format!("--from {border} --until 2200-01-01")),
    ];
    let compare = &|one: usize, other: usize| {
        for (own, other) in [(one, other), (other, one)] {
            let (node, mut journal) = (&nodes[own - 1], String::new());
            let [_, late] = periods.each_ref().map(|(name, period)| {
                let name = format!("{name}{own}{other}");
                run(node, &format!("account statement @{other} {period} -o {name}")).ok();
                journal += &fs::read_to_string(dir.join(&name).join("statement.journal")).unwrap();
                run(node, &format!("verify {name} --json")).ok().json()
            });
            run(node, &format!("account compare early{own}{other} late{own}{other}")).ok();
            let balance = account(node, other).balance;
            assert_eq!(late["closing"], balance.to_string());
            assert_eq!(hledger_balance(&dir.join(format!("late{own}{other}")), &journal), balance);
            // This account has debts from both periods.
            if (own, other) == (1, 4) {
                assert!(late["opening"] != "0" && late["opening"] != late["closing"], "{late}");
            }
        }
        for (name, _) in &periods {
            run(&nodes[0], &format!("account compare {name}{one}{other} {name}{other}{one}")).ok();
        }
    };
    thread::scope(|scope| {
        for (one, other) in [(1, 2), (1, 3), (1, 4), (2, 3), (2, 4), (3, 4)] {
            scope.spawn(move || compare(one, other));
        }
    });
}

/// hledger also checks the closing balance that each period asserts.
fn hledger_balance(dir: &Path, journal: &str) -> Sum {
    fs::write(dir.join("both.journal"), journal).unwrap();
    let args = "-f both.journal balance assets:polity --empty --no-total --format %(total)";
    let output = Command::new("hledger").args(args.split(' ')).current_dir(dir).output().unwrap();
    CommandOutput::from(output).ok().out.trim().parse().unwrap()
}
