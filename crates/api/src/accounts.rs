//! This owner's accounts with the other owners, and the changes that it makes to them.

use protocol::accounts::{Account, Amount, Sum};
use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct AccountInfo {
    /// The name that the other owner chose; it proves nothing.
    pub name: String,
    pub account: Account,
    /// Tasks that the other owner's machines ran for this owner, and have not signed a bill for
    /// yet.
    pub unbilled_tasks: u64,
    /// Their cost, which is not in the balance yet.
    pub unbilled: Sum,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum AccountChange {
    /// Sets or removes the debt up to which this owner's machines work for the other owner.
    Credit { limit: Option<Amount> },
    /// Records that the other owner has paid. Repeating it changes nothing.
    Settle {
        amount: Amount,
        reference: String,
        /// Allows it although the other owner owes nothing.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        advance: bool,
    },
    /// Reports a payment to the other owner, whose node settles it if its payment program confirms
    /// it.
    Paid { amount: Amount, reference: String },
}
