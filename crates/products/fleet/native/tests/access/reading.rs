//! What a sandboxed program gets to see.

use crate::support::{Device, OWNER, assert_error, owner_rule, passed, request, view_of};
use native::{AccessRule, COPIED_BYTES, COPIED_ENTRIES, Error};
use protocol::{
    fleet::Access,
    port::{HostContent, RunRequest},
};
use std::{
    ffi::OsStr,
    fs::{self, File},
    os::unix::ffi::OsStrExt,
    path::Path,
    time::{Duration, UNIX_EPOCH},
};

#[tokio::test]
async fn a_directory_is_copied_without_what_a_program_cannot_have() {
    let device = Device::new();
    device.write("app/sub/file", "text");
    device.write("app/line\nbreak", "hidden");
    fs::write(Path::new(&device.path("app")).join(OsStr::from_bytes(b"\xff")), "hidden").unwrap();
    fs::create_dir(device.path("app/empty")).unwrap();
    device.link("app/near", "sub/file");
    device.link("app/up", "../secret");
    device.link("app/absolute", &device.path("secret"));
    device.fifo("app/pipe");
    let file = File::open(device.path("app/sub/file")).unwrap();
    file.set_modified(UNIX_EPOCH + Duration::from_secs(7)).unwrap();
    let view = view_of(device.allow(&["app"], &["app"], &[])).await.unwrap();
    let expected = [
        "app/",
        "app/empty/",
        "app/near->sub/file",
        "app/sub/",
        "app/sub/file=text",
        "app/up->../secret",
    ];
    assert_eq!(device.listed(&view), expected);
    assert_eq!(view.entries[&device.path("app/sub/file")].modified_ns, 7_000_000_000);
    assert!(view.writable.is_empty());
}

#[tokio::test]
async fn files_of_the_kernel_are_read_whatever_their_size_says() {
    let device = Device::new();
    for path in ["/proc/version", "/sys/devices/system/cpu/possible"] {
        let view = view_of(device.allow(&["/proc", "/sys"], &[path], &[])).await.unwrap();
        assert_eq!(view.entries[path].content, HostContent::File(fs::read(path).unwrap().into()));
    }
    for path in ["/proc", "/proc/self", "/proc/self/environ"] {
        let view = view_of(device.allow(&["/proc"], &[path], &[])).await;
        assert_error(view, Error::Refused, "variables of the node");
    }
}

#[tokio::test]
async fn links_are_followed_only_within_the_grant() {
    let device = Device::new();
    device.write("app/v2/file", "two");
    device.link("app/current", "v2");
    device.link("app/out", "..");
    device.link("app/broken", "nowhere");
    device.link("by-operator", "app/v2");
    for (granted, path) in [("app", "app/current/file"), ("by-operator", "by-operator/file")] {
        let view = view_of(device.allow(&[granted], &[path], &[])).await.unwrap();
        assert_eq!(device.listed(&view), [format!("{path}=two")]);
    }
    // In the second case a command could have made the link that the operator names.
    for granted in [&["app"][..], &["app", "app/out/secret"]] {
        let view = view_of(device.allow(granted, &["app/out/secret"], &[])).await;
        assert_error(view, Error::Refused, "out of the granted path");
    }
    let view = view_of(device.allow(&["app"], &[], &["app/broken"])).await;
    assert_error(view, Error::Refused, "broken link");
    let allowed = device.allow(&["later"], &["later"], &[]);
    device.link("later", "data");
    assert_error(view_of(allowed).await, Error::Refused, "data directory");
}

#[tokio::test]
async fn nested_paths_are_copied_once_and_write_includes_read() {
    let device = Device::new();
    device.write("app/state/count", "1");
    device.link("app/alias", "state");
    let all = ["app/", "app/alias->state", "app/state/", "app/state/count=1"];
    for (read, write, writable) in [
        (&["app", "app/state/count"][..], &["app/state"][..], "app/state"),
        (&["app/state"], &["app", "app/state/count"], "app"),
        (&["app"], &["app"], "app"),
    ] {
        let view = view_of(device.allow(&["app"], read, write)).await.unwrap();
        assert_eq!(device.listed(&view), all);
        assert_eq!(view.writable, device.paths(&[writable]));
    }
    for (read, write) in
        [(&["app"][..], &["app/alias/count"][..]), (&[], &["app/alias", "app/state"])]
    {
        let view = view_of(device.allow(&["app"], read, write)).await;
        assert_error(view, Error::Refused, "name it without links");
    }
}

#[tokio::test]
async fn missing_special_and_large_paths_are_refused() {
    let device = Device::new();
    device.fifo("app/pipe");
    File::create(device.path("app/large")).unwrap().set_len(COPIED_BYTES + 1).unwrap();
    fs::create_dir_all(device.path(&format!("app/deep{}", "/d".repeat(100)))).unwrap();
    device.write("app/many/0", "");
    for number in 1..=COPIED_ENTRIES {
        // Some file systems allow a file 32,000 names.
        let (from, to) = (device.path(&format!("app/many/{}", number / 30_000 * 30_000)), number);
        let to = device.path(&format!("app/many/{to}"));
        if from == to { fs::write(to, "") } else { fs::hard_link(from, to) }.unwrap();
    }
    for (path, part) in [
        (&*format!("app/{}", "x".repeat(200)), "no such file"),
        ("app/pipe", "--device"),
        ("app/large", "over 256 MiB"),
        ("app/deep", "over 100 levels"),
        ("app/many", "over 50000 files"),
    ] {
        assert_error(view_of(device.allow(&["app"], &[path], &[])).await, Error::Refused, part);
    }
    assert_error(view_of(device.allow(&["/out"], &[], &["/out"])).await, Error::Refused, "results");
}

#[tokio::test]
async fn granted_variables_replace_those_of_the_order() {
    let device = Device::new();
    let names = ["PATH", "POLITY_NEVER_SET"].map(String::from);
    let rule = AccessRule { env: names.to_vec(), ..owner_rule() };
    let permissions = device.permissions(&[rule]).unwrap();
    let env = ["A", "PATH", "POLITY_NEVER_SET"].map(|name| (name.to_owned(), "order".to_owned()));
    let request = || RunRequest { env: env.to_vec(), ..request() };
    let wanted = Access { env: names.into(), ..Access::default() };
    let with = passed(permissions.allow(OWNER, &wanted, None).unwrap(), request()).await.unwrap();
    assert_eq!(with.env, [env[0].clone(), ("PATH".into(), std::env::var("PATH").unwrap())]);
    let allowed = permissions.allow(OWNER, &Access::default(), None).unwrap();
    let without = passed(allowed, request()).await.unwrap();
    assert_eq!((&without.env[..], without.host.unwrap().entries.len()), (&env[..], 0));
}
