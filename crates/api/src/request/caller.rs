//! Who makes a request, and with which rights.

use super::{
    Request,
    list::{GetService, RevokeGrant},
};
use crate::{ApiError, Code};
use identity::PublicKey;
use protocol::{
    catalog::Name,
    fleet::{Grant, Permission},
};
use std::sync::Arc;

/// What a request may do. Each right includes the ones before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Scope {
    /// See jobs, content, nodes and the ledger.
    Read,
    /// Upload files, order commands that the caller has signed itself, and write the names of a grant.
    Command,
    /// Run jobs, and store or remove content.
    Submit,
    /// Change the cluster, and speak for the owner: invite and endorse.
    Manage,
}

/// The caller of a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Caller {
    /// `None` for a grant that only calls services.
    scope: Option<Scope>,
    /// The holder, and what its grant allows.
    grant: Option<(PublicKey, Arc<Grant>)>,
    is_observed: bool,
}

impl Caller {
    /// The owner of the node, who has all rights. So has every program with the node's token.
    pub fn owner() -> Self {
        Self::with(Scope::Manage)
    }

    pub fn with(scope: Scope) -> Self {
        Self { scope: Some(scope), grant: None, is_observed: false }
    }

    /// A caller whose rights come from a grant.
    pub fn of_grant(holder: PublicKey, grant: Grant) -> Self {
        let acts = grant.allows(&Permission::Run) || grant.allows_some_write();
        let scope =
            if acts { Some(Scope::Command) } else { grant.reads_api().then_some(Scope::Read) };
        Self { scope, grant: Some((holder, Arc::new(grant))), is_observed: false }
    }

    /// Marks a holder that the node's owner observes. It gets a quarter of the usual rate.
    pub fn observed(self, is_observed: bool) -> Self {
        Self { is_observed, ..self }
    }

    pub fn is_observed(&self) -> bool {
        self.is_observed
    }

    /// The holder of the caller's grant; `None` if the caller speaks for the node's owner.
    pub fn holder(&self) -> Option<PublicKey> {
        self.grant.as_ref().map(|(holder, _)| *holder)
    }

    /// # Errors
    /// [`Code::Unauthorized`] if the caller may not set or remove this name of the node's owner.
    pub fn check_write(&self, name: &Name) -> Result<(), ApiError> {
        match &self.grant {
            None => self.check(Scope::Submit),
            Some((_, grant)) if grant.allows(&Permission::Write(name.clone())) => Ok(()),
            Some(_) => Err(ApiError::new(
                Code::Unauthorized,
                format!("your grant does not allow 'write:{name}'"),
            )
            .next("ask the owner of the node for one that does")),
        }
    }

    /// # Errors
    /// [`Code::Unauthorized`] if the caller may not connect to this service of the node's owner.
    pub fn check_call(&self, service: &str) -> Result<(), ApiError> {
        match &self.grant {
            None => self.check(Scope::Submit),
            Some((_, grant)) if grant.allows(&Permission::Call(service.into())) => Ok(()),
            Some(_) => Err(ApiError::new(
                Code::Unauthorized,
                format!("your grant does not allow 'call:{}'", protocol::printable(service, 80)),
            )
            .next("ask the owner of the node for one that does")),
        }
    }

    /// # Errors
    /// [`Code::Unauthorized`] if the caller lacks this right.
    pub fn check(&self, scope: Scope) -> Result<(), ApiError> {
        if self.scope >= Some(scope) {
            return Ok(());
        }
        const ASK_OWNER: &str = "ask the owner of the node to do it";
        let refuse =
            |message: String, next| Err(ApiError::new(Code::Unauthorized, message).next(next));
        if let (Some(own), None) = (self.scope, &self.grant) {
            let message = format!("this needs the right '{scope:?}', and the caller has '{own:?}'");
            return refuse(message.to_lowercase(), ASK_OWNER);
        }
        let (what, next) = match scope {
            Scope::Read => ("reading", "ask the owner of the node for one with: --may read"),
            Scope::Command => (
                "uploads, changes of names or commands to devices",
                "ask the owner of the node for one with --may write:NAME or --may run",
            ),
            Scope::Submit => ("jobs or changes to the owner's data, and no grant does", ASK_OWNER),
            Scope::Manage => ("managing the node, and no grant does", ASK_OWNER),
        };
        refuse(format!("your grant does not allow {what}"), next)
    }

    /// # Errors
    /// [`Code::Unauthorized`] if the caller may send no request of this type.
    pub fn check_request<R: Request>(&self) -> Result<(), ApiError> {
        // Every holder can look up the slots that it may call, and revoke what it has passed on. The
        // handlers of these requests check that.
        if [GetService::NAME, RevokeGrant::NAME].contains(&R::NAME) {
            return Ok(());
        }
        self.check(R::SCOPE)
    }
}
