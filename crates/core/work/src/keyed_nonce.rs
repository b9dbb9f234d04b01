//! Nonces of orders with an idempotency key. Such a nonce names the key and the request, so the
//! queue is enough to find the job of a repeated request, on every machine of the cluster.

use identity::Digest;
use std::ops::Range;

const KEY: Range<usize> = 0..16;
const REQUEST: Range<usize> = 16..24;
/// A digest of the other bytes, which random nonces do not have.
const MARK: Range<usize> = 24..32;

/// The nonce of an order with this key.
pub fn keyed_nonce(key: &str, request: &[u8]) -> Digest {
    let mut nonce = Digest::of("polity idempotency key", &[key.as_bytes()]);
    let request = Digest::of("polity job order", &[request]);
    nonce.0[REQUEST].copy_from_slice(&request.0[REQUEST]);
    let mark = mark(&nonce);
    nonce.0[MARK].copy_from_slice(&mark.0[MARK]);
    nonce
}

/// Whether the nonce was made with an idempotency key.
pub fn is_keyed_nonce(nonce: &Digest) -> bool {
    mark(nonce).0[MARK] == nonce.0[MARK]
}

/// Whether two nonces were made with the same idempotency key.
pub fn have_same_key(one: &Digest, other: &Digest) -> bool {
    one.0[KEY] == other.0[KEY] && is_keyed_nonce(one) && is_keyed_nonce(other)
}

fn mark(nonce: &Digest) -> Digest {
    Digest::of("polity keyed nonce", &[&nonce.0[..MARK.start]])
}

#[cfg(test)]
mod tests {
    use super::{have_same_key, is_keyed_nonce, keyed_nonce};
    use identity::Digest;

    #[test]
    fn a_keyed_nonce_names_its_key_and_its_request() {
        let nonce = keyed_nonce("a", b"1");
        assert_eq!(nonce, keyed_nonce("a", b"1"));
        assert!(is_keyed_nonce(&nonce) && !is_keyed_nonce(&Digest::plain(b"random")));
        assert!(have_same_key(&nonce, &keyed_nonce("a", b"2")));
        assert_ne!(nonce, keyed_nonce("a", b"2"));
        assert!(!have_same_key(&nonce, &keyed_nonce("b", b"1")));
    }
}
