//! The receipts of labs that have repeated Linux tasks, perhaps in another network (decision 121).

use super::{Checked, NetworkPins, ValidReceipt, read};
use crate::{failure::Failure, layout, thread_pool::ThreadPool};
use identity::NetworkId;
use protocol::{CheckedWitnesses, Genesis, Kind, Witnesses};
use std::{path::Path, sync::Arc};

/// The file of labs beside a receipt.
#[derive(Debug)]
pub(super) enum LabsFile {
    Valid {
        receipts: Box<CheckedWitnesses>,
        is_pinned: bool,
    },
    /// The reader has named a different network.
    Foreign(NetworkId),
    Invalid(String),
}

impl LabsFile {
    fn read(dir: &Path, pins: &NetworkPins) -> Option<Self> {
        let path = Some(layout::labs_file(dir)).filter(|path| path.is_file())?;
        let verified = read(&path).map_err(|failure| failure.message).and_then(|bytes| {
            Witnesses::verify_labs_file(&bytes, &ThreadPool::of_this_machine())
                .map_err(|error| error.to_string())
        });
        let receipts = match verified {
            Ok(receipts) => Box::new(receipts),
            Err(reason) => return Some(Self::Invalid(reason)),
        };
        let network = receipts.labs_genesis()?.network();
        Some(match pins.has(network) {
            false if pins.refuse_others => Self::Foreign(network),
            is_pinned => Self::Valid { receipts, is_pinned },
        })
    }

    /// Runs `check` for the results in `dir`, and attaches the labs' receipts to Linux results.
    /// A Linux receipt may be from any network if the reader named the labs' network, or if it is a
    /// step of a study.
    pub(super) fn check_with(
        dir: &Path,
        pins: &NetworkPins,
        is_in_study: bool,
        check: impl Fn(&NetworkPins) -> Result<Checked, Failure>,
    ) -> Result<Checked, Failure> {
        let mut labs = Self::read(dir, pins).map(Arc::new);
        let is_lenient =
            is_in_study || matches!(labs.as_deref(), Some(Self::Valid { is_pinned: true, .. }));
        let refuse_others = pins.refuse_others && !is_lenient;
        let mut checked = check(&NetworkPins { refuse_others, ..pins.clone() })?;
        let mut receipts = checked.valid_receipts_mut();
        let is_linux = !receipts.is_empty()
            && receipts.iter().all(|valid| valid.receipt.body.order.payload.kind == Kind::Linux);
        let are_receipts_pinned =
            !receipts.is_empty() && receipts.iter().all(|valid| valid.pinned_by.is_some());
        // Anybody can copy a file of labs from another study. It must not stand for a network.
        if let Some(Self::Valid { receipts: file, is_pinned: true }) = labs.as_deref()
            && !receipts
                .iter()
                .any(|valid| valid.pinned_by.is_some() || file.repeats_task_of(&valid.receipt.body))
        {
            labs = None;
        }
        if is_linux && (is_in_study || labs.is_some()) {
            receipts.iter_mut().for_each(|valid| valid.labs.clone_from(&labs));
        } else if refuse_others != pins.refuse_others && !are_receipts_pinned {
            // This receipt may not be from another network, so check it strictly.
            return check(pins);
        }
        Ok(checked)
    }
}

impl Checked {
    /// The network of the labs that have repeated these Linux tasks, unless the reader refuses it.
    pub fn labs_genesis(&self) -> Option<&Genesis> {
        self.valid_receipts().first()?.labs_genesis()
    }
}

impl ValidReceipt {
    pub(super) fn labs_genesis(&self) -> Option<&Genesis> {
        match self.labs.as_deref()? {
            LabsFile::Valid { receipts, .. } => receipts.labs_genesis(),
            LabsFile::Foreign(_) | LabsFile::Invalid(_) => None,
        }
    }
}
