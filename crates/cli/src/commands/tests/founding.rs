//! Tests of keys, founding, starting nodes and joining.

use super::{
    super::found,
    world::{FakeLaunch, World, run_polity},
};
use crate::membership::founding_advice::ADVICE;
use api::FoundingLine;
use client::{
    data::{self, DataDir},
    exit::Exit,
    failure::Failure,
    machine,
};
use identity::{NetworkId, SecretKey, Signed};
use protocol::{Founder, InvitationKind};
use std::{fs, os::unix::fs::PermissionsExt, path::Path};

/// The founding line of an owner with this directory, as `key show` prints it.
fn founding_line(dir: &Path, name: &str) -> String {
    let data = DataDir::at(dir);
    let root = dir.to_str().unwrap();
    let args = ["--data", root, "key", "show", "--name", name, "--address", "192.0.2.1"];
    assert_eq!(run_polity(&FakeLaunch::default(), &args), Exit::Success);
    let addresses = data.settings().unwrap().announce;
    assert_eq!(addresses[0], "/ip4/192.0.2.1/udp/4870/quic-v1");
    let node = data.node_key().unwrap().unwrap().public();
    let founder = Founder { node, name: name.into(), addresses };
    let owner = data.owner_key().unwrap().unwrap();
    FoundingLine(Signed::new(founder, NetworkId::FOUNDING, &owner)).to_string()
}

#[test]
fn four_owners_found_a_network_and_a_founder_starts() {
    let dir = tempfile::tempdir().unwrap();
    let homes: Vec<_> = (0..4).map(|n| dir.path().join(format!("owner-{n}"))).collect();
    let lines: Vec<_> = homes.iter().map(|home| founding_line(home, "lab")).collect();
    let list = dir.path().join("lines.txt");
    // The whole output of `polity key show` works as well as the line alone.
    fs::write(&list, format!("name  lab\n\n{}", lines[1..].join("\n\n"))).unwrap();
    let file = dir.path().join("genesis.polity");
    let (list, out) = (list.to_str().unwrap(), file.to_str().unwrap());
    let args = ["found", &lines[0], list, "--validators", "4", "--name", "co-op", "-o", out];
    let launch = FakeLaunch::default();
    assert_eq!(run_polity(&launch, &args), Exit::Success);
    let genesis = data::read_genesis(&file).unwrap();
    assert_eq!((genesis.founders.len(), genesis.validators.len()), (4, 4));
    assert_eq!(genesis.name, "co-op");
    assert_eq!(run_polity(&launch, &args), Exit::Usage, "it is never overwritten");

    let home = homes[0].to_str().unwrap();
    let up = ["up", "--data", home, "--genesis", out, "--listen", "4999"];
    assert_eq!(run_polity(&launch, &up), Exit::Success);
    let started = launch.started.lock().unwrap().pop().unwrap();
    assert_eq!(started.data.root(), homes[0]);
    assert_eq!(started.genesis.as_deref(), Some(file.as_path()));
    assert_eq!(started.listen, ["/ip4/0.0.0.0/udp/4999/quic-v1", "/ip4/0.0.0.0/tcp/4999"]);
    assert_eq!(started.announce[1], "/ip4/192.0.2.1/tcp/4870");
    assert_eq!(started.owner_name, "lab");
}

#[test]
fn a_machine_that_has_moved_keeps_its_new_address_to_listen_on() {
    let dir = tempfile::tempdir().unwrap();
    let line = founding_line(&dir.path().join("owner"), "lab");
    let (home, out) = (dir.path().join("owner"), dir.path().join("genesis.polity"));
    let (home, out) = (home.to_str().unwrap(), out.to_str().unwrap());
    let launch = FakeLaunch::default();
    assert_eq!(run_polity(&launch, &["found", &line, "-o", out]), Exit::Success);
    let data = DataDir::at(home);
    let mut settings = data.settings().unwrap();
    settings.listen = vec!["/ip4/192.0.2.1/udp/4870/quic-v1".into()];
    data.set_settings(&settings).unwrap();
    data.keep_genesis(&data::read_genesis(Path::new(out)).unwrap()).unwrap();
    assert_eq!(run_polity(&launch, &["doctor", "--data", home]), Exit::Internal);
    for port in ["4998", "4999"] {
        let up = ["up", "--data", home, "--genesis", out, "--listen", port];
        assert_eq!(run_polity(&launch, &up), Exit::Success);
    }
    let kept = data.settings().unwrap().listen;
    assert_eq!(kept[0], "/ip4/0.0.0.0/udp/4998/quic-v1", "the second one is for one start");
    assert_eq!(run_polity(&launch, &["doctor", "--data", home]), Exit::Success);
}

#[test]
fn only_founding_lines_of_different_owners_are_accepted() {
    let dir = tempfile::tempdir().unwrap();
    let line = founding_line(&dir.path().join("owner"), "lab");
    let out = dir.path().join("genesis.polity");
    let key = SecretKey::from_seed([1; 32]).public().to_string();
    let launch = FakeLaunch::default();
    let found = |args: &[&str]| {
        let mut all = vec!["found", "-o", out.to_str().unwrap()];
        all.extend(args);
        run_polity(&launch, &all)
    };
    assert_eq!(found(&[&key]), Exit::Usage);
    assert_eq!(found(&["nonsense"]), Exit::Usage);
    assert_eq!(found(&[&line, &line]), Exit::Usage, "one owner twice");
    assert_eq!(found(&[&line, "--validators", "2"]), Exit::Usage, "too few founders");
    assert_eq!(found(&[&line, "--validators", "0"]), Exit::Usage);
    assert!(!out.exists());
    assert_eq!(found(&[&line]), Exit::Success, "one owner is a polity, though a fragile one");
}

/// The failure of `polity found` for these arguments.
fn refused(args: &[&str]) -> Failure {
    let args: Vec<_> = args.iter().map(ToString::to_string).collect();
    found::founders(&args).unwrap_err()
}

#[test]
fn a_plain_key_is_refused_with_advice() {
    let key = SecretKey::from_seed([1; 32]).public().to_string();
    assert!(refused(&[&key]).next.unwrap().contains("polity key show"));
}

/// The founding lines of `count` owners with distinct addresses.
fn lines(count: u8) -> Vec<String> {
    let line = |n: u8| {
        let addresses = vec![format!("/ip4/192.0.2.{n}/udp/4870/quic-v1")];
        line_of(n, addresses)
    };
    (1..=count).map(line).collect()
}

fn line_of(n: u8, addresses: Vec<String>) -> String {
    let (owner, node) = (SecretKey::from_seed([n; 32]), SecretKey::from_seed([100 + n; 32]));
    let founder = Founder { node: node.public(), name: format!("Lab {n}"), addresses };
    FoundingLine(Signed::new(founder, NetworkId::FOUNDING, &owner)).to_string()
}

/// The names of the founders in a file.
fn founders_of(bytes: &[u8]) -> Result<Vec<String>, Failure> {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("lines.txt");
    fs::write(&file, bytes).unwrap();
    let (founders, _) = found::founders(&[file.to_str().unwrap().to_string()])?;
    Ok(founders.into_iter().map(|founder| founder.payload.name).collect())
}

#[test]
fn pasted_founding_lines_are_accepted() {
    let lines = lines(4);
    let [a, b, c, d] = [&lines[0], &lines[1], &lines[2], &lines[3]];
    let all = ["Lab 1", "Lab 2", "Lab 3", "Lab 4"].map(String::from).to_vec();
    let broken: Vec<_> = d.as_bytes().chunks(76).map(|c| String::from_utf8_lossy(c)).collect();
    let wide = |text: &str| text.encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<_>>();
    let capital = format!("P{}", &d[1..]);
    for text in [
        format!("{a}\n{b}\n{c}\n{d}"),
        format!("\u{feff}{a}\r\n{b}\r\n{c}\r\n{d}\r\n"),
        format!("> {a}\n>> {b}\n> > {c}\n>\n\"{d}\""),
        format!("* {a}\n- {b}\n3. {c}\n#4 <{d}>"),
        format!("```\n`{a}`\n```\n---\nLab 2: {b}\nLab 3,{c};\n\u{200b}{d}\u{a0}"),
        format!("# the four of us\n{a}\n{b}\n{}\n{capital}", c.to_ascii_uppercase()),
        format!("{a} {b}, {c}\n// the last one\nHi, here is mine:\n\n{}", broken.join("\n")),
        format!("{a}\n{b}\n{c}\n> {}", broken.join("=\r\n> ")),
    ] {
        assert_eq!(founders_of(text.as_bytes()).as_ref(), Ok(&all), "{text}");
        assert_eq!(founders_of(&wide(&format!("\u{feff}{text}"))).as_ref(), Ok(&all), "{text}");
    }
    let together = format!("{a}\n{b}\n'{c}' \u{feff}{d}");
    assert_eq!(found::founders(&[together]).unwrap().0.len(), 4, "as one argument");
}

#[test]
fn the_whole_output_of_key_show_is_accepted() {
    let dir = tempfile::tempdir().unwrap();
    let line = founding_line(dir.path(), "lab");
    let data = DataDir::at(dir.path());
    let (owner, node) = (data.owner_key().unwrap().unwrap(), data.node_key().unwrap().unwrap());
    let advice = [ADVICE[0], "$ polity key show --listen 4870"].join("\n");
    let shown = format!(
        "owner       {}\nnode        {}\nname        lab\nreached at  /ip4/192.0.2.1/udp/4870/quic-v1\n\
         \x20           /ip4/192.0.2.1/tcp/4870\n",
        owner.public(),
        node.public()
    );
    assert_eq!(
        founders_of(format!("{shown}\n{line}\n{advice}").as_bytes()),
        Ok(vec!["lab".into()])
    );
    // The founding line itself was not copied.
    let other = &lines(1)[0];
    let missing = founders_of(format!("{other}\n{shown}").as_bytes()).unwrap_err();
    assert!(missing.message.contains("line 2 names"), "{}", missing.message);
}

#[test]
fn an_unclear_row_is_named_and_refused() {
    let lines = lines(3);
    let [a, b, c] = [&lines[0], &lines[1], &lines[2]];
    let cut = &c[..c.len() - 40];
    let begun = &c[8..];
    for (text, row, expected) in [
        (format!("{a}\n{b}\n{cut}"), "lines.txt, line 3: ", "not copied completely"),
        (format!("{a}\n> {cut}\n\n{b}"), "lines.txt, line 2: ", "not copied completely"),
        (format!("{a}\n{b}\n{begun}"), "lines.txt, line 3, ", "not a founding line"),
        (
            format!("{a}\n{b}\nLab 3 follows tomorrow"),
            "lines.txt, line 3, ",
            "'Lab 3 follows tomorrow'",
        ),
        (format!("{a}\nLab 3:\n\nLab 2:\n{b}"), "lines.txt, line 2, ", "'Lab 3:'"),
        (format!("{a}\n{b}\n{a}"), "lines.txt, line 3: Lab 1", "lines.txt, line 1"),
    ] {
        let failure = founders_of(text.as_bytes()).unwrap_err();
        assert_eq!(failure.exit, Exit::Usage);
        assert!(failure.message.contains(row) && failure.message.contains(expected), "{failure:?}");
        assert!(failure.next.is_some());
        assert!(!failure.message.contains('\n'), "one row is wrong: {failure:?}");
    }
    let left_out = format!("{a}\n# {b}");
    assert_eq!(founders_of(left_out.as_bytes()), Ok(vec!["Lab 1".into()]));
    assert!(refused(&["nofile.txt"]).message.contains("neither a file"));
    assert!(refused(&[a, cut]).message.contains("argument 2"));
    assert!(refused(&["/"]).message.contains("directory"));
    assert!(founders_of(b"\n").unwrap_err().message.contains("lines.txt is empty"));
    let empty = tempfile::NamedTempFile::new().unwrap();
    let (_, notes) = found::founders(&[a.into(), empty.path().display().to_string()]).unwrap();
    assert!(notes[0].ends_with("is empty, and adds no founder"), "{notes:?}");
}

#[test]
fn founders_that_cannot_reach_each_other_are_refused() {
    let dir = tempfile::tempdir().unwrap();
    let out = dir.path().join("genesis.polity");
    let found = |addresses: &[&str]| {
        let lines = addresses.iter().zip(1..);
        let lines: Vec<_> = lines.map(|(at, n)| line_of(n, vec![at.to_string()])).collect();
        let mut args = vec!["found", "-o", out.to_str().unwrap()];
        args.extend(lines.iter().map(String::as_str));
        let exit = run_polity(&FakeLaunch::default(), &args);
        assert_eq!(out.exists(), exit == Exit::Success);
        // The file may be missing.
        let _gone = fs::remove_file(&out);
        exit
    };
    let (here, there) = ("/ip4/127.0.0.1/udp/4870/quic-v1", "/ip4/192.0.2.1/udp/4870/quic-v1");
    assert_eq!(found(&[here, here]), Exit::Usage);
    assert_eq!(found(&[there, here, here]), Exit::Usage);
    assert_eq!(found(&["/ip6/::1/tcp/1", "/ip6/::1/tcp/1"]), Exit::Usage);
    // One machine with several ports.
    assert_eq!(found(&[here, "/ip4/127.0.0.1/udp/4871/quic-v1"]), Exit::Success);
    assert_eq!(found(&[here, there]), Exit::Success);
    assert_eq!(found(&[here]), Exit::Success);
}

#[test]
fn a_node_without_a_network_does_not_start() {
    let dir = tempfile::tempdir().unwrap();
    let launch = FakeLaunch::default();
    let root = dir.path().join("data");
    let root = root.to_str().unwrap();
    assert_eq!(run_polity(&launch, &["up", "--data", root]), Exit::Usage);
    assert_eq!(run_polity(&launch, &["up", "--data", root, "--genesis", "/none"]), Exit::Usage);
    assert_eq!(run_polity(&launch, &["up", "--data", root, "--join", "nonsense"]), Exit::Usage);
    assert_eq!(run_polity(&launch, &["up", "--data", root, "--listen", "here"]), Exit::Usage);
    assert!(launch.started.lock().unwrap().is_empty());
    assert!(!Path::new(root).exists(), "nothing was made");
}

/// Writes a join line to a file, like `polity invite > line.txt`.
fn invite(world: &World, kind: InvitationKind, lifetime_ms: u64) -> String {
    let key = SecretKey::from_seed([77; 32]);
    let expires = machine::now().after_ms(lifetime_ms);
    let invitation = protocol::Invitation { kind, key: key.public(), expires, owner: None };
    let sponsor = world.data.owner_key().unwrap().unwrap();
    let genesis = world.polity.genesis.clone();
    let invitation = Signed::new(invitation, genesis.network(), &sponsor);
    let line =
        api::JoinLine { genesis, invitation, key, peers: Vec::new(), recoveries: Vec::new() };
    world.write("line.txt", format!("{line}\n").as_bytes());
    format!("@{}", world.text("line.txt"))
}

#[test]
fn a_node_joins_with_the_line_in_a_file() {
    let world = World::new();
    assert_eq!(world.run_polity("invite"), Exit::Success);
    assert_eq!(world.run_polity("invite --mine --lifetime 1h --json"), Exit::Success);
    let line = invite(&world, InvitationKind::Owner, 60_000);
    let (launch, root) = (FakeLaunch::default(), world.text("newcomer"));
    let up = ["up", "--data", &root, "--join", &line, "--name", "Lab B"];
    assert_eq!(run_polity(&launch, &up), Exit::Success);
    let started = launch.started.lock().unwrap().pop().unwrap();
    assert_eq!(started.owner_name, "Lab B");
    let join = started.join.unwrap();
    assert_eq!(join.genesis, world.polity.genesis);
}

#[test]
fn pasted_join_lines_are_accepted() {
    let world = World::new();
    let line = invite(&world, InvitationKind::Owner, 60_000);
    let line = fs::read_to_string(line.trim_start_matches('@')).unwrap();
    let line = line.trim();
    let broken: Vec<_> = line.as_bytes().chunks(76).map(|c| String::from_utf8_lossy(c)).collect();
    let (launch, root) = (FakeLaunch::default(), world.text("newcomer"));
    for text in [
        format!("\u{feff}{line}\r\n"),
        format!("Hi,\n\n> `{line}`\n\nBest, Ann"),
        format!("> {}", broken.join("\n> ")),
        format!("{line}\n{line}"),
        line.to_ascii_uppercase(),
    ] {
        world.write("pasted.txt", text.as_bytes());
        let up = ["up", "--data", &root, "--join", &format!("@{}", world.text("pasted.txt"))];
        assert_eq!(run_polity(&launch, &up), Exit::Success, "{text}");
        assert_eq!(run_polity(&launch, &["up", "--data", &root, "--join", &text]), Exit::Success);
    }
    let other = invite(&world, InvitationKind::Owner, 60_000);
    assert!(!other.is_empty());
    for text in [&line[..line.len() - 9], "Hi", ""] {
        assert_eq!(run_polity(&launch, &["up", "--data", &root, "--join", text]), Exit::Usage);
    }
}

#[test]
fn a_new_machine_copies_the_owner_key() {
    let world = World::new();
    let (launch, root) = (FakeLaunch::default(), world.text("again"));
    let (key, genesis) = (world.text("data/owner.key"), world.text("data/genesis.polity"));
    let up = |root: &str, key: &str| {
        let up = ["up", "--data", root, "--owner-key", key, "--genesis", &genesis];
        run_polity(&launch, &up)
    };
    assert_eq!(up(&root, &key), Exit::Success);
    assert!(launch.started.lock().unwrap().pop().unwrap().returns);
    let data = DataDir::at(&root);
    let owner = |data: &DataDir| data.owner_key().unwrap().unwrap().public();
    assert_eq!(owner(&data), owner(&world.data));
    let mode = fs::metadata(world.path("again/owner.key")).unwrap().permissions().mode();
    assert_eq!(mode & 0o777, 0o600);
    assert_eq!(up(&root, &world.text("again/owner.key")), Exit::Success, "the copy itself");

    let other = DataDir::at(world.path("other"));
    other.owner_key_or_new([9; 32]).unwrap();
    assert_eq!(up(&root, &world.text("other/owner.key")), Exit::Usage, "of another owner");
    assert_eq!(up(&root, &world.text("none.key")), Exit::Usage);
    assert_eq!(owner(&data), owner(&world.data));
}

#[test]
fn addresses_are_stored_at_the_first_start() {
    let world = World::new();
    let line = invite(&world, InvitationKind::Owner, 60_000);
    let (launch, root) = (FakeLaunch::default(), world.text("newcomer"));
    let peer = "/ip4/192.0.2.1/tcp/1/p2p/x";
    let up = |more: &[&str]| {
        let up = ["up", "--data", &root, "--join", &line];
        assert_eq!(run_polity(&launch, &[&up[..], more].concat()), Exit::Success);
        launch.started.lock().unwrap().pop().unwrap()
    };
    let first = up(&[
        "--name",
        "Lab B",
        "--listen",
        "4999",
        "--announce",
        "/dns/b/tcp/1",
        "--bootstrap",
        peer,
    ]);
    assert_eq!(first.listen, ["/ip4/0.0.0.0/udp/4999/quic-v1", "/ip4/0.0.0.0/tcp/4999"]);
    let again = up(&[]);
    assert_eq!((again.listen, again.owner_name), (first.listen.clone(), "Lab B".to_string()));
    assert_eq!((again.announce, again.bootstrap), (first.announce, first.bootstrap));
    // An option that differs from the stored one applies to a single start.
    assert_eq!(up(&["--listen", "/ip4/127.0.0.1/tcp/7"]).listen, ["/ip4/127.0.0.1/tcp/7"]);
    assert_eq!(up(&[]).listen, first.listen);
    up(&["--listen", "/ip4/127.0.0.1/tcp/7", "--save"]);
    let saved = up(&[]);
    assert_eq!(saved.listen, ["/ip4/127.0.0.1/tcp/7"]);
    assert_eq!(saved.bootstrap, [peer]);
}

#[test]
fn invalid_settings_are_a_usage_error_and_no_node_starts() {
    let world = World::new();
    world.write("data/config.toml", b"no_setting = 1\n");
    let (launch, root) = (FakeLaunch::default(), world.text("data"));
    // Services do not try again after this exit code (RestartPreventExitStatus).
    assert_eq!(run_polity(&launch, &["up", "--data", &root]), Exit::Usage);
    assert!(launch.started.lock().unwrap().is_empty());
    fs::remove_file(world.path("data/config.toml")).unwrap();
    assert_eq!(run_polity(&launch, &["up", "--data", &root]), Exit::Success);
    assert_eq!(launch.started.lock().unwrap().len(), 1);
}

#[test]
fn expired_and_foreign_invitations_are_refused() {
    let world = World::new();
    let over = invite(&world, InvitationKind::Machine, 0);
    let (launch, root) = (FakeLaunch::default(), world.text("newcomer"));
    while machine::now() <= expiry_of(&over) {
        std::hint::spin_loop();
    }
    assert_eq!(run_polity(&launch, &["up", "--data", &root, "--join", &over]), Exit::Usage);

    let other = DataDir::at(world.path("other"));
    let line = founding_line(other.root(), "lab");
    let (file, home) = (world.text("other.polity"), world.text("other"));
    assert_eq!(run_polity(&launch, &["found", &line, "-o", &file]), Exit::Success);
    other.keep_genesis(&data::read_genesis(Path::new(&file)).unwrap()).unwrap();
    let line = invite(&world, InvitationKind::Owner, 60_000);
    assert_eq!(run_polity(&launch, &["up", "--data", &home, "--join", &line]), Exit::Usage);
    assert!(launch.started.lock().unwrap().is_empty());
}

fn expiry_of(arg: &str) -> protocol::Time {
    let text = fs::read_to_string(arg.trim_start_matches('@')).unwrap();
    text.parse::<api::JoinLine>().unwrap().invitation.payload.expires
}
