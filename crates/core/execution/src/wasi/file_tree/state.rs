//! The state of a task in segments: the files that its previous segment wrote.

use super::{Content, FileTree, NodeId, NodeKind, OUT, ROOT, TMP, initial::NODES};
use crate::wasi::{file_data::FileData, output_budget::OutputBudget};
use protocol::Checkpoints;
use std::collections::BTreeMap;

impl FileTree {
    /// Puts inputs below [`Checkpoints::STATE_DIR`] where the guest wrote them. They count as its
    /// output, so the last segment ends with the files of an unbroken run. `None` if no guest could
    /// have written them.
    pub(crate) fn restore_state(
        &mut self,
        mut state: Vec<(String, FileData)>,
        budget: &mut OutputBudget,
    ) -> Option<()> {
        state.sort_by(|(one, _), (other, _)| one.cmp(other));
        let limit = self.next + NODES;
        for (input, data) in state {
            let mut names = Checkpoints::state_path(&input)?.split('/');
            let file_name = names.next_back()?;
            let mut directory = ROOT;
            for name in names {
                directory = match self.child(directory, name).ok()? {
                    Some(found) if self.kind(found) == NodeKind::Directory => found,
                    _ => self.replace(directory, name, Content::Directory(BTreeMap::new()))?,
                };
            }
            let file = self.replace(directory, file_name, Content::File(data))?;
            self.count(file, budget).ok().filter(|()| self.next <= limit)?;
        }
        Some(())
    }

    /// The guest may have written over its copy of an input.
    fn replace(&mut self, directory: NodeId, name: &str, content: Content) -> Option<NodeId> {
        let is_fixed = |node: NodeId| !self.is_writable(node) || node == OUT || node == TMP;
        if !self.is_writable(directory) || self.child(directory, name).ok()?.is_some_and(is_fixed) {
            return None;
        }
        self.given += 1;
        self.add(directory, name, content, true)
    }
}
