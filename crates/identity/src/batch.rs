//! Checks many signatures together, under the same rule as a single one.
//!
//! A signature is valid if `[8](sB - R - kA)` is zero (ZIP-215). A batch is valid if the sum of
//! these terms is zero, each multiplied by its own number of 128 bits. After the multiplication by
//! 8 all terms lie in the group of prime order. So if a term is not zero, the sum is zero only with
//! a probability of 2^-128. Nobody can construct signatures to avoid this, because the numbers
//! depend on all signatures together.

use crate::{PublicKey, Signature, sha256::Sha256};
use ed25519_zebra as ed;
use rand_core::{TryCryptoRng, TryRng};
use std::convert::Infallible;

/// Signatures that are checked together. This is several times cheaper than one by one, especially
/// if few keys signed them, and always gives the same answer.
#[derive(Default)]
pub struct Batch {
    items: Vec<ed::batch::Item>,
    /// A hash of everything that was added.
    transcript: Sha256,
}

impl Batch {
    /// Adds one signature to check.
    pub fn add(&mut self, key: &PublicKey, message: &[u8], signature: &Signature) {
        self.transcript.update(&key.0);
        self.transcript.update(&signature.0);
        self.transcript.update(&(message.len() as u64).to_be_bytes());
        self.transcript.update(message);
        let key = ed::VerificationKeyBytes::from(key.0);
        self.items.push((key, ed::Signature::from(signature.0), message).into());
    }

    /// Adds all signatures of another batch.
    pub fn append(&mut self, other: &Self) {
        self.transcript.update(&other.transcript.clone().finish());
        self.items.extend(other.items.iter().cloned());
    }

    /// The number of signatures.
    pub fn len(&self) -> usize {
        self.items.len()
    }

    pub fn is_empty(&self) -> bool {
        self.items.is_empty()
    }

    /// Whether every signature is valid.
    pub fn holds(self) -> bool {
        if self.items.len() < 2 {
            return self.items.into_iter().all(|item| item.verify_single().is_ok());
        }
        let mut verifier = ed::batch::Verifier::new();
        for item in self.items {
            verifier.queue(item);
        }
        verifier.verify(BlindingRng::of(self.transcript)).is_ok()
    }
}

/// The generator of the numbers with which the terms are multiplied. They follow from all
/// signatures of the batch: nobody knows them before the batch is complete, and every check of the
/// same batch gives the same answer.
struct BlindingRng {
    seed: Sha256,
    count: u64,
    unused: Vec<u8>,
}

impl BlindingRng {
    fn of(transcript: Sha256) -> Self {
        let mut seed = Sha256::new();
        seed.update(b"polity batch");
        seed.update(&transcript.finish());
        Self { seed, count: 0, unused: Vec::new() }
    }
}

impl TryRng for BlindingRng {
    type Error = Infallible;

    fn try_next_u32(&mut self) -> Result<u32, Infallible> {
        let mut bytes = [0; 4];
        self.try_fill_bytes(&mut bytes)?;
        Ok(u32::from_le_bytes(bytes))
    }

    fn try_next_u64(&mut self) -> Result<u64, Infallible> {
        let mut bytes = [0; 8];
        self.try_fill_bytes(&mut bytes)?;
        Ok(u64::from_le_bytes(bytes))
    }

    fn try_fill_bytes(&mut self, bytes: &mut [u8]) -> Result<(), Infallible> {
        while self.unused.len() < bytes.len() {
            let mut block = self.seed.clone();
            block.update(&self.count.to_be_bytes());
            self.unused.extend(block.finish());
            self.count += 1;
        }
        bytes.copy_from_slice(&self.unused[..bytes.len()]);
        self.unused.drain(..bytes.len());
        Ok(())
    }
}

impl TryCryptoRng for BlindingRng {}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::SecretKey;
    use curve25519_dalek::{constants::EIGHT_TORSION, edwards::CompressedEdwardsY};

    type Case = (PublicKey, Vec<u8>, Signature);

    fn holds(cases: &[Case]) -> bool {
        let mut batch = Batch::default();
        cases.iter().for_each(|(key, message, signature)| batch.add(key, message, signature));
        batch.holds()
    }

    fn signed(count: u8) -> Vec<Case> {
        let sign = |n: u8| {
            let key = SecretKey::from_seed([n % 3; 32]);
            (key.public(), vec![n; usize::from(n)], key.sign(&vec![n; usize::from(n)]))
        };
        (0..count).map(sign).collect()
    }

    #[test]
    fn a_batch_is_valid_if_every_signature_is() {
        for count in [0, 1, 2, 40] {
            assert!(holds(&signed(count)), "{count}");
        }
    }

    #[test]
    fn every_flipped_bit_of_one_signature_or_key_is_refused_among_others() {
        let good = signed(8);
        for bit in 0..96 * 8 {
            let mut wrong = good.clone();
            let (key, _, signature) = &mut wrong[5];
            match bit / 8 {
                at @ 0..64 => signature.0[at] ^= 1 << (bit % 8),
                at => key.0[at - 64] ^= 1 << (bit % 8),
            }
            assert!(!wrong[5].0.verify(&wrong[5].1, &wrong[5].2), "bit {bit}");
            assert!(!holds(&wrong), "bit {bit}");
        }
    }

    /// Two invalid signatures whose errors cancel out in a sum without these numbers.
    #[test]
    fn errors_that_would_cancel_out_are_refused() {
        let mut cases = signed(2);
        let scalar = |s: &Signature| {
            let bytes = s.0[32..].try_into().expect("32 bytes");
            curve25519_dalek::Scalar::from_bytes_mod_order(bytes)
        };
        let one = curve25519_dalek::Scalar::ONE;
        let (more, less) = (scalar(&cases[0].2) + one, scalar(&cases[1].2) - one);
        cases[0].2.0[32..].copy_from_slice(more.as_bytes());
        cases[1].2.0[32..].copy_from_slice(less.as_bytes());
        assert!(!holds(&cases));
    }

    /// Keys and nonces of small order, in every encoding that decodes. Implementations of Ed25519
    /// differ here. All 196 pairs that ZIP-215 lists are valid alone, and therefore also in a
    /// batch.
    #[test]
    fn edge_cases_of_ed25519_give_the_same_answer_alone_and_in_a_batch() {
        let mut encodings: Vec<[u8; 32]> =
            EIGHT_TORSION.iter().map(|point| point.compress().0).collect();
        // The encodings of y = p - 1, 0 and 1 that are not canonical, with either sign.
        for low in [0xec_u8, 0xed, 0xee] {
            for high in [0x7f_u8, 0xff] {
                let mut bytes = [0xff; 32];
                (bytes[0], bytes[31]) = (low, high);
                encodings.push(bytes);
            }
        }
        let mut one = [0; 32];
        (one[0], one[31]) = (1, 0x80);
        encodings.push(one);
        encodings.retain(|bytes| CompressedEdwardsY(*bytes).decompress().is_some());
        encodings.sort_unstable();
        encodings.dedup();
        assert_eq!(encodings.len(), 14, "as many as ZIP-215 lists");
        for key in &encodings {
            for nonce in &encodings {
                let mut signature = Signature([0; 64]);
                signature.0[..32].copy_from_slice(nonce);
                let case = (PublicKey(*key), b"Zcash".to_vec(), signature);
                assert!(case.0.verify(&case.1, &case.2), "{key:x?} {nonce:x?}");
                assert!(holds(std::slice::from_ref(&case)), "{key:x?} {nonce:x?}");
                assert!(holds(&[signed(3), vec![case]].concat()), "{key:x?} {nonce:x?}");
            }
        }
    }
}
