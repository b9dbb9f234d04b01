//! Downloads, imports and look-ups, also of a stranger's packages.

use super::{
    mirror::{INDEX, TOKEN, User, day},
    write,
};
use crate::{Error, Listing, Settings, locking::empty_lock};
use protocol::linux::{Lock, Package};
use std::fs;

fn fetch(user: &User, package: &Package) -> Result<(), Error> {
    user.session(|session| session.fetch(vec![package.clone()]))
}

fn lock_of(packages: Vec<Package>) -> Lock {
    Lock { packages, ..empty_lock(day(2027)) }
}

#[test]
fn a_broken_download_leaves_nothing_and_is_tried_again() {
    let user = User::new();
    let package = user.conda("a-1-0", 2020, &[]);
    user.mirror().breaks = 4;
    let error = fetch(&user, &package).unwrap_err().to_string();
    assert!(error.contains("a-1-0.conda from 127.0.0.1") && !error.contains(TOKEN), "{error}");
    assert!(!user.archives().path(&package).exists());
    assert_eq!(fs::read_dir(user.home.path().join("cache/downloads")).unwrap().count(), 0);
    fetch(&user, &package).unwrap();
    assert_eq!(fs::read(user.archives().path(&package)).unwrap(), b"a-1-0");
}

#[test]
fn other_bytes_are_refused_from_a_mirror_and_from_a_directory() {
    let user = User::new();
    let package = user.conda("a-1-0", 2020, &[]);
    let import = |content| {
        user.write("a-1-0.conda", content);
        user.archives().import(&lock_of(vec![package.clone()]), user.project().root())
    };
    for content in ["b-1-0", "a-1-0 and more", ""] {
        user.mirror().files.insert("conda-forge/linux-64/a-1-0.conda".into(), content.into());
        assert!(matches!(fetch(&user, &package), Err(Error::ChangedOnServer(_))));
        assert!(matches!(import(content), Err(Error::WrongHash(_))));
        assert!(!user.archives().path(&package).exists());
    }
    import("a-1-0").unwrap();
    assert!(user.archives().has(&package));
    user.mirror().files.insert("conda-forge/linux-64/micromamba-2.9.0-0.tar.bz2".into(), vec![1]);
    assert!(matches!(fetch(&user, &Package::installer()), Err(Error::ChangedOnServer(_))));
}

#[test]
fn unrelated_channels_and_builds_do_not_stop_a_look_up() {
    let user = User::new();
    let package = user.conda("a-1-0", 2020, &[]);
    write(user.home.path(), ".mambarc", "channels: ['s3://bucket/private']");
    let index = serde_json::json!({ "packages.conda": {
        "a-0-0.conda": { "name": "a", "sha256": null, "timestamp": null },
        "a-1-0.conda": { "name": "a", "sha256": package.sha256 },
    }});
    user.mirror().files.insert(INDEX.into(), index.to_string().into());
    assert!(user.session(|session| session.settings.channels(&[])).is_err());
    fetch(&user, &package).unwrap();
    let lock = lock_of(vec![package]);
    assert_eq!(user.session(|session| session.look_up(&lock)).unwrap()[0].1, Listing::Listed);
}

#[test]
fn a_lock_is_fetched_and_looked_up_only_in_the_channels_of_its_reader() {
    let user = User::new();
    let listed = user.conda("a-1-0", 2020, &[]);
    let mut packages = vec![
        listed.clone(),
        Package { sha256: "0".repeat(64), ..listed.clone() },
        Package { file_name: "a-2-0.conda".into(), ..listed.clone() },
    ];
    for channel in ["stranger/linux-64", "conda-forge/label/broken/linux-64"] {
        let package = Package { channel: channel.into(), ..listed.clone() };
        assert!(
            fetch(&user, &package).unwrap_err().to_string().contains("not among your channels")
        );
        packages.push(package);
    }
    assert!(user.mirror().requests.is_empty());
    let lock = lock_of(packages);
    let found = user.session(|session| session.look_up(&lock)).unwrap();
    let found: Vec<_> = found.into_iter().map(|(_, listing)| listing).collect();
    assert_eq!(found[..3], [Listing::Listed, Listing::OtherHash, Listing::Withdrawn]);
    assert_eq!(found[3..], [Listing::Elsewhere; 2]);
    user.mirror()
        .files
        .insert(INDEX.into(), r#"{"packages": {}, "removed": ["a-2-0.conda"]}"#.into());
    assert_eq!(user.session(|session| session.look_up(&lock)).unwrap()[2].1, Listing::Broken);
    user.mirror().files.remove(INDEX);
    assert!(user.session(|session| session.look_up(&lock)).is_err());
}

#[test]
fn each_way_to_name_a_mirror_is_followed() {
    for setting in [
        "channels: ['URL/conda-forge/']",
        "channels: ['URL/conda-forge/linux-64/']",
        "custom_channels: {conda-forge: 'URL'}",
        "mirrored_channels: {conda-forge: ['URL/conda-forge']}",
    ] {
        let user = User::new();
        let host = &user.host;
        let setting = setting.replace("URL", &format!("http://ada:{TOKEN}@{host}/t/{TOKEN}"));
        write(
            user.home.path(),
            ".condarc",
            format!("channel_alias: http://{host}/wrong\n{setting}"),
        );
        write(user.home.path(), ".mambarc", "# Nothing yet\n");
        fetch(&user, &user.conda("a-1-0", 2020, &[])).unwrap();
    }
}

#[test]
fn settings_are_read_where_and_as_their_tools_read_them() {
    let home = tempfile::tempdir().unwrap();
    let home = home.path();
    write(
        home,
        "forge/condarc.d/site.yml",
        "channels: [/m/pkgs/msys2/, lab/osx-64]\nssl_verify: ~/a.pem",
    );
    write(
        home,
        ".pip/pip.conf",
        "[install]\n  index-url = /right\n[global]\nindex-url = /a\n[list]\nindex-url = /b",
    );
    let variables = |name: &str| match name {
        "HOME" => Some(home.display().to_string()),
        "CONDA_EXE" => Some(home.join("forge/bin/conda").display().to_string()),
        _ => None,
    };
    for repos in ["'URL'", "c(\n'URL')", "c(REPO_NAME = 'URL')", "c('file:///a',\n RSPM = 'URL')"] {
        write(
            home,
            ".Rprofile",
            format!("options(repos = {})", repos.replace("URL", "file:///right")),
        );
        assert_eq!(Settings::read(&variables).unwrap().cran().unwrap().path(), "/right", "{repos}");
    }
    let settings = Settings::read(&variables).unwrap();
    assert_eq!(settings.channels(&[]).unwrap()[0].name, "lab");
    assert_eq!(settings.python_indexes().unwrap()[0].path(), "/right");
    assert!(settings.network.certificates.contains(&home.join("a.pem")));
}

#[test]
fn the_plain_index_replaces_a_damaged_compressed_one() {
    let user = User::new();
    let lock = lock_of(vec![user.conda("a-1-0", 2020, &[])]);
    user.mirror().files.insert(format!("{INDEX}.zst"), "<html>".into());
    assert_eq!(user.session(|session| session.look_up(&lock)).unwrap()[0].1, Listing::Listed);
}
