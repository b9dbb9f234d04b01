//! Encodes the table of an order's tasks.

use api::{ApiError, Code};
use identity::canonical;
use objects::{Block, Codec};
use protocol::{TaskTable, limits};

/// # Errors
/// If the table is too large for one order.
pub fn table_block(table: &TaskTable) -> Result<Block, ApiError> {
    let bytes = canonical::encode(table);
    if bytes.len() <= limits::TABLE_BYTES {
        return Ok(Block::of(Codec::DagCbor, bytes));
    }
    let message = format!(
        "the table of {} tasks has {} bytes, at most {} are possible",
        table.len(),
        bytes.len(),
        limits::TABLE_BYTES
    );
    Err(ApiError::new(Code::TooLarge, message).next("order several jobs"))
}
