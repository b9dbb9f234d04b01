//! The first bytes of the accepting side, which tell the other side that its stream has arrived,
//! and the epoch in which this validator votes.

use futures::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use std::io;

/// In the first epoch, the byte alone.
const FIRST_EPOCH: u8 = 1;
/// In a later epoch, with its number in eight bytes, the highest first.
const LATER_EPOCH: u8 = 2;

pub(super) async fn write(mut stream: impl AsyncWrite + Unpin, epoch: u64) -> io::Result<()> {
    match epoch {
        0 => stream.write_all(&[FIRST_EPOCH]).await?,
        _ => stream.write_all(&[&[LATER_EPOCH], &epoch.to_be_bytes()[..]].concat()).await?,
    }
    stream.flush().await
}

/// Reads the epoch of the accepting side.
pub(super) async fn read(mut stream: impl AsyncRead + Unpin) -> io::Result<u64> {
    let mut first = [0];
    stream.read_exact(&mut first).await?;
    match first {
        [FIRST_EPOCH] => Ok(0),
        [LATER_EPOCH] => {
            let mut epoch = [0; 8];
            stream.read_exact(&mut epoch).await?;
            Ok(u64::from_be_bytes(epoch))
        }
        _ => Err(io::Error::new(io::ErrorKind::InvalidData, "not welcome")),
    }
}
