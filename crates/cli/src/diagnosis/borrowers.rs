//! Says whose work runs on a machine that lends, for commands that list only its owner's.

use api::{
    Code, NodeApi,
    request::{call_if_supported, list::ListBorrowers},
};
use client::{failure::Failure, text};

/// `None` if the machine lends to nobody, or if only its owner may know.
pub(crate) async fn summary(node: &(impl NodeApi + ?Sized)) -> Result<Option<String>, Failure> {
    let borrowers = match call_if_supported(node, ListBorrowers {}).await {
        Err(error) if error.code == Code::Unauthorized => None,
        listed => listed?,
    };
    let uses = borrowers.into_iter().flatten().filter_map(|borrower| {
        let cores = text::plural(borrower.offer?.cores.into(), "lent core");
        Some(format!("{} uses {} of {cores}", text::escape(&borrower.name), borrower.busy_cores))
    });
    let uses: Vec<_> = uses.collect();
    Ok((!uses.is_empty()).then(|| format!("{}; see: polity lend", text::short_list(uses, 3))))
}
