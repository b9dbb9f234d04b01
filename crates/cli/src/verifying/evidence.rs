//! Saves the evidence against a node as a file that anybody can check.

use api::NodeApi;
use client::{
    data::DataDir,
    exit::Exit,
    failure::Failure,
    job::order,
    verify::{self, NetworkPins, ValidEvidence},
};
use identity::Digest;

/// Fetches an evidence file, verifies it for the network of `data`, and writes it to `path`.
pub(crate) async fn fetch(
    node: &impl NodeApi,
    data: &DataDir,
    id: Digest,
    path: &std::path::Path,
) -> Result<ValidEvidence, Failure> {
    let genesis = order::network_genesis(data, &node.status().await?)?;
    let bytes = node.evidence_file(id).await?;
    let pins = NetworkPins::one(genesis.network(), "data directory");
    let valid = verify::verify_evidence(&bytes, &pins).map_err(|error| {
        Failure::new(Exit::Unverified, format!("the evidence that the node sent is wrong: {error}"))
            .next("see whether this is your node, and its version, with: polity status")
    })?;
    client::whole_file::write_new(path, &bytes)
        .map_err(|error| Failure::file(path, &error).next("name another file with -o FILE"))?;
    Ok(valid)
}
