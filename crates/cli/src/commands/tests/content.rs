//! Tests of storing local files in a node and writing them back.

use super::world::{FakeLaunch, World, listing, run_polity};
use client::exit::Exit;
use objects::{Block, Cid, Codec, DirectoryBuilder, Entry, LinkCid, car, file, symlink};
use std::{
    fs,
    os::unix::fs::{MetadataExt, PermissionsExt, symlink as link},
    path::Path,
    time::{Duration, SystemTime},
};

/// A world with some files in `in`.
fn world_with_files() -> World {
    let world = World::new();
    world.write("in/small", b"small");
    world.write("in/empty", b"");
    world.write("in/sub/large", &vec![7; (3 << 20) + 5]);
    fs::create_dir(world.path("in/nothing")).unwrap();
    link("small", world.path("in/link")).unwrap();
    world
}

/// The CID of a local directory.
fn root_of(path: &Path) -> Cid {
    let tree = client::content::tree::Tree::list(path).unwrap();
    client::content::blocks::split_tree(&tree, &protocol::port::Sequential, &|_| Ok(()))
        .unwrap()
        .cid
}

fn run_with_cid(world: &World, line: &str, cid: Cid) -> Exit {
    world.run_polity(&line.replace('%', &cid.to_string()))
}

#[test]
fn a_directory_is_stored_and_restored_unchanged() {
    let world = world_with_files();
    assert_eq!(world.run_polity("put @in"), Exit::Success);
    let root = root_of(&world.path("in"));
    assert_eq!(run_with_cid(&world, "get % -o @out", root), Exit::Success);
    assert_eq!(root_of(&world.path("out")), root);
    assert_eq!(listing(&world.path("out")), listing(&world.path("in")));
    assert_eq!(fs::read_link(world.path("out/link")).unwrap(), Path::new("small"));
    for line in ["ls %", "ls %/sub -q", "ls %/small", "stat % --deep", "stat %/sub/large --json"] {
        assert_eq!(run_with_cid(&world, line, root), Exit::Success, "{line}");
    }
    assert_eq!(run_with_cid(&world, "get %/sub/large -o @one", root), Exit::Success);
    assert_eq!(fs::read(world.path("one")).unwrap(), vec![7; (3 << 20) + 5]);
    for wrong in ["ls %/gone", "get %/small/below -o @x", "get % -o -", "get bafy -o @x"] {
        assert_eq!(run_with_cid(&world, wrong, root), Exit::Usage, "{wrong}");
    }
}

#[test]
fn existing_blocks_are_not_sent_again() {
    let world = world_with_files();
    assert_eq!(world.run_polity("put @in --name first"), Exit::Success);
    let sent = world.polity.put_blocks();
    assert_eq!(
        sent, 9,
        "2 small files, 1 leaf four times and another, 1 node, a link, 3 directories"
    );
    assert_eq!(world.run_polity("put @in --json"), Exit::Success);
    assert_eq!(world.polity.put_blocks(), sent);
    world.write("in/small", b"other");
    assert_eq!(world.run_polity("put @in"), Exit::Success);
    assert_eq!(world.polity.put_blocks(), sent + 2, "the file and its directory");
}

#[test]
fn a_wrapped_file_keeps_its_name_and_only_hash_needs_no_node() {
    let world = world_with_files();
    assert_eq!(world.run_polity("put @in/small --wrap"), Exit::Success);
    let mut directory = DirectoryBuilder::new();
    let cid = Cid::of(Codec::Raw, b"small");
    directory.push(Entry { name: "small".into(), cid, size_bytes: 5 }).unwrap();
    let root = directory.finish(|_| Ok::<(), objects::Error>(())).unwrap().cid;
    assert_eq!(run_with_cid(&world, "get %/small -o @out", root), Exit::Success);
    assert_eq!(world.read("out"), "small");
    let nobody = world.text("nobody");
    let args = ["--data", &nobody, "put", &world.text("in"), "--only-hash"];
    assert_eq!(run_polity(&FakeLaunch::default(), &args), Exit::Success);
    assert!(!world.path("nobody").exists());
    assert_eq!(world.run_polity("put @gone"), Exit::Usage);
    assert_eq!(world.run_polity("put @in --only-hash --no-pin"), Exit::Usage);
}

#[test]
fn existing_files_are_kept_and_different_ones_need_force() {
    let world = world_with_files();
    assert_eq!(world.run_polity("put @in"), Exit::Success);
    let root = root_of(&world.path("in"));
    assert_eq!(run_with_cid(&world, "get % -o @out", root), Exit::Success);
    fs::remove_file(world.path("out/small")).unwrap();
    assert_eq!(run_with_cid(&world, "get % -o @out", root), Exit::Success, "it goes on");
    assert_eq!(root_of(&world.path("out")), root);
    world.write("out/sub/large", b"mine");
    assert_eq!(run_with_cid(&world, "get % -o @out", root), Exit::Usage);
    assert_eq!(world.read("out/sub/large"), "mine");
    assert_eq!(run_with_cid(&world, "get % -o @out --force", root), Exit::Success);
    assert_eq!(root_of(&world.path("out")), root);
    fs::remove_file(world.path("out/link")).unwrap();
    link("empty", world.path("out/link")).unwrap();
    assert_eq!(run_with_cid(&world, "get % -o @out", root), Exit::Usage);
    assert_eq!(run_with_cid(&world, "get % -o @out --force", root), Exit::Success);
    assert_eq!(root_of(&world.path("out")), root);
}

#[test]
fn an_unfinished_file_is_continued_and_a_wrong_one_is_replaced() {
    let world = world_with_files();
    assert_eq!(world.run_polity("put @in/sub/large"), Exit::Success);
    let content = vec![7; (3 << 20) + 5];
    let root = file(&content.clone().into()).0.cid;
    for part in [&content[..(1 << 20) + 9], &[8; 2 << 20], &[7; 5 << 20]] {
        fs::write(client::content::restore::part_path(&world.path("large"), root), part).unwrap();
        assert_eq!(run_with_cid(&world, "get % -o @large", root), Exit::Success);
        assert_eq!(fs::read(world.path("large")).unwrap(), content);
        fs::remove_file(world.path("large")).unwrap();
    }
}

/// Stores a directory with entries that no file system could contain.
fn store_directory(world: &World, entries: &[(&str, &Block)]) -> Cid {
    let mut directory = DirectoryBuilder::new();
    for (name, block) in entries {
        world.polity.set_block(block.cid, Some(&block.bytes));
        let size_bytes = block.bytes.len() as u64;
        directory.push(Entry { name: (*name).into(), cid: block.cid, size_bytes }).unwrap();
    }
    let keep = |block: Block| {
        world.polity.set_block(block.cid, Some(&block.bytes));
        Ok::<(), objects::Error>(())
    };
    directory.finish(keep).unwrap().cid
}

#[test]
fn nothing_is_written_outside_of_the_target_or_through_a_link() {
    let world = World::new();
    world.write("victim/file", b"mine");
    let evil = Block::of(Codec::Raw, &b"evil"[..]);
    let inner = store_directory(&world, &[("file", &evil)]);
    let inner = Block { cid: inner, bytes: directory_bytes(&[("file", &evil)]) };
    let out = symlink(world.path("victim").to_str().unwrap());
    let up = symlink("../victim/file");
    let fine = symlink("file");
    let root = store_directory(&world, &[("a", &out), ("b", &up), ("c", &fine), ("file", &evil)]);
    assert_eq!(run_with_cid(&world, "get % -o @out", root), Exit::Success);
    assert_eq!(listing(&world.path("out")), ["c", "file"]);
    // A link by itself has nothing beside it that it could lead to.
    assert_eq!(run_with_cid(&world, "get %/c -o @lone", root), Exit::Usage);
    assert!(!world.path("lone").is_symlink());
    // An existing link is not followed either.
    link(world.path("victim"), world.path("out/dir")).unwrap();
    let root = store_directory(&world, &[("dir", &inner)]);
    assert_eq!(run_with_cid(&world, "get % -o @out", root), Exit::Usage);
    fs::create_dir(world.path("other")).unwrap();
    link(world.path("victim/file"), world.path("other/file")).unwrap();
    let root = store_directory(&world, &[("file", &evil)]);
    assert_eq!(run_with_cid(&world, "get % -o @other --force", root), Exit::Usage);
    assert_eq!(world.read("victim/file"), "mine");
}

#[test]
fn every_stored_name_is_restored() {
    let world = World::new();
    let names = ["Icon\r", "a\tb", "two\nlines", "\x1b[2J", "sub\u{7}/\u{85}", "z.csv"];
    names.iter().for_each(|name| world.write(&format!("in/{name}"), name.as_bytes()));
    link("Icon\r", world.path("in/to\r")).unwrap();
    assert_eq!(world.run_polity("put @in"), Exit::Success);
    let root = root_of(&world.path("in"));
    for line in ["get % -o @out", "ls %", "ls % -q", "stat %", "export % -o @all.car"] {
        assert_eq!(run_with_cid(&world, line, root), Exit::Success, "{line}");
    }
    assert_eq!(listing(&world.path("out")), listing(&world.path("in")));
    assert_eq!(root_of(&world.path("out")), root);
    let other = World::new();
    fs::copy(world.path("all.car"), other.path("all.car")).unwrap();
    assert_eq!(other.run_polity("import @all.car"), Exit::Success);
    assert_eq!(run_with_cid(&other, "get % -o @out", root), Exit::Success);
    assert_eq!(root_of(&other.path("out")), root);
    // One of the files by itself, and in a directory of its own.
    let icon = format!("{root}/Icon\r");
    let (data, one) = (world.data.root().to_str().unwrap(), world.text("one"));
    let args = ["--data", data, "get", &icon, "-o", &one];
    assert_eq!(run_polity(&FakeLaunch::default(), &args), Exit::Success);
    assert_eq!(world.read("one"), "Icon\r");
    let path = world.text("in/Icon\r");
    let args = ["--data", data, "put", &path, "--wrap"];
    assert_eq!(run_polity(&FakeLaunch::default(), &args), Exit::Success);
    let wrapped = store_directory(&world, &[("Icon\r", &Block::of(Codec::Raw, &b"Icon\r"[..]))]);
    assert_eq!(run_with_cid(&world, "get % -o @wrapped", wrapped), Exit::Success);
    assert_eq!(listing(&world.path("wrapped")), ["Icon\r"]);
}

/// Stores a directory whose names were not checked.
fn store_unchecked_directory(world: &World, names: &[&str], cid: Cid) -> Cid {
    let entries: Vec<_> = names.iter().map(|name| (*name, cid.into())).collect();
    store_links(world, &entries)
}

/// Stores a directory with any names and links (protobuf: IPLD specification of DAG-PB).
fn store_links(world: &World, entries: &[(&str, LinkCid)]) -> Cid {
    let field = |number: u8, bytes: &[u8]| {
        [&[number << 3 | 2, u8::try_from(bytes.len()).unwrap()], bytes].concat()
    };
    let link = |(name, cid): &(&str, LinkCid)| {
        let size = [3 << 3, 1];
        field(2, &[&field(1, &cid.to_bytes())[..], &field(2, name.as_bytes()), &size].concat())
    };
    let bytes: Vec<u8> = entries.iter().flat_map(link).chain(field(1, &[8, 1])).collect();
    let block = Block::of(Codec::DagPb, bytes);
    world.polity.set_block(block.cid, Some(&block.bytes));
    block.cid
}

#[test]
fn only_invalid_names_are_left_out() {
    let world = World::new();
    let good = Block::of(Codec::Raw, &b"good"[..]);
    world.polity.set_block(good.cid, Some(&good.bytes));
    let names = ["", ".", "..", "../up", "/root", "a\0b", "good", "good", "later"];
    let root = store_unchecked_directory(&world, &names, good.cid);
    let above = store_unchecked_directory(&world, &["..", "sub"], root);
    for (root, below) in [(root, "out"), (above, "out/sub")] {
        assert_eq!(run_with_cid(&world, "get % -o @out --json", root), Exit::Unverified);
        assert_eq!(listing(&world.path(below)), ["good", "later"]);
        fs::remove_dir_all(world.path("out")).unwrap();
    }
    assert!(!world.path("up").exists());
    assert_eq!(run_with_cid(&world, "ls %", root), Exit::Unverified);
    assert_eq!(run_with_cid(&world, "get %/good -o @one", root), Exit::Success);
    assert_eq!(world.read("one"), "good");
    // A name that is only invalid on disks.
    let root = store_directory(&world, &[("good", &good), (&"x".repeat(256), &good)]);
    assert_eq!(run_with_cid(&world, "get % -o @out", root), Exit::Unverified);
    assert_eq!(listing(&world.path("out")), ["good"]);
}

#[test]
fn links_given_as_output_are_followed_and_files_go_into_directories() {
    let world = world_with_files();
    assert_eq!(world.run_polity("put @in"), Exit::Success);
    let root = root_of(&world.path("in"));
    fs::create_dir_all(world.path("large/disk")).unwrap();
    link("large/disk", world.path("data-of-mine")).unwrap();
    for time in ["first", "again"] {
        let exit = run_with_cid(&world, "get % -o @data-of-mine", root);
        assert_eq!(exit, Exit::Success, "{time}");
    }
    assert_eq!(root_of(&world.path("large/disk")), root);
    assert!(world.path("data-of-mine").is_symlink());
    assert_eq!(fs::read_link(world.path("large/disk/link")).unwrap(), Path::new("small"));
    fs::create_dir(world.path("inbox")).unwrap();
    assert_eq!(run_with_cid(&world, "get %/small -o @inbox", root), Exit::Success);
    assert_eq!(world.read("inbox/small"), "small");
    let small = Cid::of(Codec::Raw, b"small");
    assert_eq!(run_with_cid(&world, "get % -o @inbox", small), Exit::Success);
    assert_eq!(world.read(&format!("inbox/{small}")), "small");
    world.write("inbox/small", b"mine");
    assert_eq!(run_with_cid(&world, "get %/small -o @inbox", root), Exit::Usage, "it differs");
}

fn directory_bytes(entries: &[(&str, &Block)]) -> bytes::Bytes {
    let entry = |(name, block): &(&str, &Block)| Entry {
        name: (*name).into(),
        cid: block.cid,
        size_bytes: block.bytes.len() as u64,
    };
    objects::directory(&entries.iter().map(entry).collect::<Vec<_>>()).unwrap().bytes
}

#[test]
fn a_car_is_exported_and_imported_and_a_damaged_one_is_refused() {
    let world = world_with_files();
    assert_eq!(world.run_polity("put @in"), Exit::Success);
    let root = root_of(&world.path("in"));
    assert_eq!(run_with_cid(&world, "export % -o @all.car", root), Exit::Success);
    assert_eq!(run_with_cid(&world, "export % -o @all.car", root), Exit::Usage, "it is there");
    let other = World::new();
    let bytes = fs::read(world.path("all.car")).unwrap();
    assert!(bytes.starts_with(&car::header(&[root])));
    other.write("all.car", &bytes);
    other.write("cut.car", &bytes[..bytes.len() - 1]);
    let mut forged = bytes.clone();
    *forged.last_mut().unwrap() ^= 1;
    other.write("forged.car", &forged);
    for wrong in ["cut", "forged"] {
        assert_eq!(other.run_polity(&format!("import @{wrong}.car")), Exit::Unverified, "{wrong}");
    }
    assert_eq!(other.run_polity("import @all.car"), Exit::Success);
    assert_eq!(run_with_cid(&other, "get % -o @out", root), Exit::Success);
    assert_eq!(root_of(&other.path("out")), root);
    // Without all its blocks the content cannot be pinned.
    let third = World::new();
    third.write("roots.car", &car::header(&[root]));
    assert_eq!(third.run_polity("import @roots.car"), Exit::Unverified);
    assert_eq!(third.run_polity("import @roots.car --no-pin"), Exit::Success);
}

#[test]
fn garbage_collection_removes_only_unpinned_content() {
    let world = world_with_files();
    assert_eq!(world.run_polity("put @in"), Exit::Success);
    assert_eq!(world.run_polity("put @in/small --no-pin"), Exit::Success);
    let root = root_of(&world.path("in"));
    for line in ["storage status", "storage pins", "storage pins --label user --json"] {
        assert_eq!(world.run_polity(line), Exit::Success, "{line}");
    }
    assert_eq!(run_with_cid(&world, "pin %/sub --name sub", root), Exit::Success);
    assert_eq!(run_with_cid(&world, "unpin %", root), Exit::Success);
    assert_eq!(run_with_cid(&world, "unpin %", root), Exit::Usage, "it is not pinned");
    assert_eq!(world.run_polity("storage gc --dry-run"), Exit::Success);
    assert_eq!(run_with_cid(&world, "get %/small -o @before", root), Exit::Success);
    assert_eq!(world.run_polity("storage gc"), Exit::Success);
    assert_eq!(run_with_cid(&world, "get %/small -o @after", root), Exit::Unverified);
    let sub = root_of(&world.path("in/sub"));
    assert_eq!(run_with_cid(&world, "get % -o @sub", sub), Exit::Success);
}

#[test]
fn damaged_and_lost_blocks_are_reported() {
    let world = world_with_files();
    assert_eq!(world.run_polity("put @in"), Exit::Success);
    assert_eq!(world.run_polity("storage verify"), Exit::Success);
    assert_eq!(world.run_polity("storage scrub"), Exit::Success);
    let root = root_of(&world.path("in"));
    let small = Cid::of(Codec::Raw, b"small");
    world.polity.set_block(small, Some(b"spoiled"));
    assert_eq!(world.run_polity("storage verify"), Exit::Unverified);
    assert_eq!(run_with_cid(&world, "get % -o @out", root), Exit::Unverified);
    world.polity.set_block(small, None);
    assert_eq!(run_with_cid(&world, "get % -o @out", root), Exit::Unverified);
    assert_eq!(world.run_polity("put @in"), Exit::Success, "what was lost is sent again");
    assert_eq!(run_with_cid(&world, "get % -o @out", root), Exit::Success);
}

#[test]
fn missing_content_is_fetched_from_named_peers() {
    let world = World::new();
    let (root, blocks) = file(&vec![9; 3 << 20].into());
    world.polity.foreign(blocks);
    assert_eq!(run_with_cid(&world, "get % -o @out", root.cid), Exit::Unverified);
    assert_eq!(run_with_cid(&world, "get % -o @out --from /peer", root.cid), Exit::Success);
    assert_eq!(fs::read(world.path("out")).unwrap(), vec![9; 3 << 20]);
    let line = "pin % --from /peer --from /other";
    assert_eq!(run_with_cid(&world, line, root.cid), Exit::Success);
}

#[test]
fn shards_of_protected_content_are_located() {
    let world = world_with_files();
    assert_eq!(world.run_polity("put @in --durability 4+2"), Exit::Success);
    let root = root_of(&world.path("in"));
    assert_eq!(run_with_cid(&world, "storage where %", root), Exit::Success);
    assert_eq!(run_with_cid(&world, "storage where % --json", root), Exit::Success);
    let sub = root_of(&world.path("in/sub"));
    assert_eq!(run_with_cid(&world, "storage where %", sub), Exit::Usage);
    assert_eq!(run_with_cid(&world, "storage where %/sub", root), Exit::Usage);
    assert_eq!(run_with_cid(&world, "storage protect % x3", sub), Exit::Success);
    assert_eq!(run_with_cid(&world, "storage where %", sub), Exit::Success);
    for wrong in ["0+2", "4", "65+1", "x1"] {
        let line = format!("storage protect % {wrong}");
        assert_eq!(run_with_cid(&world, &line, root), Exit::Usage, "{wrong}");
    }
}

#[test]
fn results_are_spread_if_the_user_asks_for_durability() {
    let world = World::new();
    world.write("in/a.csv", b"a");
    world.write("in/b.csv", b"b");
    let run = "run @program.wasm --each @in/*.csv -o @out --durability x3";
    assert_eq!(world.run_polity(&format!("{run} --save @job.toml")), Exit::Success);
    let root = root_of(&world.path("out"));
    assert_eq!(run_with_cid(&world, "storage where %", root), Exit::Success);
    assert!(world.read("job.toml").contains("durability = \"x3\""));
    assert_eq!(world.run_polity(&format!("{run} --detach")), Exit::Usage);
    // The job file contains the durability too.
    let small = Cid::of(Codec::Raw, b"a");
    world.polity.set_block(small, None);
    assert_eq!(world.run_polity("run @job.toml"), Exit::Success);
    let root = root_of(&world.path("out"));
    assert_eq!(run_with_cid(&world, "storage where %", root), Exit::Success);
    assert_eq!(run_with_cid(&world, "get % -o @again", root), Exit::Success);
    assert_eq!(root_of(&world.path("again")), root);
}

#[test]
fn permissions_and_times_are_kept_if_the_user_asks_for_it() {
    let world = world_with_files();
    let plain = root_of(&world.path("in"));
    let time = SystemTime::UNIX_EPOCH + Duration::new(1_000_000_000, 123_456_789);
    for (name, mode) in [("in/small", 0o600), ("in/sub/large", 0o755), ("in/sub", 0o750)] {
        let path = world.path(name);
        fs::File::open(&path).unwrap().set_modified(time).unwrap();
        fs::set_permissions(&path, fs::Permissions::from_mode(mode)).unwrap();
    }
    assert_eq!(root_of(&world.path("in")), plain, "they change no CID by themselves");
    let root = |path: &str| {
        let options = client::content::tree::TreeOptions { hidden: true, attributes: true };
        let tree = client::content::tree::Tree::list_with(&world.path(path), options).unwrap();
        let take = |_| Ok(());
        client::content::blocks::split_tree(&tree, &protocol::port::Sequential, &take).unwrap().cid
    };
    assert_eq!(world.run_polity("put @in --preserve"), Exit::Success);
    let kept = root("in");
    assert_ne!(kept, plain);
    for time in ["first", "again"] {
        assert_eq!(run_with_cid(&world, "get % -o @out", kept), Exit::Success, "{time}");
    }
    for name in ["small", "sub/large", "sub", "empty", "link"] {
        let [of_in, of_out] = ["in", "out"].map(|dir| {
            let found = fs::symlink_metadata(world.path(dir).join(name)).unwrap();
            (found.mode(), found.mtime(), found.mtime_nsec())
        });
        assert_eq!(of_out, of_in, "{name}");
    }
    assert_eq!((root("out"), root_of(&world.path("out"))), (kept, plain));
    assert_eq!(run_with_cid(&world, "get %/sub/large -o @one", kept), Exit::Success);
    assert_eq!(fs::metadata(world.path("one")).unwrap().mode() & 0o777, 0o755);
}

#[test]
fn hidden_files_are_stored_unless_the_user_leaves_them_out() {
    let world = World::new();
    world.write("in/a", b"a");
    let without = root_of(&world.path("in"));
    world.write("in/.git/config", b"secret");
    assert_eq!(world.run_polity("put @in --no-hidden"), Exit::Success);
    assert_eq!(run_with_cid(&world, "get % -o @out", without), Exit::Success);
    assert_eq!(listing(&world.path("out")), ["a"]);
    let with = root_of(&world.path("in"));
    assert_eq!(run_with_cid(&world, "get % -o @all", with), Exit::Unverified, "it is not there");
    assert_eq!(world.run_polity("put @in"), Exit::Success);
    assert_eq!(run_with_cid(&world, "get % -o @all", with), Exit::Success);
}

#[test]
fn entries_beside_unusual_cids_can_be_used() {
    let world = World::new();
    let good = Block::of(Codec::Raw, &b"good"[..]);
    let inner = directory_bytes(&[("good", &good)]);
    let inner_cid = [&[1, 0x70, 0, inner.len() as u8][..], &inner].concat();
    let inner_cid = LinkCid::read(&inner_cid).unwrap().0;
    world.polity.set_block(good.cid, Some(&good.bytes));
    let usual = [("good", good.cid.into()), ("in", inner_cid.clone())];
    let text: LinkCid = "bafkqaaly".parse().unwrap();
    let whole = store_links(&world, &[&usual[..], &[("text", text)]].concat());
    let foreign = "baf4bcfg4ep767tjp5lxyanx5urpjjgx5q2volvy".parse().unwrap();
    let partly = store_links(&world, &[&usual[..], &[("other", foreign)]].concat());

    for line in ["ls %", "ls %/in", "stat % --deep", "pin %", "pin %/in"] {
        assert_eq!(run_with_cid(&world, line, whole), Exit::Success, "{line}");
        assert_eq!(run_with_cid(&world, line, partly), Exit::Success, "{line}");
    }
    assert_eq!(run_with_cid(&world, "get % -o @out", whole), Exit::Success);
    assert_eq!(listing(&world.path("out")), ["good", "in/good", "text"]);
    assert_eq!(world.read("out/text"), "x");
    assert_eq!(run_with_cid(&world, "get % -o @partly", partly), Exit::Unverified);
    assert_eq!(listing(&world.path("partly")), ["good", "in/good"]);
    assert_eq!(run_with_cid(&world, "get %/other -o @other", partly), Exit::Usage);

    // The CIDs themselves can be named, too.
    assert_eq!(world.run_polity("get bafkqaaly -o @text"), Exit::Success);
    assert_eq!(world.read("text"), "x");
    assert_eq!(world.run_polity(&format!("get {inner_cid}/good -o @named")), Exit::Success);
    for line in ["ls", "stat", "pin", "unpin"] {
        // It was pinned above by its path.
        assert_eq!(world.run_polity(&format!("{line} {inner_cid}")), Exit::Success, "{line}");
    }
    let other = World::new();
    for (root, file, exit) in [
        (whole.to_string(), "whole.car", Exit::Success),
        (partly.to_string(), "partly.car", Exit::Unverified),
        (inner_cid.to_string(), "inner.car", Exit::Success),
    ] {
        let path = world.text(file);
        assert_eq!(world.run_polity(&format!("export {root} -o {path}")), exit);
        assert_eq!(other.run_polity(&format!("import {path}")), Exit::Success, "{file}");
    }
    assert_eq!(run_with_cid(&other, "get % -o @out", whole), Exit::Success);
    assert_eq!(listing(&other.path("out")), ["good", "in/good", "text"]);
}

#[test]
fn entries_that_are_no_files_are_left_out() {
    let world = World::new();
    let value = Block::of(Codec::DagCbor, vec![0xa0]);
    let no_unixfs = Block::of(Codec::DagPb, Vec::new());
    let good = Block::of(Codec::Raw, &b"good"[..]);
    let root = store_directory(&world, &[("a", &value), ("b", &no_unixfs), ("good", &good)]);
    assert_eq!(run_with_cid(&world, "get % -o @out", root), Exit::Unverified);
    assert_eq!(listing(&world.path("out")), ["good"]);
    assert_eq!(run_with_cid(&world, "get % -o @value", value.cid), Exit::Usage);
}

fn mode_of(world: &World, name: &str) -> u32 {
    fs::metadata(world.path(name)).unwrap().mode() & 0o777
}

/// A node without links whose UnixFS message has this type and data, and the mode 0o700.
fn node_with_mode(unixfs_type: u8, data: [u8; 4]) -> Block {
    let head = [0x0a, 13, 8, unixfs_type, 0x12, 4];
    Block::of(Codec::DagPb, [&head[..], &data, &[0x18, 4, 0x38, 0xc0, 3]].concat())
}

#[test]
fn the_mode_of_a_link_changes_no_file() {
    let world = World::new();
    world.write("out/mine", b"mine");
    let before = mode_of(&world, "out/mine");
    let [dangling, to_file] = [*b"none", *b"mine"].map(|to| node_with_mode(4, to));
    let root = store_directory(&world, &[("a", &dangling), ("b", &to_file)]);
    assert_eq!(run_with_cid(&world, "get % -o @out", root), Exit::Success);
    assert_eq!(mode_of(&world, "out/b"), before);
}

#[test]
fn an_equal_file_of_foreign_blocks_is_kept_and_gets_its_mode_with_force() {
    let world = World::new();
    let leaf = node_with_mode(2, *b"text");
    let part = objects::FileRoot { cid: leaf.cid, size_bytes: 4, dag_size_bytes: 15 };
    let (_, above) = objects::file_with_attributes(part, objects::Attributes::default());
    let root = store_directory(&world, &[("a", &leaf), ("b", &above)]);
    world.write("out/a", b"text");
    let before = mode_of(&world, "out/a");
    for (text, exit) in [("test", Exit::Usage), ("texts", Exit::Usage), ("text", Exit::Success)] {
        world.write("out/b", text.as_bytes());
        assert_eq!(run_with_cid(&world, "get % -o @out", root), exit, "{text}");
    }
    assert_eq!(mode_of(&world, "out/a"), before);
    assert_eq!(run_with_cid(&world, "get % -o @out --force", root), Exit::Success);
    assert_eq!(mode_of(&world, "out/a"), 0o700);
}
