//! Piece CIDs, and retrieval from providers on loopback.

use crate::support::{noise, open, script, serve};
use archive::PieceCid;
use bytes::Bytes;
use protocol::port::{Archive, ArchiveError};
use std::{future::ready, sync::Arc};
use tokio::sync::Barrier;

/// The test cases of FRC-0069, as its reference implementation go-fil-commcid has them.
#[test]
fn piece_cids_equal_the_published_vectors() {
    let steps =
        |zeros| [[[0; 127], [1; 127], [2; 127], [3; 127]].concat(), vec![0; zeros]].concat();
    for (bytes, cid) in [
        (vec![], "bafkzcibcp4bdomn3tgwgrh3g532zopskstnbrd2n3sxfqbze7rxt7vqn7veigmy"),
        (vec![0; 127], "bafkzcibcaabdomn3tgwgrh3g532zopskstnbrd2n3sxfqbze7rxt7vqn7veigmy"),
        (vec![0; 128], "bafkzcibcpybwiktap34inmaex4wbs6cghlq5i2j2yd2bb2zndn5ep7ralzphkdy"),
        (steps(0), "bafkzcibcaaces3nobte6ezpp4wqan2age2s5yxcatzotcvobhgcmv5wi2xh5mbi"),
        (steps(4), "bafkzcibd7abqlxticxolgseegik2stpfgkkuwyf6kufex3doorkvmzpjuxwe4dz4"),
        (steps(5), "bafkzcibd64bqlxticxolgseegik2stpfgkkuwyf6kufex3doorkvmzpjuxwe4dz4"),
        (steps(508), "bafkzcibcaac542av3szurbbscwuu3zjssvfwbpsvbjf6y3tukvlgl2nf5rha6pa"),
    ] {
        assert_eq!(PieceCid::of(&bytes).to_string(), cid);
        assert_eq!(PieceCid::parse(cid), Some(PieceCid::of(&bytes)));
        assert!((0..cid.len()).all(|end| PieceCid::parse(&cid[..end]).is_none()));
    }
}

/// The published vectors set only the low bits of a byte. This CID is from `@filoz/synapse-core`.
#[test]
fn a_piece_cid_equals_that_of_the_sdk() {
    let bytes: Vec<u8> = (0..100_000_u64).map(|at| (at * at % 251) as u8).collect();
    assert_eq!(
        PieceCid::of(&bytes).to_string(),
        "bafkzcibe4dvacdddpptovahdpfapqxudoflioofd5wp2bxryyehbif6uwidrrd6qce"
    );
}

async fn provider(bytes: Bytes) -> String {
    serve(move |_, range| ready(range.map_or((200, bytes.clone()), |it| (206, bytes.slice(it)))))
        .await
}

async fn listed(bytes: &[u8], urls: &[&str]) -> Arc<dyn Archive> {
    open(&script(&format!("echo a {} {}", PieceCid::of(bytes), urls.join(" ")))).await
}

#[tokio::test]
async fn all_providers_serve_their_stripes_at_once() {
    let (bytes, all_asked, mut urls) = (noise(1, 10_000), Arc::new(Barrier::new(3)), Vec::new());
    for _ in 0..3 {
        let (bytes, all_asked) = (bytes.clone(), all_asked.clone());
        let url = serve(move |line, range| {
            assert_eq!(line, format!("GET /piece/{} HTTP/1.1", PieceCid::of(&bytes)));
            let (stripe, all_asked) = (bytes.slice(range.unwrap()), all_asked.clone());
            async move {
                all_asked.wait().await;
                (206, stripe)
            }
        });
        urls.push(url.await);
    }
    assert!(listed(&bytes, &[&urls.join(" ")]).await.get("a").await.unwrap() == bytes);
}

#[tokio::test]
async fn reading_needs_one_honest_provider_and_storing_needs_all() {
    let bytes = noise(1, 10_000);
    let (honest, liar) = (provider(bytes.clone()).await, provider(noise(2, 10_000)).await);
    let rangeless = serve(|_, _| ready((200, noise(1, 10_000)))).await;
    let empty = serve(|_, _| ready((404, Bytes::new()))).await;
    let busy = serve(|_, _| ready((503, Bytes::new()))).await;
    let get = async |urls: &[&str]| listed(&bytes, urls).await.get("a").await;
    for bad in [&liar, &empty, &busy, "nonsense"] {
        for good in [&honest, &rangeless] {
            assert!(get(&[bad, good]).await.unwrap() == bytes);
            assert!(get(&[good, bad]).await.unwrap() == bytes);
        }
    }
    assert_eq!(get(&[&empty, &liar]).await, Err(ArchiveError::Damaged("a".into())));
    assert_eq!(get(&[&empty]).await, Err(ArchiveError::Missing("a".into())));
    assert!(matches!(get(&[&busy, &liar]).await, Err(ArchiveError::Unavailable(_))));

    let put = async |urls: &[&str]| listed(&bytes, urls).await.put("a", bytes.clone()).await;
    assert_eq!(put(&[&honest, &rangeless]).await, Ok(Some(PieceCid::of(&bytes).to_string())));
    let error = put(&[&honest, &liar]).await.unwrap_err().to_string();
    assert!(error.contains(&format!("{} sends wrong bytes", &liar["http://".len()..])), "{error}");
}
