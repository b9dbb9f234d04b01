//! State that outlives nodes, partitions, restarts and updates.

use super::{
    SETTINGS, SHELL_SERVER, SLOT, explain, inside, nodes, shell, until_explained,
    until_nothing_is_left, write_base, write_box,
};
use crate::test_network::{
    Node, found_at, free_port,
    split_network::{LEFT, RIGHT, SplitNetwork},
    until,
};
use objects::{Cid, Codec};
use protocol::{Params, RULES};
use std::fs;

const STATE: &str = "state = ['/data']\n";
/// Adds PostgreSQL of this machine to the image, with the libraries that it needs.
const ADD_POSTGRES: &str = r#"
    pg=$(ls -d /usr/lib/postgresql/* | tail -1)
    programs="$pg/bin/postgres $pg/bin/initdb $pg/bin/psql $pg/lib/plpgsql.so $pg/lib/dict_snowball.so"
    cp -L --parents $programs $(ldd $programs | grep -o '=> /[^ ]*\|^\s/[^ ]* ' | tr -d '=>' | sort -u) base
    mkdir -p base/usr/share/postgresql base/etc base/usr/share/zoneinfo
    tar -C /usr/share/postgresql --exclude man -ch $(basename $pg) | tar -C base/usr/share/postgresql -x
    ln -s $pg/bin/postgres $pg/bin/initdb $pg/bin/psql base/bin
    echo 'postgres:x:70:70::/tmp:/bin/sh' > base/etc/passwd"#;
const DATABASE: &str = r#"
    user = 'postgres'
    entry = ['sh', '-c', '''
        echo secret > /tmp/password
        [ -e /data/PG_VERSION ] || initdb -N -A trust --pwfile /tmp/password /data
        printf 'host all all %s\n' 'samehost trust' 'samenet trust' 'all md5' >> /data/pg_hba.conf
        exec postgres -D /data -k /tmp -c shared_buffers=8MB''']
    [slot.postgres]
    port = 5432"#;
/// Starts the database, and writes `sql`, which asks it.
const APPLICATION: &str = r#"
    export PGPASSWORD=secret
    api PUT /v1/children/db > /tmp/db
    echo "psql -h 127.0.0.1 -p $(grep -o '127.0.0.1:[0-9]*' /tmp/db | cut -d: -f2) -U postgres -qAtc \"\$1\"" > /tmp/sql
    grep -q '^HTTP/1.. 200' /tmp/db || exit 1
    until sh /tmp/sql 'select 1'; do usleep 50000; done
    exec httpd -f -p 8080 -h /www"#;

#[test]
fn an_application_and_its_database_outlive_their_node() {
    let mut network = nodes(3);
    let dir = network.path("");
    write_base(&dir);
    shell(&dir, ADD_POSTGRES);
    write_box(&dir, "db", &[STATE, DATABASE]);
    write_box(&dir, "shop", &["entry = ['sh', 'start']\n", SLOT, "[child.db]\nfrom = '../db'\n"]);
    fs::write(dir.join("shop/start"), APPLICATION).unwrap();
    let others = ["--owner", "owner 2", "--owner", "owner 3", "--snapshot-every", "2s"];
    network.polity(0, &[&["service", "run", "shop"], &others[..]].concat()).ok();
    let guessed = inside(network.node(0), "shop", "PGPASSWORD=guess sh /tmp/sql 'select 1'");
    assert!(guessed.contains("password authentication failed"), "{guessed}");
    inside(
        network.node(0),
        "shop",
        "sh /tmp/sql 'create table t as select generate_series(1, 1000) n'",
    );
    let written = crate::test_network::now().0;
    let before = until("a snapshot with the rows", || {
        let service = explain(network.node(0), "shop");
        (service["states"]["0/db.0"]["taken"].as_u64()? > written).then_some(service)
    });
    let [app, db] = [0, 1].map(|at| before["instances"][at]["owner_name"].as_str().unwrap());
    assert_eq!(app, db);
    let lost = if app == "owner 2" { 1 } else { 2 };
    network.kill(lost);

    let answer = inside(
        network.node(0),
        "shop",
        "sh /tmp/sql 'select sum(n) from t'; grep -o 'restored\":\"[^\"]*' /tmp/db",
    );
    let after = explain(network.node(0), "shop");
    let restored = protocol::Time(after["instances"][1]["restored"].as_u64().unwrap());
    assert!(restored.0 > written && after["instances"][1]["owner_name"] != db, "{after}");
    assert_eq!(answer, format!("500500\nrestored\":\"{restored}\n"));
    until_explained(network.node(0), "shop", "It began there with the snapshot of");
    network.restart(lost);
    until_nothing_is_left(network.node(lost));
}

#[test]
fn an_instance_that_loses_its_home_stands_still_before_another_one_starts() {
    let split = SplitNetwork::new();
    let dir = tempfile::tempdir().unwrap();
    let addresses = [LEFT, RIGHT].map(|address| (address, free_port()));
    let homes = found_at(dir.path(), &addresses, 1, Params { rules: RULES, ..Params::default() });
    let genesis = dir.path().join("genesis.polity");
    let start = |at: usize, half: &crate::test_network::namespace::Namespace| {
        fs::write(homes[at].join("config.toml"), SETTINGS).unwrap();
        Node::up_with(half.prefix(), &homes[at], &["--genesis", genesis.to_str().unwrap()], None)
    };
    let mut home = start(0, &split.left);
    let mut other = start(1, &split.right);
    [&mut home, &mut other].into_iter().for_each(|node| node.ready(2));
    // Each line has the time of the machine, which both halves share.
    let entry = "entry = ['sh', '-c', 'httpd -p 8080 -h /www; while :; do cut -d\" \" -f1 /proc/uptime >> /data/ticks; usleep 20000; done']\n";
    write_box(dir.path(), "clock", &[entry, STATE, SLOT]);
    home.polity(&["service", "run", "clock", "--instances", "2", "--snapshot-every", "1h"]).ok();
    let far = explain(&home, "clock")["instances"]
        .as_array()
        .unwrap()
        .iter()
        .position(|it| it["owner_name"] == "owner 2")
        .unwrap();
    split.cut();
    until("the other instance to move", || {
        let instance = &explain(&home, "clock")["instances"][far];
        (instance["owner_name"] == "owner 1" && instance["phase"] == "running").then_some(())
    });
    let times = |line: &str| {
        shell(dir.path(), line).lines().map(|it| it.parse().unwrap()).fold(0.0, f64::max)
    };
    let first_of_new = until("its first line", || {
        let firsts = shell(dir.path(), "head -qn1 owner-1/services/*/*/state/data/ticks");
        (firsts.lines().count() == 2)
            .then(|| times("head -qn1 owner-1/services/*/*/state/data/ticks"))
    });
    assert!(times("tail -qn1 owner-2/services/*/*/state/data/ticks") < first_of_new);
    split.heal();
    until_nothing_is_left(&other);
}

#[test]
fn state_stays_through_updates_stops_and_restarts_and_a_bad_update_changes_nothing() {
    let mut network = nodes(1);
    let dir = network.path("");
    write_box(&dir, "notes", &[SHELL_SERVER, STATE, SLOT]);
    write_box(
        &dir,
        "newer",
        &[SHELL_SERVER, STATE, "user = '1000'\nenv = { VERSION = '2' }\n", SLOT],
    );
    write_box(
        &dir,
        "broken",
        &["entry = ['sh', '-c', 'rm /data/*; echo oops; exit 3']\n", STATE, SLOT],
    );
    let add = |node: &Node, word: &str| {
        inside(
            node,
            "notes",
            &format!("echo {word}$VERSION >> /data/words; cat /data/words | xargs"),
        )
    };
    network.polity(0, &["service", "run", "notes"]).ok();
    assert_eq!(add(network.node(0), "a"), "a\n");
    let failed = network.polity(0, &["service", "update", "notes", "broken"]);
    assert!(
        failed.err.contains("keeps running unchanged")
            && failed.err.contains("code 3; its last line: oops"),
        "{failed:?}"
    );
    assert!(
        network.polity(0, &["service", "logs", "notes", "update"]).ok().out.starts_with("oops\n")
    );
    assert_eq!(add(network.node(0), "b"), "a b\n");
    network.polity(0, &["service", "update", "notes", "newer"]).ok();
    assert_eq!(add(network.node(0), "c"), "a b c2\n");
    // No snapshot has the last word, but the disk of the node has.
    network.kill(0);
    network.restart(0);
    assert_eq!(add(network.node(0), "d"), "a b c2 d2\n");
    network.polity(0, &["service", "stop", "notes"]).ok();
    until_nothing_is_left(network.node(0));
    network.polity(0, &["storage", "gc", "--grace", "0"]).ok();
    network.polity(0, &["service", "export", "notes", "--state", "-o", "copy"]).ok();
    assert_eq!(shell(&dir, "xargs < copy/data/words"), "a b c2 d2\n");
    assert!(network.polity(0, &["service", "remove", "notes"]).err.contains("has state"));
    network.polity(0, &["service", "resume", "notes"]).ok();
    assert_eq!(add(network.node(0), "e"), "a b c2 d2 e2\n");
}

#[test]
fn a_node_that_refuses_a_service_after_a_restart_loses_nothing_of_its_state() {
    let mut network = nodes(1);
    write_box(&network.path(""), "notes", &[SHELL_SERVER, STATE, SLOT]);
    network.polity(0, &["service", "run", "notes"]).ok();
    inside(
        network.node(0),
        "notes",
        "cd /data; echo a > own; chown 99:98 own; chmod 0 own; mkfifo pipe",
    );
    let look = "cd /data; stat -c '%n %u:%g' *; cat own";
    let before = inside(network.node(0), "notes", look);
    let config = network.node(0).data.join("config.toml");
    network.kill(0);
    fs::write(&config, "[services]\naccept_boxes = 'none'\n").unwrap();
    network.restart(0);
    until_explained(network.node(0), "notes", "is waiting");
    until_nothing_is_left(network.node(0));
    network.kill(0);
    fs::write(&config, SETTINGS).unwrap();
    network.restart(0);
    network.polity(0, &["service", "stop", "notes"]).ok();
    network.polity(0, &["service", "run", "notes", "--env", "AGAIN=1"]).ok();
    assert_eq!(inside(network.node(0), "notes", look), before);
}

#[test]
fn a_state_with_a_durability_is_spread_over_other_nodes() {
    let mut network = nodes(3);
    write_box(&network.path(""), "notes", &[SHELL_SERVER, STATE, SLOT]);
    let node = &*network.node(0);
    node.polity(&["service", "run", "notes", "--durability", "2+1", "--failover", "9s"]).ok();
    inside(node, "notes", "echo a > /data/word");
    node.polity(&["service", "stop", "notes"]).ok();
    let root = explain(node, "notes")["states"]["0"]["root"].as_str().unwrap().parse::<Cid>();
    // The root is spread last, as a block without links.
    let root = Cid::from_digest(Codec::Raw, root.unwrap().digest()).to_string();
    let is_spread = || node.polity(&["storage", "where", &root, "--json"]).out.contains("holders");
    until("its shards", || is_spread().then_some(()));
    node.polity(&["service", "remove", "notes", "--force"]).ok();
}
