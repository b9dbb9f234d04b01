//! Which paths a snapshot has, and what keeps a user from losing the good ones.

use super::{one_node, shell};
use crate::storage::TestNetwork;
use std::collections::BTreeSet;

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
    let files = |network: &mut TestNetwork, name| {
        network.polity(0, &["snapshot", "describe", name, "--files"]).ok().out
    };
    assert_eq!(files(&mut network, "t"), "a/\na/build\ncache/\ncache/keep/\ncache/keep/y\n");
    network.polity(0, &["snapshot", "create", "both", "t/a/log", "owner-1/config.toml"]).ok();
    assert_eq!(files(&mut network, "both"), "owner-1/\nowner-1/config.toml\nt/\nt/a/\nt/a/log\n");

    one_file_comes_back_as_a_file(&mut network);
}

fn one_file_comes_back_as_a_file(network: &mut TestNetwork) {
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
        (&["snapshot", "create", "k", "t", "--passphrase-file", "key"], "not a passphrase"),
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

#[test]
fn exclude_leaves_out_what_git_ignores() {
    let mut network = one_node();
    let dir = network.path("");
    shell(
        &dir,
        "git init -q --bare repo; for d in t t/src t/src/deep t/build t/src/build; do mkdir $d; \
         (cd $d; touch a.log keep.log b1 c1 .env 'x y' '!x' '#x' '{b,c}1' 'a*' é1 m.py); done; \
         touch t/src/deep/build",
    );
    let all = shell(&dir, "cd t; find . -type f -printf '%P\\0' | tee ../all");
    let cases: [&[&str]; 14] = [
        &["*.log", "!keep.log"],
        &["!keep.log", "*.log"],
        &["[^b]1"],
        &["[!c]1", "/*.log"],
        &["?1", "build/"],
        &["build", "!build/keep.log"],
        &["build/*", "!build/keep.log"],
        &["*", "!*/", "!*.py"],
        &["/*", "!/src", "src/deep"],
        &["src/**", "!src/b1"],
        &["**/build/b1", "src/**/c1", "*/m.py", "k**g"],
        &["{b,c}1", "x y", ".*"],
        &[r"\!x", r"\#x", r"a\*"],
        &["[a-b][[:digit:]]", "[#{]*"],
    ];
    for (at, patterns) in cases.into_iter().enumerate() {
        std::fs::write(dir.join("patterns"), patterns.join("\n")).unwrap();
        let ignored = shell(
            &dir,
            "cd t; git --git-dir=../repo --work-tree=. -c core.excludesFile=../patterns \
             check-ignore -z --stdin < ../all",
        );
        let ignored: BTreeSet<_> = ignored.split('\0').collect();
        let expected: BTreeSet<_> = all.split('\0').filter(|it| !ignored.contains(it)).collect();
        let name = format!("t{at}");
        let mut create = vec!["snapshot", "create", &name, "t"];
        create.extend(patterns.iter().flat_map(|pattern| ["--exclude", *pattern]));
        let noted = network.polity(0, &create).ok().err.contains("outside of excluded");
        assert_eq!(noted, patterns[0] == "build", "{patterns:?}");
        let saved = network.polity(0, &["snapshot", "describe", &name, "--files"]).ok().out;
        let saved: BTreeSet<_> = saved.lines().filter(|it| !it.ends_with('/')).collect();
        assert_eq!(saved, expected, "{patterns:?}");
    }
}

#[test]
fn a_restore_names_unused_patterns_and_the_modes_that_it_keeps() {
    let mut network = one_node();
    let dir = network.path("");
    shell(
        &dir,
        "mkdir -m 750 t; mkdir -m 755 back home; touch t/old home/other; \
         [ $(id -u) != 0 ] || chown 1234:5678 t",
    );
    network.polity(0, &["snapshot", "create", "t", "t"]).ok();
    let mut restore =
        |more: &[&str]| network.polity(0, &[&["snapshot", "restore", "t", "-o"], more].concat());
    for more in [&["back"][..], &["home", "--force"]] {
        let kept = restore(more).ok();
        assert!(kept.err.contains(".: it keeps its mode 0755; the snapshot has 0750"), "{kept:?}");
    }
    restore(&["back", "--force"]).ok();
    assert_eq!(shell(&dir, "stat -c %a:%u:%g back"), shell(&dir, "stat -c %a:%u:%g t"));
    for target in ["some", "-"] {
        let typo = restore(&[target, "--only", "old", "--only", "typo.txt"]);
        assert!(typo.code != Some(0) && typo.err.contains("typo.txt"), "{typo:?}");
    }
    assert!(dir.join("some/old").exists());
}

#[test]
fn a_forced_restore_keeps_only_the_hard_links_of_the_snapshot() {
    let mut network = one_node();
    let dir = network.path("");
    shell(&dir, "mkdir t; cd t; echo x | tee a b c; ln c d; chmod 600 a; chmod 644 b c");
    network.polity(0, &["snapshot", "create", "t", "t"]).ok();
    let saved = shell(&dir, "stat -c %n:%a:%h t/*");
    for (change, written) in [
        ("true", 0),
        ("ln -f t/a t/b", 2),
        ("ln -f t/c t/b; rm t/d", 3),
        ("cp -al t copy; chmod 400 copy/*", 4),
    ] {
        shell(&dir, change);
        let restore = ["snapshot", "restore", "t", "-o", "t", "--force", "--json"];
        assert_eq!(
            network.polity(0, &restore).ok().json()["restored"]["files"],
            written,
            "{change}"
        );
        assert_eq!(shell(&dir, "stat -c %n:%a:%h t/*"), saved, "{change}");
    }
    assert_eq!(shell(&dir, "stat -c %a copy/* | uniq").trim(), "400");
}
