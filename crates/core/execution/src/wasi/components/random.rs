//! `wasi:random`: all three interfaces read one stream of randomness, which comes from the
//! request's seed.

use super::{call::Call, interface::interface};
use crate::{stop_reason::StopReason, wasi::cost};

/// Maximum number of bytes in one call.
pub(crate) const BYTES: u64 = 16 << 20;

interface! { RANDOM = "wasi:random/random" {
    call plain "get-random-bytes" => random_bytes(len: u64);
    call plain "get-random-u64" => random_u64();
}}

interface! { INSECURE = "wasi:random/insecure" {
    call plain "get-insecure-random-bytes" => random_bytes(len: u64);
    call plain "get-insecure-random-u64" => random_u64();
}}

interface! { INSECURE_SEED = "wasi:random/insecure-seed" {
    call plain "insecure-seed" => random_seed();
}}

impl Call<'_> {
    pub(super) fn random_bytes(&mut self, len: u64) -> Result<Vec<u8>, StopReason> {
        if len > BYTES {
            return Err(StopReason::RuleViolation("too much randomness in one call"));
        }
        let len = len as usize;
        self.charge(len, cost::RANDOM_BYTE)?;
        let mut bytes = Vec::new();
        bytes.try_reserve(len).map_err(|_| protocol::NoResult::HostOutOfMemory)?;
        bytes.resize(len, 0);
        self.context.fill_random(&mut bytes);
        Ok(bytes)
    }

    /// The next eight bytes as a little-endian number, so that a component that asks for numbers
    /// gets the same bytes as a module.
    fn random_u64(&mut self) -> Result<u64, StopReason> {
        self.charge(8, cost::RANDOM_BYTE)?;
        let mut bytes = [0; 8];
        self.context.fill_random(&mut bytes);
        Ok(u64::from_le_bytes(bytes))
    }

    fn random_seed(&mut self) -> Result<(u64, u64), StopReason> {
        Ok((self.random_u64()?, self.random_u64()?))
    }
}
