//! Jobs in segments: prepares their plans, and saves what their earlier segments left.

pub use offline::segments::{dir_in, printed_files};

use super::{engine::EngineNeed, fetch::BlockSource, order::Plan, results::ResultsDir};
use crate::{
    exit::Exit,
    failure::Failure,
    verify::{self, NetworkPins},
};
use api::Status;
use protocol::{Checkpoints, Placement};
use std::{collections::HashMap, fs};

impl Plan {
    /// As [`Self::with_places_for`], for an order with [`protocol::Scheduling::checkpoints`].
    pub fn with_checkpoints_for(self, home: &Status) -> Result<Self, Failure> {
        if self.box_arch.is_some() {
            return Err(Failure::usage("a box cannot run in segments").next("leave out --segments"));
        }
        let engine = home.script_engine.filter(|engine| engine.ready).ok_or_else(|| {
            Failure::new(Exit::Refused, "segments need version 0.3 on all nodes of the network")
                .next("see the versions with: polity node list --json")
        })?;
        let plan = Self { engine: EngineNeed::AsBefore(engine.fingerprint), ..self };
        let plan = plan.with_places_for(home)?;
        let Self { table, table_block, .. } =
            Self::of_table(plan.program, plan.table.with_checkpoints(), plan.limits, plan.seed)?;
        Ok(Self { table, table_block, ..plan })
    }

    pub(crate) fn check_segments(
        &self,
        checkpoints: Checkpoints,
        placement: Placement,
    ) -> Result<(), Failure> {
        if placement == Placement::Sealed {
            return Err(Failure::usage("a job in segments cannot be sealed")
                .next("leave out --placement; --witness protects reviewers better"));
        }
        checkpoints.check_table(&self.table).map_err(|error| {
            Failure::usage(error.to_string()).next("lower --segments, or split the sweep")
        })
    }
}

/// Writes the files of earlier segments into a directory that has its receipts.
pub async fn save(
    node: &impl BlockSource,
    results: &ResultsDir,
    all_states: bool,
) -> Result<(), Failure> {
    let checked = verify::check_abridged(results.dir(), None, &NetworkPins::default())?;
    let dir = dir_in(results.dir());
    // The same run with other limits may have stopped at other checkpoints.
    for files in checked.compared_files() {
        let unsigned = files.wrong.iter().map(|(path, _)| path).chain(&files.unknown);
        for path in unsigned.filter(|path| path.starts_with(&dir)) {
            fs::remove_file(path).map_err(|error| Failure::file(path, &error))?;
        }
    }
    results.make_drafts()?;
    for file in checked.segment_files(all_states) {
        if !results.dir().join(&file.path).exists() {
            results.write_file(node, &file, &HashMap::new()).await?;
        }
    }
    results.remove_drafts()
}
