//! Which rules the ledger follows, and from which block on it follows newer ones.

use identity::Digest;
use protocol::Height;
use serde::{Deserialize, Serialize};

/// The rules in force, and adopted ones that are not in force yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Rules {
    pub(crate) current: u32,
    /// Newer rules, with the first block that follows them.
    pub(crate) next: Option<(u32, Height)>,
}

impl Default for Rules {
    fn default() -> Self {
        Self { current: 1, next: None }
    }
}

impl Rules {
    pub(crate) fn is_default(&self) -> bool {
        *self == Self::default()
    }

    /// Puts adopted rules in force if the block at `height` follows them.
    pub(crate) fn start_block(&mut self, height: Height) {
        if let Some((rules, from)) = self.next
            && height >= from
        {
            *self = Self { current: rules, next: None };
        }
    }

    /// A digest of the whole content.
    pub(crate) fn root(&self) -> Digest {
        Digest::of("polity rules", &[&identity::canonical::encode(self)])
    }
}
