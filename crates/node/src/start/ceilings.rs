//! What this machine spends on runs. Programs run in the node's own process, so a program that
//! exhausts the memory would kill the node.

use execution::Ceiling;
use protocol::{Limits, Params};

/// Runs leave this much, and an eighth of the machine, to the node and the system.
const NODE_BYTES: u64 = 256 << 20;

/// A program with the default limits always fits. A `machine_bytes` of 0 means an unknown size.
pub(super) fn of_tasks(machine_bytes: u64) -> Ceiling {
    if machine_bytes == 0 {
        return Ceiling::UNLIMITED;
    }
    let free_bytes = machine_bytes.saturating_sub(NODE_BYTES + machine_bytes / 8);
    let Limits { memory_bytes, output_bytes, .. } = Limits::default();
    Ceiling { memory_bytes: free_bytes.max(memory_bytes + output_bytes), ..Ceiling::UNLIMITED }
}

pub(super) fn of_reruns(params: &Params, machine_bytes: u64) -> Ceiling {
    let Limits { fuel, memory_bytes, .. } = params.rerun_limits();
    if of_tasks(machine_bytes).memory_bytes <= memory_bytes {
        tracing::warn!("this machine has too little memory to audit or rule on the largest tasks");
    }
    // Output goes to the disk.
    Ceiling { fuel, memory_bytes, ..Ceiling::UNLIMITED }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn runs_leave_memory_to_the_node() {
        let task_mib = |machine_mib: u64| of_tasks(machine_mib << 20).memory_bytes >> 20;
        assert_eq!([8_192, 2_048, 300].map(task_mib), [6_912, 1_536, 576]);
        assert_eq!(of_tasks(0), Ceiling::UNLIMITED);
    }
}
