//! Positions that index only their own list. The public fields of a study hold plain numbers, and
//! the checks read them through the methods here.

use super::{Link, Step, StepInput, StepTask, Study, StudyFile, folder::Entry};
use std::ops::{Index, IndexMut};

macro_rules! index_type {
    ($name:ident, $item:ty) => {
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub(super) struct $name(pub(super) usize);

        impl Index<$name> for Vec<$item> {
            type Output = $item;

            fn index(&self, id: $name) -> &$item {
                &self.as_slice()[id.0]
            }
        }

        impl IndexMut<$name> for Vec<$item> {
            fn index_mut(&mut self, id: $name) -> &mut $item {
                &mut self.as_mut_slice()[id.0]
            }
        }
    };
}

index_type!(StepId, Step);
index_type!(FileId, StudyFile);
index_type!(TaskId, StepTask);
index_type!(EntryId, Entry);

impl Study {
    pub(super) fn step_ids(&self) -> impl Iterator<Item = StepId> + use<> {
        (0..self.steps.len()).map(StepId)
    }

    pub(super) fn ordered_ids(&self) -> Vec<StepId> {
        self.order.iter().copied().map(StepId).collect()
    }

    pub(super) fn files_with_ids(&self) -> impl Iterator<Item = (FileId, &StudyFile)> {
        (0..).map(FileId).zip(&self.files)
    }
}

impl StudyFile {
    pub(super) fn maker(&self) -> Option<StepId> {
        self.step.map(StepId)
    }

    pub(super) fn task_ids(&self) -> impl Iterator<Item = TaskId> {
        self.tasks.iter().copied().map(TaskId)
    }

    pub(super) fn part_ids(&self) -> impl Iterator<Item = FileId> {
        self.parts.iter().copied().map(FileId)
    }
}

impl StepInput {
    pub(super) fn origin(&self) -> FileId {
        FileId(self.file)
    }
}

impl Link {
    pub(super) fn source(&self) -> StepId {
        StepId(self.from)
    }
}
