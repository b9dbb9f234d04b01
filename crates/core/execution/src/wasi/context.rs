//! The state of one guest behind the system interface: everything that it can see and change,
//! except its own memory.

use super::{
    GuestInterface, components,
    descriptor::Descriptor,
    descriptor_table::DescriptorTable,
    errno::Errno,
    file_data::{Backing, FileData},
    file_tree::{FileTree, ProgramFiles, TaskFiles},
    fuel_meter::FuelMeter,
    host_devices::HostDevices,
    output_budget::OutputBudget,
};
use crate::{
    RunOutput, RunRequest, stop_reason::StopReason, task::StopCondition, watch::OutputWatch,
};
use bytes::Bytes;
use identity::Digest;
use protocol::{Checkpoints, End, InputPlace, limits, port::SpilledOutputs};
use wasmtime::component::ResourceTable;

/// The time at which every guest starts and its inputs were created: 2000-01-01T00:00:00Z, in
/// nanoseconds since 1970.
pub(crate) const START_NS: u64 = 946_684_800 * 1_000_000_000;

const PROGRAM: &str = "program";
/// Tells a guest that it may stop at a checkpoint, and how much fuel it has until then.
const SEGMENT_FUEL: &str = "POLITY_SEGMENT_FUEL";

/// Arguments, environment, files, clock, randomness and output of one guest.
pub(crate) struct WasiContext {
    pub(crate) interface: GuestInterface,
    pub(crate) args: Vec<String>,
    /// Environment variables, each as `name=value`.
    pub(crate) env: Vec<String>,
    pub(crate) tree: FileTree,
    /// Open descriptors of a module.
    pub(crate) descriptors: DescriptorTable,
    /// Resources to which a component has handles.
    pub(crate) resources: ResourceTable,
    pub(crate) budget: OutputBudget,
    pub(crate) stdin: FileData,
    /// How much of stdin the guest has read.
    pub(crate) stdin_offset: u64,
    pub(crate) stdout: FileData,
    pub(crate) stderr: FileData,
    pub(crate) devices: HostDevices,
    fuel: u64,
    slept_ns: u64,
    has_checkpoints: bool,
    pub(crate) watch: Option<OutputWatch>,
    random: Random,
}

impl WasiContext {
    /// The context for a request; `None` if the inputs cannot be files of one directory, or if an
    /// argument or variable contains a zero byte.
    pub(crate) fn new(request: RunRequest, files: &ProgramFiles) -> Option<Self> {
        Self::with_interface(request, files, files.interface(), None)
    }

    /// As [`Self::new`], for any version with the same compiled code as that of `files`.
    pub(crate) fn with_interface(
        mut request: RunRequest,
        files: &ProgramFiles,
        interface: GuestInterface,
        stop: Option<StopCondition>,
    ) -> Option<Self> {
        // The earlier versions refuse places, because their variables have a zero byte.
        let places = match interface {
            GuestInterface::V6 => InputPlace::take_from(&mut request.env),
            _ => Vec::new(),
        };
        let has_checkpoints = places.iter().any(|place| place.name == Checkpoints::STATE_DIR);
        if has_checkpoints {
            request.env.push((SEGMENT_FUEL.into(), request.limits.fuel.to_string()));
        }
        let env: Vec<_> =
            request.env.iter().map(|(name, value)| format!("{name}={value}")).collect();
        let zero = request.args.iter().chain(&env).any(|text| text.contains('\0'));
        let stored = request.stored.as_ref();
        let common = stored.map(|stored| &*stored.common);
        let in_memory = request.inputs.into_iter();
        let mut own: Vec<_> =
            in_memory.map(|(name, bytes)| (name, FileData::Shared(bytes))).collect();
        for input in stored.into_iter().flat_map(|stored| &stored.own) {
            own.push((input.name.clone(), FileData::stored(input.cid, input.size_bytes)));
        }
        let count = own.len() + common.map_or(0, |common| common.files.len());
        // The changes to a machine's files are returned in memory.
        if count > limits::INPUTS || zero || (stored.is_some() && request.host.is_some()) {
            return None;
        }
        let mut args = vec![PROGRAM.to_owned()];
        args.extend(request.args);
        let key = Digest::of("polity guest randomness", &[request.seed.as_bytes()]);
        let stdin = match stored.and_then(|stored| stored.stdin) {
            Some((cid, size_bytes)) => FileData::stored(cid, size_bytes),
            None => FileData::Shared(request.stdin.unwrap_or_default()),
        };
        let backing = Backing::new(stored, stop.clone());
        let is_state = |name: &str| has_checkpoints && Checkpoints::state_path(name).is_some();
        let state = own.extract_if(.., |(name, _)| is_state(name)).collect();
        let task = TaskFiles { own, common, places: &places, host: request.host.as_ref(), backing };
        let mut tree = FileTree::of_task(files, interface, task)?;
        let mut budget = OutputBudget::new(request.limits.output_bytes);
        tree.restore_state(state, &mut budget)?;
        let host = request.host.unwrap_or_default();
        interface.preopens().iter().for_each(|preopen| tree.hold(preopen.node));
        Some(Self {
            interface,
            args,
            env,
            tree,
            descriptors: DescriptorTable::new(interface),
            resources: components::resource_table(),
            budget,
            has_checkpoints,
            stdin,
            stdin_offset: 0,
            stdout: FileData::default(),
            stderr: FileData::default(),
            fuel: request.limits.fuel,
            devices: HostDevices { files: host.devices.into_values().collect(), stop },
            // The machine's files have real times, so the guest needs the real date beside them.
            slept_ns: host.now_ns.saturating_sub(START_NS),
            random: Random::new(key),
            watch: request.watcher.map(OutputWatch::new),
        })
    }

    /// Fuel used so far, which is the virtual processor time in nanoseconds.
    pub(crate) fn used_ns(&self, meter: &FuelMeter) -> u64 {
        self.fuel.saturating_sub(meter.left())
    }

    /// The virtual time: the start time, one nanosecond for each unit of fuel, and all sleeps.
    pub(crate) fn now_ns(&self, meter: &FuelMeter) -> u64 {
        START_NS.saturating_add(self.used_ns(meter)).saturating_add(self.slept_ns)
    }

    /// Advances the virtual time to `at_ns`, if that is later. A guest with devices of the machine
    /// waits for real, because they need the time.
    pub(crate) fn sleep_until(&mut self, at_ns: u64, meter: &FuelMeter) -> Result<(), StopReason> {
        while let wait_ns @ 1.. = at_ns.saturating_sub(self.now_ns(meter)) {
            let is_virtual = self.devices.files.is_empty();
            self.advance_clock(if is_virtual { wait_ns } else { self.devices.pause(wait_ns)? });
        }
        Ok(())
    }

    pub(crate) fn advance_clock(&mut self, ns: u64) {
        self.slept_ns = self.slept_ns.saturating_add(ns);
    }

    /// Lets files that the current host call changes get its time.
    pub(crate) fn begin_call(&mut self, meter: &FuelMeter) {
        if self.interface != GuestInterface::V3 {
            self.tree.set_time(self.now_ns(meter));
        }
    }

    /// Refuses a call that version 3 of the system interface does not support.
    pub(crate) fn since_v4(&self) -> Result<(), Errno> {
        if self.interface == GuestInterface::V3 { Err(Errno::Notsup) } else { Ok(()) }
    }

    /// Fills `bytes` from the request's stream of randomness.
    pub(crate) fn fill_random(&mut self, bytes: &mut [u8]) {
        self.random.fill(bytes);
    }

    /// Stores output of the guest to stderr if `error` is set, or else to stdout.
    pub(crate) fn print(&mut self, error: bool, bytes: &[u8]) -> Result<(), StopReason> {
        self.budget.take(bytes.len() as u64)?;
        if let Some(watch) = &mut self.watch {
            watch.printed(error, bytes);
        }
        let stream = if error { &mut self.stderr } else { &mut self.stdout };
        self.tree.backing.append(stream, bytes)?;
        Ok(())
    }

    pub(crate) fn close(&mut self, fd: u32) -> Result<Descriptor, Errno> {
        let (descriptor, _) = self.descriptors.take(fd)?;
        if let Some(node) = descriptor.node() {
            self.tree.release(node, &mut self.budget);
        }
        Ok(descriptor)
    }

    pub(crate) fn into_output(mut self, end: End, fuel_used: u64) -> RunOutput {
        let mut output = RunOutput {
            end,
            fuel_used,
            stdout: Bytes::new(),
            stderr: Bytes::new(),
            outputs: Vec::new(),
            spilled: None,
            host_changes: self.tree.take_host_changes(),
        };
        let backing = self.tree.backing.clone();
        let files = if self.has_checkpoints && end == Checkpoints::END {
            self.tree.into_state()
        } else {
            self.tree.into_outputs()
        };
        let is_in_memory = |data: &FileData| data.in_memory().is_some();
        if files.iter().map(|(_, data)| data).chain([&self.stdout, &self.stderr]).all(is_in_memory)
        {
            output.stdout = self.stdout.into_bytes();
            output.stderr = self.stderr.into_bytes();
            output.outputs =
                files.into_iter().map(|(path, data)| (path, data.into_bytes())).collect();
        } else {
            let outputs = files.into_iter().map(|(path, data)| (path, backing.output_file(data)));
            output.spilled = Some(Box::new(SpilledOutputs {
                stdout: backing.output_file(self.stdout),
                stderr: backing.output_file(self.stderr),
                outputs: outputs.collect(),
            }));
        }
        output
    }
}

/// A stream of random bytes: SHA-256 of a key and a counter, block after block.
struct Random {
    key: Digest,
    next: u64,
    block: [u8; 32],
    /// Bytes of the block that were returned already.
    given: usize,
}

impl Random {
    fn new(key: Digest) -> Self {
        Self { key, next: 0, block: [0; 32], given: 32 }
    }

    fn fill(&mut self, mut bytes: &mut [u8]) {
        while !bytes.is_empty() {
            if self.given == self.block.len() {
                let mut input = [0; 40];
                input[..32].copy_from_slice(self.key.as_bytes());
                input[32..].copy_from_slice(&self.next.to_be_bytes());
                *self =
                    Self { block: Digest::plain(&input).0, given: 0, next: self.next + 1, ..*self };
            }
            let rest = &self.block[self.given..];
            let (now, later) = bytes.split_at_mut(rest.len().min(bytes.len()));
            now.copy_from_slice(&rest[..now.len()]);
            self.given += now.len();
            bytes = later;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{Digest, Random};

    #[test]
    fn randomness_does_not_depend_on_the_sizes_of_the_reads() {
        let random = || Random::new(Digest::plain(b"seed"));
        let mut whole = [0; 100];
        random().fill(&mut whole);
        let mut parts = [0; 100];
        let mut stream = random();
        for part in parts.chunks_mut(7) {
            stream.fill(part);
        }
        assert_eq!(whole, parts);
        let mut first = [0; 40];
        first[..32].copy_from_slice(Digest::plain(b"seed").as_bytes());
        assert_eq!(whole[..32], *Digest::plain(&first).as_bytes());
    }
}
