//! Which paths a snapshot has, and what keeps a user from losing the good ones.

use super::{one_node, shell};

#[test]
fn named_paths_are_saved_whatever_is_excluded_around_them() {
    let mut network = one_node();
    let dir = network.path("");
    shell(
        &dir,
        "mkdir -p t/cache/keep t/build t/a; touch t/cache/x t/cache/keep/y t/build/z t/a/build t/a/log",
    );
    let exclude = ["t/cache", "build/", &format!("{}/t/a/l*", dir.display()), "no/such"]
        .map(|it| format!("--exclude={it}"));
    let create = ["snapshot", "create", "t", "t", "t/cache/keep"]
        .into_iter()
        .chain(exclude.iter().map(String::as_str));
    let created = network.polity(0, &create.collect::<Vec<_>>()).ok();
    assert!(created.err.contains("Note:\n  no/such: --exclude matches no path\n"), "{created:?}");
    let files = |network: &mut crate::storage::TestNetwork, name| {
        network.polity(0, &["snapshot", "describe", name, "--files"]).ok().out
    };
    assert_eq!(files(&mut network, "t"), "a/\na/build\ncache/\ncache/keep/\ncache/keep/y\n");
    network.polity(0, &["snapshot", "create", "both", "t/a/log", "owner-1/config.toml"]).ok();
    assert_eq!(files(&mut network, "both"), "owner-1/\nowner-1/config.toml\nt/\nt/a/\nt/a/log\n");
}

#[test]
fn one_file_comes_back_as_a_file() {
    let mut network = one_node();
    let dir = network.path("");
    shell(&dir, "mkdir from into; echo text > from/notes.txt");
    network.polity(0, &["snapshot", "create", "n", "from/notes.txt"]).ok();
    for more in [&[][..], &["-o", "copy"], &["-o", "into"], &["-o", "new/"]] {
        network.polity(0, &[&["snapshot", "restore", "n"], more].concat()).ok();
    }
    assert_eq!(shell(&dir, "cat notes.txt copy into/notes.txt new/notes.txt"), "text\n".repeat(4));
}

#[test]
fn nothing_hides_or_pushes_out_a_good_snapshot() {
    let mut network = one_node();
    let dir = network.path("");
    shell(
        &dir,
        "mkdir t empty; echo a > t/a; echo '# created: today' > key; echo AGE-SECRET-KEY-1 >> key",
    );
    network.polity(0, &["snapshot", "create", "t", "t", "--tag", "keep"]).ok();
    for (command, problem) in [
        (&["snapshot", "create", "t", "empty"][..], "is the disk mounted?"),
        (&["snapshot", "create", "k", "t", "--passphrase-file", "key"], "no passphrase"),
        (&["name", "set", "t", "key", "--force"], "would hide"),
        (&["snapshot", "create", "t", "t", "--durability", "x3"], "too few nodes"),
    ] {
        let failed = network.polity(0, command);
        assert!(failed.code != Some(0) && failed.err.contains(problem), "{failed:?}");
    }
    network.polity(0, &["snapshot", "create", "t", "t"]).ok();
    network.polity(0, &["snapshot", "prune", "t", "--keep", "1"]).ok();
    let left = network.polity(0, &["snapshot", "list", "--json"]).ok().json();
    assert_eq!((left.as_array().unwrap().len(), &left[0]["tags"][0]), (2, &"keep".into()));
}
