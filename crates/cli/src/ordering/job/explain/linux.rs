//! Explains why a node had no result for a Linux task or an image.

use super::{Explanation, JobFacts};
use client::text;
use protocol::{Limits, NoResult};

impl JobFacts<'_> {
    pub(super) fn is_linux(&self) -> bool {
        self.detail.order.payload.kind.is_linux_or_image()
    }

    /// A clause with its advice. `None` if the reason means the same as for WebAssembly.
    pub(super) fn linux_cause(&self, reason: NoResult) -> Option<Explanation> {
        if !self.is_linux() {
            return None;
        }
        let memory_bytes = self.detail.order.payload.limits.memory_bytes;
        Some(match reason {
            NoResult::HostOutOfMemory if self.borrows() => {
                Explanation::new("it needed more memory than it may have there")
                    .next("raise --memory if you set it, or ask the lender for more memory")
            }
            NoResult::LentDiskFull => {
                Explanation::new("its packages or image, inputs and files exceed the lent disk")
                    .next("ask the lender to type on their machine: polity lend OWNER --disk SIZE")
            }
            NoResult::HostFailure if self.borrows() => {
                Explanation::new("it started more than 1,024 processes, or the machine failed")
                    .next("ask the lender for the cause in that node's log")
            }
            NoResult::Refused if self.borrows() => {
                Explanation::new("the node has stopped lending to you, or your hours are used up")
                    .next("see who lends to you with: polity lend")
            }
            NoResult::HostOutOfMemory if memory_bytes != Limits::UNLIMITED.memory_bytes => {
                let limit = text::size_arg(memory_bytes);
                Explanation::new(format!(
                    "it needed more than --memory {limit}, or more than the machine has"
                ))
                .next("repeat your command with a higher --memory, or without it")
            }
            NoResult::HostOutOfMemory => {
                Explanation::new("it needed more memory than the machine has")
                    .next("run fewer tasks at once with a higher --cpus, or use a larger machine")
            }
            NoResult::MissingObject => {
                Explanation::new("the node could not get a package or an input").next(
                    "repeat your command; if you have changed POLITY_ENVIRONMENTS, \
                     first stop the background node with: polity down",
                )
            }
            NoResult::BadProgram | NoResult::HostFailure => Explanation::new(
                "the node could not build the environment or start the command",
            )
            .next("see the cause in that node's log, and check its machine with: polity doctor"),
            NoResult::Refused | NoResult::OtherEngine => {
                Explanation::new("the node cannot run Linux tasks")
                    .next("to see how to fix that, run on its machine: polity doctor")
            }
            _ => return None,
        })
    }
}
