//! Encodes the table of an order's tasks, and reports its inputs.

use super::Home;
use crate::errors::{internal, unavailable};
use api::{ApiError, Code};
use identity::canonical;
use objects::{Block, Codec};
use protocol::{Job, TaskTable, limits};
use std::collections::BTreeMap;
use work::{Input, LargeInputs, Work};

/// # Errors
/// If the table is too large for one order.
pub fn table_block(table: &TaskTable) -> Result<Block, ApiError> {
    let bytes = canonical::encode(table);
    if bytes.len() <= limits::TABLE_BYTES {
        return Ok(Block::of(Codec::DagCbor, bytes));
    }
    let message = format!(
        "the table of {} tasks has {} bytes; the maximum is {}",
        table.len(),
        bytes.len(),
        limits::TABLE_BYTES
    );
    Err(ApiError::new(Code::TooLarge, message).next("order several jobs"))
}

impl Home {
    /// Tells `work` the large inputs of a job that is about to be submitted, and counts them as
    /// read.
    pub(super) async fn report_inputs(&self, job: &Job) -> Result<(), ApiError> {
        if job.kind.is_private() || self.streams.peers().iter().all(|peer| self.is_local(peer)) {
            return Ok(());
        }
        let table = self.read_table(job.table, None).await.map_err(internal)?;
        let Some(inputs) = LargeInputs::of(&table) else { return Ok(()) };
        self.enable_wide_area_if_alone().await.map_err(unavailable)?;
        let files: BTreeMap<_, _> =
            table.inputs().map(|input| (input.cid, input.size_bytes)).collect();
        files.into_iter().for_each(|(cid, bytes)| self.count_read(cid, bytes));
        if self.cluster.read_local(Work::are_members_updated).0 {
            let input = Input::LargeInputs { job: job.id(), inputs };
            self.submit_input_with_timeout(input).await.map_err(unavailable)?;
        }
        Ok(())
    }
}
