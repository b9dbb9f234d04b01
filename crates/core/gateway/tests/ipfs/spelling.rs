//! Tests that CIDs stay as links and clients spell them, and that unusual ones harm no neighbours.

use super::fake::{FakeNode, TestServer};
use objects::{
    Block, Cid, Codec, LinkCid,
    car::{Part, Reader},
};

const FOREIGN: &str = "baf4bcfg4ep767tjp5lxyanx5urpjjgx5q2volvy";

/// Adds a directory whose links are spelled in this way.
fn directory(node: &FakeNode, entries: &[(&str, &LinkCid)]) -> Cid {
    let field = |number: u8, bytes: &[u8]| [&[number << 3 | 2, bytes.len() as u8], bytes].concat();
    let link = |(name, cid): &(&str, &LinkCid)| {
        let link = [field(1, &cid.to_bytes()), field(2, name.as_bytes())].concat();
        field(2, &link)
    };
    let links: Vec<u8> = entries.iter().flat_map(link).collect();
    node.add(Block::of(Codec::DagPb, [links, field(1, &[8, 1])].concat()))
}

/// The CID of a dag-pb block in version 0.
fn old(cid: Cid) -> LinkCid {
    LinkCid::read(&cid.to_bytes()[2..]).unwrap().0
}

#[tokio::test]
async fn cids_of_version_0_stay_as_they_are() {
    let server = TestServer::start().await;
    let leaf = server.node.file(b"leaf");
    let inner = old(directory(&server.node, &[("leaf", &leaf.into())]));
    let root = old(directory(&server.node, &[("in", &inner)]));
    let response = server.get(format!("/ipfs/{root}/in/leaf")).await;
    assert_eq!(response.header("x-ipfs-roots"), format!("{root},{inner},{leaf}"));
    let listing = server.get(format!("/ipfs/{root}/in/")).await;
    assert_eq!(listing.header("etag"), format!("\"DirIndex-1_CID-{inner}\""));
    let block = server.get(format!("/ipfs/{root}/in?format=raw")).await;
    assert_eq!(block.header("etag"), format!("\"{inner}.raw\""));

    let car = server.get(format!("/ipfs/{root}?format=car")).await;
    let name = format!("attachment; filename=\"{root}.car\"");
    assert_eq!(car.header("content-disposition"), name);
    let position = |cid: &LinkCid| {
        let cid = cid.to_bytes();
        car.body.windows(cid.len()).position(|bytes| bytes == cid)
    };
    let section = |cid: &LinkCid, after: usize| {
        let cid = cid.to_bytes();
        car.body[after..].windows(cid.len()).any(|bytes| bytes == cid)
    };
    assert!(position(&root).is_some_and(|at| section(&root, at + 1)), "header and section");
    assert!(section(&inner, 0));
    let version_1 = LinkCid::from(root.cid().unwrap());
    assert_eq!(position(&version_1), None);
}

#[tokio::test]
async fn entries_beside_unusual_cids_are_served() {
    let server = TestServer::start().await;
    let leaf = server.node.file(b"leaf");
    let inline: LinkCid = "bafkqaaly".parse().unwrap();
    let entries = [("in", &inline), ("leaf", &leaf.into()), ("other", &FOREIGN.parse().unwrap())];
    let root = directory(&server.node, &entries);
    assert_eq!(server.get(format!("/ipfs/{root}/leaf")).await.text(), "leaf");
    let text = server.get(format!("/ipfs/{root}/in")).await;
    assert_eq!((text.text(), text.header("etag")), ("x", "\"bafkqaaly\""));
    let other = server.get(format!("/ipfs/{root}/other")).await;
    assert!(other.status == 400 && other.text().contains("not supported"), "{other:?}");
    let listing = server.get(format!("/ipfs/{root}/")).await;
    for part in ["/ipfs/bafkqaaly?filename=in", FOREIGN, &leaf.to_string()] {
        assert!(listing.text().contains(part), "{part}");
    }
    for scope in ["all", "entity", "block"] {
        let car = server.get(format!("/ipfs/{root}?format=car&dag-scope={scope}")).await;
        let (mut reader, mut blocks) = (Reader::new(), Vec::new());
        reader.push(&car.body);
        while let Some(part) = reader.next_part().unwrap() {
            if let Part::Block(block) = part {
                blocks.push(block.cid);
            }
        }
        reader.finish().unwrap();
        let expected = if scope == "all" { vec![root, leaf] } else { vec![root] };
        assert_eq!((car.whole, blocks), (scope != "all", expected), "{scope}");
    }
}
