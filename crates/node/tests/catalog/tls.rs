//! The API with TLS, and the tokens of grants.

use super::decube::curl;
use crate::{
    storage::TestNetwork,
    test_network::{free_port, polity, until},
};
use std::{fs, time::UNIX_EPOCH};

#[test]
fn a_guest_reaches_the_api_by_tls_with_the_rights_of_its_grant() {
    let addr = format!("127.0.0.1:{}", free_port());
    let mut network =
        TestNetwork::up(1, |_| format!("[gateway.tls]\naddr = '{addr}'\nnames = ['lab.test']\n"));
    let dir = network.path("");
    let guest = |args: &[&str]| polity(&dir, &[args, &["--data", "guest"]].concat());
    let key = guest(&["key", "show", "--json"]).ok().json();
    let grant = network
        .polity(0, &["grant", key["owner"].as_str().unwrap(), "--may", "write:inbox", "--json"])
        .ok()
        .json();
    fs::write(dir.join("grant"), grant["line"].as_str().unwrap()).unwrap();
    fs::write(dir.join("owner.pem"), network.polity(0, &["key", "authority"]).ok().out).unwrap();
    fs::write(dir.join("other.pem"), guest(&["key", "authority"]).ok().out).unwrap();
    fs::create_dir(dir.join("notes")).unwrap();
    fs::write(dir.join("notes/a"), "a").unwrap();

    guest(&["grant", "accept", "grant", "--api", &addr, "--authority", "other.pem"]).ok();
    assert!(guest(&["name", "list"]).err.contains("certificate"));
    guest(&["grant", "accept", "grant", "--api", &addr, "--authority", "owner.pem"]).ok();
    guest(&["snapshot", "create", "inbox/notes", "notes"]).ok();
    guest(&["snapshot", "restore", "inbox/notes", "-o", "back"]).ok();
    assert_eq!(fs::read(dir.join("back/a")).unwrap(), b"a");
    assert!(
        guest(&["name", "set", "outbox", "notes"]).err.contains("does not allow 'write:outbox'")
    );

    let token = guest(&["grant", "token", grant["grant"].as_str().unwrap()]).ok().out;
    let token = format!("authorization: Bearer {}", token.trim());
    let authority = dir.join("owner.pem");
    let route = format!("::{addr}");
    let send = |host: &str, more: &[&str], body: &str| {
        let url = format!("https://{host}/catalog/images");
        let args =
            ["--cacert", authority.to_str().unwrap(), "--connect-to", &route, "-H", &token, &url];
        curl(&[&args, more].concat(), body).0
    };
    assert_eq!(send("lab.test", &[], r#"{"id":"inbox/os"}"#), 200);
    assert_eq!(send("lab.test", &[], r#"{"id":"os"}"#), 401);
    assert_eq!(send("elsewhere.test", &[], "{}"), 0, "the certificate does not have this name");
    assert_eq!(send("lab.test", &["--tls-max", "1.2"], "{}"), 0);

    network.polity(0, &["key", "recovery"]).ok();
    let file = network.node(0).data.join("owner.key");
    for _ in 0..2 {
        let before = fs::read(&file).unwrap();
        fs::File::open(&file).unwrap().set_modified(UNIX_EPOCH).unwrap();
        network.polity(0, &["key", "rotate", "--every", "90d"]).ok();
        until("the scheduled rotation", || (fs::read(&file).unwrap() != before).then_some(()));
    }
    // The restart makes the node issue a certificate with its third key.
    network.kill(0);
    network.restart(0);
    guest(&["name", "list"]).ok();
    assert_eq!(send("lab.test", &[], r#"{"id":"inbox/later"}"#), 200);

    assert!(network.polity(0, &["key", "rotate"]).ok().err.contains("key authority"));
    let refused = until("the new certificate", || {
        Some(guest(&["name", "list"])).filter(|output| output.code != Some(0))
    });
    assert!(refused.err.contains("key authority"), "{}", refused.err);
    fs::write(&authority, network.polity(0, &["key", "authority"]).ok().out).unwrap();
    guest(&["grant", "accept", "grant", "--api", &addr, "--authority", "owner.pem"]).ok();
    guest(&["name", "list"]).ok();
}
