//! Measures two replicas with many entries: memory, queries, and a reconciliation in one process.
//!
//! Usage: `catalog_bench ENTRIES`. It prints one JSON object.

use catalog::{Catalog, CheckedRecord, Config, Next, Query, Reconciliation, SyncState};
use identity::{Digest, NetworkId, PublicKey, SecretKey, canonical};
use protocol::{
    Time,
    catalog::{
        Entry, EntryType, Record, RecordNumber,
        sync::{SyncReply, SyncRequest},
    },
};
use serde_json::json;
use std::{error::Error, time::Instant};

const NETWORK: NetworkId = NetworkId(Digest([1; 32]));
const NOW: Time = Time(1_800_000_000_000);
/// Each replica lacks half of them.
const DIFFERENCES: u64 = 100;
const QUERIES: u64 = 6_000;

fn main() -> Result<(), Box<dyn Error>> {
    let entries: u64 = std::env::args().nth(1).ok_or("usage: catalog_bench ENTRIES")?.parse()?;
    let key = SecretKey::from_seed([1; 32]);
    let step = entries / DIFFERENCES * 2;
    let [mut own, mut peer] =
        [(); 2].map(|()| Catalog::new(Config::default(), SyncState::new(NOW)));
    let before = resident_bytes()?;
    for n in 0..entries {
        let record = CheckedRecord::sign(dataset(n)?, NETWORK, &key)?;
        for (catalog, lacks) in [(&mut own, 0), (&mut peer, step / 2)] {
            if n % step != lacks {
                catalog.merge(CheckedRecord::read_stored(record.bytes())?);
            }
        }
    }
    let entry_bytes = (resident_bytes()? - before) / (2 * entries);
    let all_bytes: usize = own.records(None).map(|record| record.bytes().len()).sum();
    let (mut times, mut scans) = (Vec::new(), Vec::new());
    for n in 0..QUERIES {
        let start = Instant::now();
        let page = own.search(&query(n, entries).parse::<Query>()?, None, 100);
        std::hint::black_box(page.entries.iter().map(|record| record.decode()).collect::<Vec<_>>());
        times.push(start.elapsed().as_secs_f64() * 1e3);
    }
    for _ in 0..3 {
        let start = Instant::now();
        std::hint::black_box(
            own.records(None).filter(|record| record.key.name.as_str().starts_with("x")).count(),
        );
        scans.push(start.elapsed().as_secs_f64() * 1e3);
    }
    let start = Instant::now();
    let bytes = reconcile(&mut own, &mut peer, key.public())?;
    let reconcile_ms = start.elapsed().as_secs_f64() * 1e3;
    if own.record_count() as u64 != entries {
        return Err("the replica lacks entries".into());
    }
    let figures = json!({
        "entry_bytes": entry_bytes, "all_bytes": all_bytes, "query_ms": times, "scan_ms": scans,
        "reconcile_ms": reconcile_ms, "reconcile_bytes": bytes,
    });
    println!("{figures}");
    Ok(())
}

/// An entry with a CID, a tag, and three fields of which one has a value of its own.
fn dataset(n: u64) -> Result<Record, Box<dyn Error>> {
    let mixed = n.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 24;
    let entry = Entry {
        entry_type: EntryType::ALL[n as usize % EntryType::ALL.len()],
        cid: Some(objects::Cid::of(objects::Codec::Raw, &n.to_le_bytes())),
        tags: [format!("tag{}", mixed % 50)].into(),
        metadata: json!({ "size": mixed, "cluster": format!("c{}", mixed % 1_009), "year": 2000 + n % 26 }).to_string(),
    };
    Ok(Record {
        owner: PublicKey([(n % 7) as u8; 32]),
        name: format!("project{}/data{}", n % 1_000, n / 10_000).parse()?,
        version: Some(format!("1.{}.0", n / 1_000 % 10).parse()?),
        number: RecordNumber(RecordNumber::at(NOW).0 - n),
        holder: None,
        entry: Some(entry),
    })
}

fn query(n: u64, entries: u64) -> String {
    let some = n.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 24;
    match n % 6 {
        0 => format!("type=dataset size>{}G", some % 900),
        1 => format!("tag=tag{}", some % 50),
        2 => format!("cluster=c{} year>=2013", some % 1_009),
        3 => format!("prefix=project{}/", some % 1_000),
        4 => format!(
            "name=project{}/data{} version=^1.4",
            some % 1_000,
            some % (entries / 10_000).max(1)
        ),
        _ => format!("size>={some} size<{}", some + (100 << 40) / entries),
    }
}

/// Returns the bytes of all messages. No hash of the trees is known before.
fn reconcile(
    own: &mut Catalog,
    peer: &mut Catalog,
    me: PublicKey,
) -> Result<usize, Box<dyn Error>> {
    let mut reconciliation = Reconciliation::new(me, NOW);
    let mut bytes = 0;
    let merge = |catalog: &mut Catalog, records: &[bytes::Bytes]| {
        CheckedRecord::read_all(records, NETWORK)
            .into_iter()
            .try_for_each(|it| it.map(|it| catalog.merge(it)))
    };
    loop {
        let request = match reconciliation.next(own) {
            Next::Ask(request) => request,
            Next::Equal => return Ok(bytes),
            other => return Err(format!("the reconciliation ended with {other:?}").into()),
        };
        let reply = match &request {
            SyncRequest::Put(records) => merge(peer, records).map(|()| SyncReply::Merged(0))?,
            request => peer.answer(request, NOW)?,
        };
        bytes += 8 + canonical::encode(&request).len() + canonical::encode(&reply).len();
        let records = reconciliation.receive(own, request, reply)?;
        merge(own, &records)?;
    }
}

fn resident_bytes() -> Result<u64, Box<dyn Error>> {
    let status = std::fs::read_to_string("/proc/self/status")?;
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:")).ok_or("no VmRSS")?;
    Ok(line.trim_end_matches("kB").trim().parse::<u64>()? << 10)
}
