//! Sends transactions from validator to validator, so that the next leader has them.
//!
//! A message holds one transaction or more, each preceded by its length (u32, big endian).

use crate::{
    bridge::now,
    convert,
    convert::Key,
    mempool::Mempool,
    tx_validator::{Origin, Submission},
};
use bytes::{Buf, BufMut, Bytes, BytesMut};
use commonware_p2p::{Blocker, Receiver, Recipients, Sender};
use commonware_runtime::Clock;
use protocol::{HashedTx, Tx, limits};
use std::{sync::Arc, time::Duration};
use tokio::sync::mpsc;

/// Time between repetitions of waiting transactions. A message may be lost with its connection.
const REPEAT_INTERVAL: Duration = Duration::from_secs(1);
/// The maximum number of transactions of one repetition.
const REPEAT_TXS: usize = 256;
/// A repetition waits one more interval for this many bytes, because on a slow uplink the first
/// copy is still on its way. It skips at most [`MAX_SKIPPED_REPEATS`] intervals.
const REPEAT_BYTES: usize = 32 << 10;
const MAX_SKIPPED_REPEATS: usize = 30;
/// A message collects transactions up to about this size.
const FULL_BYTES: usize = 64 << 10;
/// The largest message: a single transaction of the largest size.
pub(crate) const MESSAGE_BYTES: usize = limits::TX_BYTES + 4;

/// Sends the transactions that were submitted on this node to the other validators, at once unless
/// they are held back, and again while they wait.
pub(crate) async fn send_transactions(
    clock: impl Clock,
    mempool: Arc<Mempool>,
    mut fresh: mpsc::Receiver<Bytes>,
    mut sender: impl Sender<PublicKey = Key>,
) -> String {
    let mut skipped = 0;
    loop {
        let txs = commonware_macros::select! {
            bytes = fresh.recv() => match bytes {
                Some(bytes) => {
                    let more = std::iter::from_fn(|| fresh.try_recv().ok()).take(REPEAT_TXS);
                    std::iter::once(bytes).chain(more).collect()
                }
                None => return "the channel for submitted transactions is closed".into(),
            },
            txs = mempool.released() => txs,
            _ = clock.sleep(REPEAT_INTERVAL) => {
                mempool.release_all();
                repetition(mempool.local_txs(REPEAT_TXS), &mut skipped)
            },
        };
        for message in pack(&txs) {
            // Without any connection the message is lost, and sent again later.
            sender.send(Recipients::All, message, false);
        }
    }
}

/// The waiting transactions, or none if their repetition is not due yet.
fn repetition(txs: Vec<Bytes>, skipped: &mut usize) -> Vec<Bytes> {
    let size_bytes: usize = txs.iter().map(Bytes::len).sum();
    if *skipped < (size_bytes / REPEAT_BYTES).min(MAX_SKIPPED_REPEATS) {
        *skipped += 1;
        return Vec::new();
    }
    *skipped = 0;
    txs
}

/// Packs transactions into messages.
fn pack(txs: &[Bytes]) -> Vec<Bytes> {
    let mut messages = Vec::new();
    let mut message = BytesMut::new();
    for tx in txs {
        if !message.is_empty() && message.len() + 4 + tx.len() > FULL_BYTES {
            messages.push(message.split().freeze());
        }
        message.put_u32(u32::try_from(tx.len()).expect("the size of a transaction is bounded"));
        message.put_slice(tx);
    }
    if !message.is_empty() {
        messages.push(message.freeze());
    }
    messages
}

/// The transactions of a message. An invalid part gives `None` and ends the message.
fn unpack(mut message: Bytes) -> impl Iterator<Item = Option<Bytes>> {
    std::iter::from_fn(move || {
        if message.is_empty() {
            return None;
        }
        let length = message.try_get_u32().ok().map(|length| length as usize);
        let tx = length.filter(|length| *length <= message.len());
        // A copy, because the message may be much larger than the transaction.
        let tx = tx.map(|length| Bytes::copy_from_slice(&message.split_to(length)));
        if tx.is_none() {
            message.clear();
        }
        Some(tx)
    })
}

/// Receives transactions of other validators and passes them on to the check.
pub(crate) async fn receive_transactions(
    clock: impl Clock,
    mempool: Arc<Mempool>,
    submissions: mpsc::Sender<Submission>,
    mut receiver: impl Receiver<PublicKey = Key>,
    mut blocker: impl Blocker<PublicKey = Key>,
) -> String {
    // The time that has passed, even if the clock is set back.
    let (mut elapsed_ms, mut last) = (0, now(&clock));
    loop {
        let (peer, message) = match receiver.recv().await {
            Ok(message) => message,
            Err(error) => return format!("no transactions arrive any more: {error}"),
        };
        let before = std::mem::replace(&mut last, now(&clock));
        elapsed_ms += last.since_ms(before);
        let sender = convert::public(&peer);
        for bytes in unpack(Bytes::from(message)) {
            let digest = bytes.as_deref().map(Tx::digest_of);
            if digest.is_some_and(|digest| mempool.contains(&digest)) {
                continue;
            }
            if bytes.as_ref().is_some_and(|bytes| !mempool.charge(sender, bytes, elapsed_ms)) {
                // The sender repeats its transactions, and proposes them in its own turn.
                break;
            }
            let decode = |(bytes, digest)| HashedTx::decode_with_digest(bytes, digest).ok();
            let Some(tx) = bytes.zip(digest).and_then(decode) else {
                tracing::warn!(peer = %sender.short(), "a validator sent an invalid transaction");
                blocker.block(peer);
                break;
            };
            let from = Origin::Peer(sender);
            if submissions.send(Submission { tx: Arc::new(tx), from }).await.is_err() {
                return "the transaction checker has stopped".into();
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn packed_transactions_unpack_unchanged() {
        let tx = |size: usize| Bytes::from(vec![7; size]);
        let txs = [tx(3), tx(0), tx(FULL_BYTES), tx(1), tx(FULL_BYTES / 2), tx(FULL_BYTES / 2)];
        let messages = pack(&txs);
        assert_eq!(messages.len(), 4);
        let back: Vec<_> = messages.iter().cloned().flat_map(unpack).collect();
        assert_eq!(back, txs.map(Some));
        assert!(pack(&[]).is_empty());
        for cut in [1, 3, 5, 6, 8] {
            let cut: Vec<_> = unpack(messages[0].slice(..cut)).collect();
            assert_eq!(cut.last(), Some(&None));
        }
    }

    #[test]
    fn large_transactions_are_repeated_less_often() {
        let repeats = |size_bytes| {
            let txs = vec![Bytes::from(vec![0_u8; size_bytes])];
            let mut skipped = 0;
            (0..62).flat_map(|_| repetition(txs.clone(), &mut skipped)).count()
        };
        assert_eq!([100, REPEAT_BYTES, limits::TX_BYTES].map(repeats), [62, 31, 2]);
    }
}
