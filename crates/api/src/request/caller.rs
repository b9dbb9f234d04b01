//! Who makes a request, and with which rights.

use crate::{ApiError, Code};
use identity::PublicKey;

/// What a request may do. Each right includes the ones before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Scope {
    /// See jobs, content, nodes and the ledger.
    Read,
    /// Upload files, and order commands that the caller has signed itself.
    Command,
    /// Run jobs, and store or remove content.
    Submit,
    /// Change the cluster, and speak for the owner: invite and endorse.
    Manage,
}

/// The caller of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Caller {
    scope: Scope,
    holder: Option<PublicKey>,
}

impl Caller {
    /// The owner of the node, who has all rights. So has every program with the node's token.
    pub fn owner() -> Self {
        Self::with(Scope::Manage)
    }

    pub fn with(scope: Scope) -> Self {
        Self { scope, holder: None }
    }

    /// A caller whose rights come from a grant.
    pub fn of_grant(holder: PublicKey, scope: Scope) -> Self {
        Self { scope, holder: Some(holder) }
    }

    /// The holder of the caller's grant; `None` if the caller speaks for the node's owner.
    pub fn holder(self) -> Option<PublicKey> {
        self.holder
    }

    /// # Errors
    /// [`Code::Unauthorized`] if the caller lacks this right.
    pub fn check(self, scope: Scope) -> Result<(), ApiError> {
        if self.scope >= scope {
            return Ok(());
        }
        let message =
            format!("this needs the right '{scope:?}', and the caller has '{:?}'", self.scope);
        Err(ApiError::new(Code::Unauthorized, message.to_lowercase())
            .next("ask the owner of the node to do it"))
    }
}
