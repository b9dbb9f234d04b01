//! Answers requests about prefixes.

use crate::{
    Kv,
    errors::{check, malformed, rerouted},
    route::{ROUTE_ATTEMPTS, owner_called, parse_key, split_owner},
};
use api::{
    ApiError, Code,
    kv::{Consistency, PrefixInfo},
    request::{
        Caller,
        list::{CreatePrefix, ListPrefixes, RemovePrefix},
    },
};
use protocol::{
    catalog::Name,
    kv::{KV_RULES, Limits, Operation, Rejection},
    printable,
};

impl Kv {
    pub(crate) fn list_prefixes(&self, request: ListPrefixes) -> Result<Vec<PrefixInfo>, ApiError> {
        let (me, ledger) = (self.owner()?, self.home().chain.ledger());
        let owner = match &request.owner {
            None => me,
            Some(text) => owner_called(&ledger, text)?.ok_or_else(|| {
                let message = format!("no owner is called '{}'", printable(text, 80));
                ApiError::new(Code::NotFound, message).next("see them with: polity node list")
            })?,
        };
        let table = ledger.kv_table(&owner);
        let all = table.prefixes().iter();
        let readable = all.filter(|(_, it)| owner == me || *it != Consistency::Cluster);
        Ok(readable
            .map(|(it, consistency)| PrefixInfo { prefix: it.into(), consistency })
            .collect())
    }

    pub(crate) async fn create_prefix(
        &self,
        caller: Caller,
        request: CreatePrefix,
    ) -> Result<PrefixInfo, ApiError> {
        let (prefix, consistency) = (writable(&caller, &request.prefix)?, request.consistency);
        let created = PrefixInfo { prefix: format!("{prefix}/"), consistency };
        if split_owner(&created.prefix).is_some() {
            let message = "a prefix cannot begin with a public key, which stands for an owner";
            return Err(malformed(message).next("put a word before it, such as nodes/"));
        }
        let operation = Operation::CreatePrefix { prefix, consistency };
        check(&operation, Limits::LEDGER)?;
        self.home().require_rules(KV_RULES).await?;
        match self.write_ledger(operation).await?.0 {
            Ok(_) => Ok(created),
            Err(Rejection::PrefixExists(other, its))
                if other == created.prefix && its == consistency =>
            {
                Ok(created)
            }
            Err(rejection) => Err(self.rejected(rejection)),
        }
    }

    pub(crate) async fn remove_prefix(
        &self,
        caller: Caller,
        request: RemovePrefix,
    ) -> Result<(), ApiError> {
        let prefix = writable(&caller, &request.prefix)?;
        let (owner, text) = (self.owner()?, format!("{prefix}/"));
        for _ in 0..ROUTE_ATTEMPTS {
            let table = self.fresh_ledger().await?.kv_table(&owner);
            let found = table.prefixes().find(&text).filter(|(found, _)| *found == text);
            let Some((_, consistency)) = found else {
                return Err(ApiError::new(Code::NotFound, format!("there is no prefix {text}")));
            };
            let removal = Operation::RemovePrefix { prefix: prefix.clone(), consistency, floor: 0 };
            check(&removal, Limits::LEDGER)?;
            if !consistency.is_strong() {
                self.check_weak_is_empty(&text, consistency)?;
            }
            let removed = match consistency {
                // Only the cluster knows whether it is empty, and only the ledger can remove it.
                Consistency::Cluster => self.commit(table.routes(), removal.clone(), removal).await,
                _ => self.apply(Consistency::Ledger, table.routes(), removal).await,
            };
            match removed? {
                Ok(_) => return Ok(()),
                Err(Rejection::Rerouted) => {}
                Err(rejection) => return Err(self.rejected(rejection)),
            }
        }
        Err(rerouted())
    }
}

/// A prefix that the caller may write, without the slash at its end.
fn writable(caller: &Caller, text: &str) -> Result<Name, ApiError> {
    let prefix = parse_key(text.strip_suffix('/').unwrap_or(text))?;
    caller.check_write(&prefix)?;
    Ok(prefix)
}
