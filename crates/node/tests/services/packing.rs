//! What can be packed, and that the same input gives the same service.

use super::{SLOT, nodes, shell, write_base, write_box};
use crate::test_network::POLITY;
use serde_json::Value;
use std::fs;

#[test]
fn the_same_tree_gives_one_cid_whatever_its_umask_times_and_owner() {
    let mut network = nodes(2);
    let dir = network.path("");
    fs::create_dir(dir.join("one")).unwrap();
    write_box(&dir.join("one"), "app", &["entry = ['./run']\n", SLOT]);
    shell(
        &dir,
        "printf '#!/bin/sh\\n' > one/app/run; chmod 775 one/app/run; echo é > one/app/café",
    );
    shell(
        &dir,
        "umask 077; cp -r one two; find two -exec touch -h -d 2001-01-01 {} +; mkdir two/app/.git; echo KEY=1 > two/app/.env; [ $(id -u) != 0 ] || chown -Rh 12:34 two",
    );
    let mut pack = |at, path| network.polity(at, &["service", "pack", path]).ok().out;
    let first = pack(0, "one/app");
    assert_eq!(pack(1, "two/app/service.toml"), first);
    shell(&dir, "echo more >> two/app/run");
    assert_ne!(pack(1, "two/app"), first);
}

#[test]
fn an_image_keeps_neither_devices_nor_set_id_bits_and_leads_nowhere_else() {
    let mut network = nodes(1);
    let dir = network.path("");
    let node = &*network.node(0);
    write_base(&dir);
    shell(
        &dir,
        "mkdir victim app; echo x | tee base/suid base/twin; chmod 4755 base/suid base/twin; ln -s $PWD/victim base/away; ln -s ../../.. base/up; echo in > file; \
         tar -cf image.tar -C base . -C / dev/null; tar -rf image.tar --transform 's,^,away/,' file; gzip -k image.tar; \
         tar -cPf escape.tar --transform 's,^,../,' file; head -c 300000 image.tar > cut.tar; \
         (head -c -8 image.tar.gz; echo 1234567) > damaged.tgz; truncate -s 9M hole; tar -cSf sparse.tar --format=posix hole",
    );
    let describe = |image: &str| {
        let entry =
            "['sh', '-c', 'stat -c %a /suid; cp /suid /twin && cat /away/file /up/up/suid']";
        fs::write(dir.join("app/service.toml"), format!("image = '../{image}'\nentry = {entry}"))
            .unwrap();
        node.polity(&["service", "run", "app"])
    };
    let packed = describe("image.tar.gz").ok();
    assert!(
        packed.err.contains("dev/null are left out")
            && packed.err.contains("lose their set-id bits"),
        "{packed:?}"
    );
    assert_eq!(node.polity(&["service", "call", "app"]).ok().out, "755\nin\nx\n");
    assert_eq!(shell(&dir, "ls victim"), "");
    for (image, reason) in [
        ("escape.tar", "leads out of the image"),
        ("cut.tar", "is cut off"),
        ("damaged.tgz", "checksum"),
        ("sparse.tar", "without --sparse"),
        ("file", "no tar file"),
    ] {
        assert!(describe(image).err.contains(reason), "{image}");
    }
}

#[test]
fn a_dockerfile_and_the_archives_of_its_image_give_one_service() {
    let mut network = nodes(1);
    let dir = network.path("");
    let node = &*network.node(0);
    write_base(&dir);
    let storage = format!(
        "[storage]\ndriver = 'vfs'\ngraphroot = '{0}/graph'\nrunroot = '{0}/run'\n",
        dir.display()
    );
    fs::write(dir.join("storage.conf"), storage).unwrap();
    fs::write(dir.join("Containerfile"), "FROM scratch\nCOPY base /\n").unwrap();
    fs::create_dir(dir.join("app")).unwrap();
    let steps = "RUN rm /bin/api && echo built > /www/index.html\nENV A=b\nEXPOSE 8080 443\nSTOPSIGNAL 3\nCMD [\"httpd\", \"-f\", \"-p\", \"8080\", \"-h\", \"/www\"]";
    fs::write(dir.join("app/Dockerfile"), format!("FROM localhost/base\n{steps}\n")).unwrap();
    let packed = shell(
        &dir,
        &format!(
            "export CONTAINERS_STORAGE_CONF=$PWD/storage.conf BUILDAH_ISOLATION=chroot; exec 3>&1 >/dev/null; buildah build -t oci:layout .; \
             buildah tag $(buildah pull -q oci:layout) base; \
             buildah build --timestamp 0 -t app app; buildah push app docker-archive:docker.tar; buildah push app oci-archive:oci.tar; \
             for path in app docker.tar oci.tar; do {POLITY} service pack $path --data owner-1 >&3; done"
        ),
    );
    let cids: Vec<_> = packed.lines().collect();
    assert_eq!(cids, [cids[0]; 3]);
    node.polity(&["service", "run", cids[0], "--name", "app"]).ok();
    assert_eq!(node.polity(&["service", "call", "app"]).ok().out, "built\n");
    assert_eq!(
        super::inside(node, "app", "echo $A; ls /bin/api"),
        "b\nls: /bin/api: No such file or directory\n"
    );
}

#[test]
fn a_package_of_celaut_keeps_its_ids_and_its_bytes() {
    let mut network = nodes(1);
    let dir = network.path("");
    let node = &*network.node(0);
    let package = include_bytes!("tiny.celaut.bee");
    let expected = serde_json::from_str::<Value>(include_str!("tiny.json")).unwrap();
    fs::write(dir.join("tiny.celaut.bee"), package).unwrap();
    let imported = node.polity(&["service", "import", "tiny.celaut.bee", "--json"]).ok().json();
    let cid = imported["cid"].as_str().unwrap();
    let blocks = expected["blocks_in_closing_order"].as_array().unwrap();
    assert_eq!(
        imported["blocks"],
        blocks.iter().map(|block| block["id"].clone()).collect::<Value>()
    );
    assert!(
        node.polity(&["service", "describe", cid])
            .ok()
            .out
            .contains(expected["service_id"].as_str().unwrap())
    );
    for name in ["again.celaut.bee", "again.json", "again.cbor"] {
        node.polity(&["service", "export", cid, "-o", name]).ok();
        assert_eq!(node.polity(&["service", "import", name]).ok().out.trim(), cid);
    }
    assert_eq!(fs::read(dir.join("again.celaut.bee")).unwrap(), package);
    let flipped = [&package[..20_000], b"?", &package[20_001..]].concat();
    for (bytes, reason) in
        [(&package[..30_000], "cut off"), (&flipped, "damaged"), (&[], "no service")]
    {
        fs::write(dir.join("bad.bee"), bytes).unwrap();
        assert!(node.polity(&["service", "import", "bad.bee"]).err.contains(reason), "{reason}");
    }

    write_box(&dir, "own", &["entry = ['/app/run']\nneeds = ['WORD']\n", SLOT]);
    shell(
        &dir,
        "printf '#!/bin/sh\\ncp /__config__ /www/index.html; exec httpd -f -p 8080 -h /www\\n' > own/run; chmod +x own/run",
    );
    node.polity(&["service", "pack", "own", "--name", "own"]).ok();
    node.polity(&["service", "export", "own", "-o", "own.bee"]).ok();
    node.polity(&["service", "import", "own.bee", "--name", "back"]).ok();
    node.polity(&["service", "run", "back", "--env", "WORD=configured"]).ok();
    assert!(node.polity(&["service", "call", "back", "--json"]).ok().out.contains("configured"));
}
