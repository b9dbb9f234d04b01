//! Exchanges blocks with a real IPFS node (Helia), over TCP and over QUIC.
//!
//! `cargo xtask helia` installs Helia; `cargo xtask test --systems` does so before the tests. The two long
//! exchanges run only with `cargo xtask test --peers`.

mod content;
mod local_node;
mod peer;
use crate::test_network;

use content::{SIZES, digest_of, file_of};
use local_node::LocalNode;
use objects::{Block, Cid, Codec};
use peer::{AsCid, Peer};
use protocol::port::Offence;
use serde_json::json;
use std::{collections::BTreeMap, fs, path::Path, time::Duration};
use storage::exchange::{FetchError, Refusal};
use test_network::{Node, fast_blocks, found, until};

/// Longer than the idle timeout of a stream on both sides.
const IDLE_TIME: Duration = Duration::from_secs(15);
/// Number of files in the large directory.
const ENTRIES: u32 = 3_000;

#[test]
fn content_is_exchanged_over_tcp() {
    exchange("tcp", "/ip4/127.0.0.1/tcp/");
}

#[test]
fn content_is_exchanged_over_quic() {
    exchange("quic", "/ip4/127.0.0.1/udp/");
}

#[test]
fn a_file_goes_each_way_over_each_transport() {
    let size = (1 << 20) + 1;
    for (transport, listen) in [("tcp", "tcp/PORT"), ("quic", "udp/PORT/quic-v1")] {
        let dir = tempfile::tempdir().unwrap();
        let home = found(dir.path(), 1, 1, fast_blocks()).remove(0);
        let listen = listen.replace("PORT", &test_network::free_port().to_string());
        let mut helia = Peer::start(transport);
        let (node, address) = start_node(&home, &format!("/ip4/127.0.0.1/{listen}"), &helia);
        let api_client = test_network::api_client::ApiClient::of(&home);

        helia.ask(json!({"command": "dial", "address": address}));
        let ours = api_client.put(content::parts_of(size, 1).collect::<Vec<_>>().concat().into());
        node.polity(&["pin", &ours.to_string()]).ok();
        let read = helia.ask(json!({"command": "read", "cid": ours.to_string()}));
        assert_eq!(read, json!({"": digest_of(size, 1)}), "{transport}");

        let theirs = helia.ask(json!({"command": "add", "size": size, "seed": 2})).as_cid();
        let content = local_node::read_file(theirs, |cid| api_client.blob(cid));
        assert_eq!(content::hex(&content), digest_of(size, 2), "{transport}");
        node.stop();
    }
}

/// All content of Helia: for each root, the digests of its files by path.
type Known = BTreeMap<String, serde_json::Value>;

fn exchange(transport: &str, listen: &str) {
    let dir = tempfile::tempdir().unwrap();
    let home = found(dir.path(), 1, 1, fast_blocks()).remove(0);
    let mut helia = Peer::start(transport);
    let known = fetch_from_helia(&mut helia, &home);
    // Another Helia without content reads everything from a Polity node.
    drop(helia);
    let port = test_network::free_port();
    let listen_address = match transport {
        "tcp" => format!("{listen}{port}"),
        _ => format!("{listen}{port}/quic-v1"),
    };
    helia_reads(transport, dir.path(), &home, &listen_address, &known);
}

/// Fetches content from Helia into the store in `home`.
fn fetch_from_helia(helia: &mut Peer, home: &Path) -> Known {
    let mut known = Known::new();
    let local_node = LocalNode::start(&home.join("store"));
    let address = helia.address();
    for size in SIZES {
        let root = helia.ask(json!({"command": "add", "size": size, "seed": 1})).as_cid();
        // Both sides build files in the same way, so their CIDs are equal.
        assert_eq!(root, file_of(size, 1).0.cid, "{size}");
        local_node.fetch_dag(root, &address).unwrap_or_else(|error| panic!("{size}: {error}"));
        assert_eq!(local_node.digest(root), digest_of(size, 1), "{size}");
        known.insert(root.to_string(), json!({"": digest_of(size, 1)}));
    }
    for command in [json!({"command": "tree"}), json!({"command": "hamt", "count": ENTRIES})] {
        let root = helia.ask(command).as_cid();
        local_node.fetch_dag(root, &address).unwrap();
        known.insert(
            root.to_string(),
            helia.ask(json!({"command": "read", "cid": root.to_string()})),
        );
    }
    let hamt = known.values().map(|found| found.as_object().unwrap().len()).max();
    assert_eq!(hamt, Some(ENTRIES as usize));

    std::thread::sleep(IDLE_TIME);
    let later = helia.ask(json!({"command": "add", "size": 100_000, "seed": 7})).as_cid();
    local_node.fetch_dag(later, &address).expect("the connection works after an idle time");

    let missing = Cid::of(Codec::Raw, b"nobody has this");
    let failed = local_node.fetch_dag(missing, &address).expect_err("no peer has this block");
    let FetchError::NotFound { tried, .. } = &failed else { panic!("{failed}") };
    // The refusal was an answer, not a timeout: a silent peer is not reported as `Missing`.
    assert!(matches!(tried[..], [(_, Refusal::Missing)]), "{failed}");

    let wanted = Block::of(Codec::Raw, &b"what was meant"[..]).cid;
    helia.ask(json!({"command": "lie", "cid": wanted.to_string()}));
    let failed = local_node.fetch_dag(wanted, &address).expect_err("the peer sent another block");
    let FetchError::NotFound { tried, .. } = &failed else { panic!("{failed}") };
    assert!(matches!(tried[..], [(_, Refusal::BadContent)]), "{failed}");
    assert_eq!(local_node.offences(), [Offence::BadContent]);
    local_node.stop();
    known
}

/// Helia fetches content from a node that has the store in `home`, and the node fetches content
/// from Helia.
fn helia_reads(transport: &str, dir: &Path, home: &Path, listen_address: &str, known: &Known) {
    let mut helia = Peer::start(transport);
    let (node, address) = start_node(home, listen_address, &helia);

    helia.ask(json!({"command": "dial", "address": address}));
    for (root, content) in known {
        let read = helia.ask(json!({"command": "read", "cid": root}));
        assert_eq!(&read, content, "{root}\n{}", node.log());
    }
    let missing = Cid::of(Codec::Raw, b"nobody has this");
    let asked = json!({"command": "ask", "cid": missing.to_string(), "address": address});
    assert_eq!(helia.ask(asked), json!({"missing": true}), "{}", node.log());

    std::thread::sleep(IDLE_TIME);
    let (root, _) = file_of(SIZES[1], 1);
    let ask = json!({"command": "ask", "cid": root.cid.to_string(), "address": address});
    assert_eq!(helia.ask(ask), json!({"size": SIZES[1]}), "after an idle time: {}", node.log());

    // The API of the node returns content that only Helia has.
    let size = (1 << 20) + 1;
    let root = helia.ask(json!({"command": "add", "size": size, "seed": 9})).as_cid();
    let api_client = test_network::api_client::ApiClient::of(home);
    let content = local_node::read_file(root, |cid| api_client.blob(cid));
    assert_eq!(content::hex(&content), digest_of(size, 9));
    fetch_from_given_peer(transport, dir, &node);
    node.stop();
}

/// Starts the node in `home` with Helia as its peer. Also returns the address at which Helia reaches it.
fn start_node(home: &Path, listen_address: &str, helia: &Peer) -> (Node, String) {
    let data = client::data::DataDir::at(home);
    let mut settings = data.settings().unwrap();
    settings.listen = vec![listen_address.to_string()];
    data.set_settings(&settings).unwrap();
    let config = format!("[ipfs]\nenabled = true\npeers = [{:?}]\n", helia.address());
    fs::write(home.join("config.toml"), config).unwrap();
    let genesis = home.with_file_name("genesis.polity");
    let mut node = Node::up(home, &["--genesis", &genesis.to_string_lossy()], None);
    node.ready(1);
    let status = until("the node to report its addresses", || node.status());
    let addresses = status["addresses"].as_array().unwrap();
    let address =
        addresses.iter().filter_map(|a| a.as_str()).find(|a| a.starts_with(listen_address));
    let address = address.unwrap_or_else(|| panic!("{status}")).to_string();
    (node, address)
}

/// Gets and pins content that only a peer has whose address the node does not know yet.
fn fetch_from_given_peer(transport: &str, dir: &Path, node: &Node) {
    let mut stranger = Peer::start(transport);
    let address = stranger.address();
    let size = (20 << 20) + 1;
    let root = stranger.ask(json!({"command": "add", "size": size, "seed": 11})).as_cid();
    let out = dir.join("out");
    let (named, path) = (root.to_string(), out.to_string_lossy());
    node.polity(&["get", &named, "--from", &address, "-o", &path]).ok();
    assert_eq!(content::hex(&fs::read(&out).unwrap()), digest_of(size, 11), "{}", node.log());
    let tree = stranger.ask(json!({"command": "tree"})).to_string();
    let tree = tree.trim_matches('"');
    node.polity(&["pin", &format!("{tree}/deep"), "--from", &address]).ok();

    let listen_address = address.split("/p2p/").next().unwrap();
    for (from, why) in [(listen_address, "/p2p/"), ("Berlin", "Berlin")] {
        let failed = node.polity(&["get", tree, "--from", from]);
        assert!(failed.code != Some(0) && failed.err.contains(why), "{from}: {}", failed.err);
    }
}
