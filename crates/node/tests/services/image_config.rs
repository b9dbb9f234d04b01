//! Images mean what they mean under Docker: their arguments, groups, directories and platforms.

use super::{SLOT, explain, inside, nodes, shell, with_buildah, write_base, write_box};
use crate::test_network::{Node, POLITY};
use serde_json::{Value, json};
use std::{fs, path::Path};

fn pack(node: &Node, path: &str) -> Value {
    node.polity(&["service", "pack", path, "--json"]).ok().json()
}

fn describe(dir: &Path, lines: &str) {
    fs::create_dir_all(dir.join("app")).unwrap();
    fs::write(dir.join("app/service.toml"), lines).unwrap();
}

/// Stores a service as f90a517 packed it: with `Cmd` as part of its entry. Returns its CID.
fn as_released(node: &Node, dir: &Path, path: &str) -> String {
    let mut service = pack(node, path)["service"].take();
    service["program"]["box"].as_object_mut().unwrap().remove("default_args").unwrap();
    fs::write(dir.join("old.json"), service.to_string()).unwrap();
    node.polity(&["service", "import", "old.json"]).ok().out.trim().into()
}

#[test]
fn arguments_replace_cmd_and_the_user_keeps_its_groups_and_directories() {
    let mut network = nodes(1);
    let dir = network.path("");
    let node = &*network.node(0);
    write_base(&dir);
    shell(
        &dir,
        "mkdir base/etc; echo app:x:1000:1000::/: > base/etc/passwd; \
         printf 'app:x:1000:app\\naudio:x:29:other,app\\nvideo:x:44:apple\\n' > base/etc/group",
    );
    let steps = "FROM scratch\nCOPY base /\nRUN mkdir -m 750 /app /app/cache && chown -R app /app\n\
        USER app\nENTRYPOINT [\"echo\"]\nCMD [\"default\"]\n";
    fs::write(dir.join("Containerfile"), steps).unwrap();
    with_buildah(&dir, "buildah build -t oci:echo .");
    let job = |cid: &str, args: &[&str]| {
        node.polity(&[&["run", &format!("box:{cid}")], args].concat()).ok().out
    };
    let packed = pack(node, "echo");
    let cid = packed["cid"].as_str().unwrap();
    assert_eq!(job(cid, &[]), "default\n");
    assert_eq!(job(cid, &["--arg", "given"]), "given\n");
    assert_eq!(job(&as_released(node, &dir, "echo"), &["--arg", "given"]), "default given\n");

    let answer_after = |command: &[&str]| {
        node.polity(&[&["service"], command].concat()).ok();
        node.polity(&["service", "call", "app"]).ok().out
    };
    describe(&dir, "image = '../echo'\nargs = ['described']");
    assert_eq!(answer_after(&["run", "app"]), "described\n");
    assert_eq!(answer_after(&["run", "app", "--arg", "--typed"]), "--typed\n");
    describe(&dir, "image = '../echo'\nentry = ['echo', 'new']");
    assert_eq!(answer_after(&["update", "app", "app"]), "new --typed\n");

    shell(&dir, "mkdir app/cache");
    describe(
        &dir,
        "image = '../echo'\nentry = ['sh', '-c', 'touch a cache/a && stat -c %a . cache']",
    );
    assert_eq!(answer_after(&["run", "app"]), "750\n750\n");

    assert_eq!(packed["service"]["program"]["box"]["groups"], json!([29]));
    for (user, groups) in [("1000", json!([29])), ("app:video", Value::Null)] {
        describe(&dir, &format!("image = '../echo'\nuser = '{user}'"));
        assert_eq!(pack(node, "app")["service"]["program"]["box"]["groups"], groups);
    }
}

#[test]
fn a_service_of_the_last_release_keeps_its_cid_and_is_not_restarted() {
    let mut network = nodes(1);
    let dir = network.path("");
    let node = &*network.node(0);
    describe(&dir, "entry = ['run']\narch = 'amd64'");
    fs::write(dir.join("app/run"), "text").unwrap();
    assert_eq!(
        pack(node, "app")["cid"],
        "bafyreiapsm5os3izg364xqwh4ddihlq7sl7t6vpwezrqteq2mbjm2pxbei"
    );

    let args = "args = ['httpd', '-f', '-p', '8080', '-h', '/www']\nstate = ['/data']\n";
    write_box(&dir, "web", &[args, SLOT]);
    let old = as_released(node, &dir, "web");
    node.polity(&["service", "run", &old, "--name", "web"]).ok();
    inside(node, "web", "echo scratch > /word; echo state > /data/word");
    node.polity(&["service", "run", "web"]).ok();
    node.polity(&["service", "update", "web", "web"]).ok();
    assert_eq!(explain(node, "web")["program"], old);
    assert_eq!(inside(node, "web", "cat /word"), "scratch\n");
    fs::write(dir.join("web/word"), "new\n").unwrap();
    node.polity(&["service", "run", "web"]).ok();
    assert_eq!(inside(node, "web", "cat /app/word /data/word"), "new\nstate\n");
}

#[test]
fn arch_chooses_an_image_and_does_not_relabel_one() {
    let mut network = nodes(1);
    let dir = network.path("");
    let node = &*network.node(0);
    shell(&dir, "mkdir source; cd source; echo pc > amd64; echo arm > arm64");
    let steps = "FROM scratch\nARG TARGETARCH\nCOPY $TARGETARCH /file\nCMD [\"run\"]\n";
    fs::write(dir.join("source/Dockerfile"), steps).unwrap();
    with_buildah(
        &dir,
        "for it in linux/amd64 linux/arm64 windows/arm64; do buildah build --platform $it --manifest all -t localhost/$it source; done; \
         buildah manifest push --all localhost/all oci:all; \
         for it in amd64 arm64; do buildah push localhost/linux/$it docker-archive:$it.tar; done",
    );
    for arch in ["amd64", "arm64"] {
        let alone = pack(node, &format!("{arch}.tar"));
        for image in ["all", "source/Dockerfile"] {
            describe(&dir, &format!("image = '../{image}'\nfiles = []\narch = '{arch}'"));
            let cid = with_buildah(&dir, &format!("{POLITY} service pack app --data owner-1"));
            assert_eq!(alone["cid"], cid.trim(), "{image} for {arch}");
        }
    }
    write_base(&dir);
    for (image, reason) in [
        ("all", "no image for linux/s390x, only for linux/amd64, linux/arm64, windows/arm64"),
        ("amd64.tar", "arch is s390x, but the image is for amd64"),
        ("base", "arch is s390x, but the image is for"),
    ] {
        describe(&dir, &format!("image = '../{image}'\narch = 's390x'"));
        let refused = node.polity(&["service", "pack", "app"]);
        assert!(refused.err.contains(reason), "{refused:?}");
    }
}
