//! Makes the transactions: sealed orders that all differ, and whose owners take turns.

use crate::polity::{Polity, now};
use bytes::Bytes;
use identity::{Digest, Signed, canonical};
use objects::{Cid, Codec};
use protocol::{ChainRequest, Genesis, Job, Kind, Limits, Placement, Scheduling, Tx, Verification};

const JOB_LIFETIME_MS: u64 = 3_600_000;

/// Makes `count` requests that submit transactions, ready to be sent.
pub(crate) fn make(polity: &Polity, genesis: &Genesis, count: u64) -> anyhow::Result<Vec<Bytes>> {
    let (network, issued) = (genesis.network(), now()?);
    let owners: Vec<_> = (1..=polity.owners).map(|number| polity.owner(number)).collect();
    let job = Job {
        network,
        // The nodes of the first owners run, and would look for the jobs of which they are the home.
        home: polity.node(polity.owners).public(),
        program: Cid::of(Codec::Raw, b"program"),
        table: Cid::of(Codec::DagCbor, b"table"),
        tasks: 1,
        engine: Digest([1; 32]),
        seed: Digest([2; 32]),
        limits: Limits::default(),
        placement: Placement::Sealed,
        verification: Verification::SINGLE,
        issued,
        expires: issued.after_ms(JOB_LIFETIME_MS),
        nonce: Digest([3; 32]),
        terms: Scheduling::default(),
        kind: Kind::Sweep,
        owner: None,
        command: None,
    };
    let requests = (0..count).zip(owners.iter().cycle()).map(|(number, owner)| {
        let mut job = job.clone();
        job.nonce.0[..8].copy_from_slice(&number.to_be_bytes());
        let tx = Tx::Order(Box::new(Signed::new(job, network, owner)));
        canonical::encode(&ChainRequest::Submit(Box::new(tx))).into()
    });
    Ok(requests.collect())
}

/// The number with which a transaction was made.
pub(crate) fn number_of(tx: &Tx) -> Option<usize> {
    let Tx::Order(order) = tx else { return None };
    let bytes = order.payload.nonce.as_bytes().first_chunk::<8>()?;
    usize::try_from(u64::from_be_bytes(*bytes)).ok()
}
