//! The object that describes a service. Its CID is the same wherever it is packed.

use super::{Cost, Expectations, NetworkRule, USER_IDS, check_name, require};
use crate::{DAY_MS, Error, encoding::is_default, printable};
use identity::canonical;
use objects::Cid;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The slot of a program that has none of its own, and runs once for each call.
pub const CALL_SLOT: &str = "http";
/// The ports of a box from this one on belong to its node.
pub const FIRST_NODE_PORT: u16 = 61_000;
/// The maximum number of instances that one instance can have below it, itself included.
pub const TREE_INSTANCES: usize = 64;
const SPEC_BYTES: usize = 1 << 20;
/// The maximum number of slots, of networks, and of persistent directories.
const ITEMS: usize = 64;

const STOP_SIGNALS: [&str; 7] =
    ["SIGTERM", "SIGINT", "SIGQUIT", "SIGHUP", "SIGUSR1", "SIGUSR2", "SIGWINCH"];

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Service {
    pub program: Program,
    #[serde(default, skip_serializing_if = "is_default")]
    pub description: String,
    /// The variables of its environment, each with its default. A variable without one is given at
    /// the start.
    #[serde(default, skip_serializing_if = "is_default")]
    pub variables: BTreeMap<String, Option<String>>,
    #[serde(default, skip_serializing_if = "is_default")]
    pub slots: BTreeMap<String, Slot>,
    /// The minimum that it needs for itself in order to start.
    pub least: Resources,
    /// Its limits, together with those of its children, unless the order has others.
    pub most: Resources,
    /// The networks that it requests. It gets only those that the order allows.
    #[serde(default, skip_serializing_if = "is_default")]
    pub networks: BTreeSet<NetworkRule>,
    #[serde(default, skip_serializing_if = "is_default")]
    pub children: BTreeMap<String, Child>,
    /// The persistent directories.
    #[serde(default, skip_serializing_if = "is_default")]
    pub state: BTreeSet<String>,
    /// How long it may take to become healthy, or to answer a call if it has no slot.
    pub timeout_ms: u64,
    /// The signal that stops its program, such as `SIGINT`. Default: SIGTERM.
    #[serde(default, skip_serializing_if = "is_default")]
    pub stop_signal: Option<String>,
    #[serde(default, skip_serializing_if = "is_default")]
    pub imported: Option<Imported>,
    /// The price of a licence.
    #[serde(default, skip_serializing_if = "is_default")]
    pub cost: Option<Cost>,
    #[serde(default, skip_serializing_if = "is_default")]
    pub expects: Expectations,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Program {
    Wasm(WasmProgram),
    Box(BoxProgram),
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct WasmProgram {
    /// A module or a component. That of a script is its interpreter.
    pub module: Cid,
    pub arguments: Vec<String>,
    /// The files that the program finds in `/in`, by path.
    pub files: BTreeMap<String, Cid>,
    /// The arguments of `polity service run`. They stay apart, so that an update can keep them.
    #[serde(default, skip_serializing_if = "is_default")]
    pub run_args: Vec<String>,
}

impl WasmProgram {
    /// The packed arguments, and then those of `polity service run`.
    pub fn all_arguments(&self) -> Vec<String> {
        self.arguments.iter().chain(&self.run_args).cloned().collect()
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct BoxProgram {
    /// Its root file system: an [`super::Image`].
    pub image: Cid,
    /// The processor, as in `x86_64`.
    pub arch: String,
    /// The program and its arguments.
    pub entry: Vec<String>,
    /// How many words at the end of `entry` are defaults that given arguments replace: an image's
    /// `Cmd`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub default_args: u32,
    /// The arguments of `polity service run`. They stay apart from `entry`, so that an update can
    /// keep them.
    #[serde(default, skip_serializing_if = "is_default")]
    pub run_args: Vec<String>,
    /// Its working directory.
    pub directory: String,
    pub uid: u32,
    pub gid: u32,
    /// The supplementary groups, without `gid`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub groups: Vec<u32>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Slot {
    pub port: u16,
    #[serde(default)]
    pub transport: Transport,
    /// Its protocol, such as `http` or `postgres`.
    #[serde(default)]
    pub protocol: String,
    #[serde(default)]
    pub access: Access,
    /// A description of its interface, such as an OpenAPI document.
    #[serde(default, skip_serializing_if = "is_default")]
    pub interface: Option<Cid>,
    /// A network to which it belongs. Every service that may use that network can connect to it.
    #[serde(default, skip_serializing_if = "is_default")]
    pub offers: Option<String>,
    /// A path that answers HTTP with a status below 400 while the service works.
    #[serde(default, skip_serializing_if = "is_default")]
    pub health: Option<String>,
    /// The service can be healthy although nothing listens here, as long as another slot does.
    #[serde(default, skip_serializing_if = "is_default")]
    pub is_optional: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Transport {
    #[default]
    Tcp,
    /// Nodes do not forward UDP, so such a slot serves only its own box.
    Udp,
}

/// Who may connect to a slot.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Access {
    /// Its parent, its children, its owner, and those to whom the owner opens it.
    #[default]
    Owner,
    /// Only its parent and its children.
    Relatives,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Child {
    pub service: Cid,
    /// The maximum number of instances.
    pub count: u16,
    /// The share of the parent's limits that each instance takes.
    pub resources: Resources,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Resources {
    pub memory_bytes: u64,
    /// Thousandths of a core.
    pub millicores: u64,
    /// Processes and threads.
    pub processes: u64,
    /// For the scratch layer, and as much again for the persistent directories.
    pub disk_bytes: u64,
}

/// The CEL-AUT package from which a service was imported.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Imported {
    /// The file as it was.
    pub package: Cid,
    /// The SHA3-256 of its service, in hexadecimal.
    pub id: String,
    /// Where the program reads its configuration in the CEL-AUT format.
    pub config_path: String,
}

impl Resources {
    pub const USUAL_LEAST: Self =
        Self { memory_bytes: 16 << 20, millicores: 10, processes: 8, disk_bytes: 1 << 20 };
    pub const USUAL_MOST: Self =
        Self { memory_bytes: 512 << 20, millicores: 2_000, processes: 512, disk_bytes: 1 << 30 };

    /// Combines each resource of two sets.
    pub fn zip(self, other: Self, combine: impl Fn(u64, u64) -> u64) -> Self {
        Self {
            memory_bytes: combine(self.memory_bytes, other.memory_bytes),
            millicores: combine(self.millicores, other.millicores),
            processes: combine(self.processes, other.processes),
            disk_bytes: combine(self.disk_bytes, other.disk_bytes),
        }
    }

    fn named(self) -> [(&'static str, u64); 4] {
        [
            ("bytes of memory", self.memory_bytes),
            ("thousandths of a core", self.millicores),
            ("processes", self.processes),
            ("bytes of disk", self.disk_bytes),
        ]
    }
}

impl Service {
    pub const USUAL_TIMEOUT_MS: u64 = 60_000;

    /// A service with nothing but its program.
    pub fn of(program: Program) -> Self {
        Self {
            program,
            description: String::new(),
            variables: BTreeMap::new(),
            slots: BTreeMap::new(),
            least: Resources::USUAL_LEAST,
            most: Resources::USUAL_MOST,
            networks: BTreeSet::new(),
            children: BTreeMap::new(),
            state: BTreeSet::new(),
            timeout_ms: Self::USUAL_TIMEOUT_MS,
            stop_signal: None,
            imported: None,
            cost: None,
            expects: Expectations::default(),
        }
    }

    /// # Errors
    /// If the bytes are not a valid service.
    pub fn decode(bytes: &[u8]) -> Result<Self, Error> {
        let service: Self = canonical::decode(bytes, SPEC_BYTES)?;
        service.check().map(|()| service)
    }

    /// `None` if the service has the first format, which every host reads.
    pub fn expectations(&self) -> Option<Expectations> {
        (self.cost.is_some() || !is_default(&self.expects)).then(|| self.expects.clone())
    }

    /// The arguments that `polity service run` gave it.
    pub fn run_args(&self) -> &[String] {
        match &self.program {
            Program::Wasm(program) => &program.run_args,
            Program::Box(program) => &program.run_args,
        }
    }

    pub fn as_box(&self) -> Option<&BoxProgram> {
        if let Program::Box(program) = &self.program { Some(program) } else { None }
    }

    /// The slots to which something can connect.
    pub fn slot_names(&self) -> Vec<&str> {
        let own = self.slots.iter().filter(|(_, slot)| slot.transport == Transport::Tcp);
        if self.slots.is_empty() { vec![CALL_SLOT] } else { own.map(|(name, _)| &**name).collect() }
    }

    /// The total resources of all its children.
    pub fn of_children(&self) -> Resources {
        self.children.values().fold(Resources::default(), |sum, child| {
            sum.zip(child.resources, |sum, one| {
                sum.saturating_add(one.saturating_mul(child.count.into()))
            })
        })
    }

    /// What remains of some limits for the service itself.
    ///
    /// # Errors
    /// If that is less than it needs.
    pub fn own_share(&self, limits: Resources) -> Result<Resources, Error> {
        let needed = self.least.zip(self.of_children(), u64::saturating_add);
        for ((what, given), (_, needed)) in limits.named().into_iter().zip(needed.named()) {
            let whose =
                if self.children.is_empty() { "it needs" } else { "it and its children need" };
            require(given >= needed, || {
                format!("{whose} {needed} {what}, and the limit is {given}")
            })?;
        }
        Ok(limits.zip(self.of_children(), u64::saturating_sub))
    }

    /// # Errors
    /// The first thing that is wrong.
    pub fn check(&self) -> Result<(), Error> {
        let longest = self.slots.len().max(self.networks.len()).max(self.state.len());
        require(longest <= ITEMS, || {
            format!("it has more than {ITEMS} slots, networks or directories")
        })?;
        require(canonical::encode(self).len() <= SPEC_BYTES, || {
            "its description is too large".into()
        })?;
        require((1..=DAY_MS).contains(&self.timeout_ms), || {
            "its timeout is 0, or more than a day".into()
        })?;
        require(self.least.named().iter().all(|(_, least)| *least > 0), || {
            "one of its minimum resources is 0".into()
        })?;
        require(self.stop_signal.iter().all(|it| STOP_SIGNALS.contains(&&**it)), || {
            format!("its stop_signal is not one of {}", STOP_SIGNALS.join(", "))
        })?;
        self.own_share(self.most)?;
        self.cost.iter().try_for_each(Cost::check)?;
        self.expects.check(&self.state)?;
        require(is_default(&self.expects) || !self.slots.is_empty(), || {
            "only a box with a slot can expect an API or a configuration".into()
        })?;
        self.variables.iter().try_for_each(|(name, value)| {
            check_variable(name, value.as_deref().unwrap_or_default())
        })?;
        self.slots.iter().try_for_each(|(name, slot)| check_name(name).and(slot.check(name)))?;
        for (name, child) in &self.children {
            check_name(name)?;
            require(child.count > 0, || format!("the child {name} has the count 0"))?;
        }
        for path in &self.state {
            let is_nested = self
                .state
                .iter()
                .any(|other| other.strip_prefix(path).is_some_and(|rest| rest.starts_with('/')));
            require(is_plain_path(path) && !is_nested, || {
                format!(
                    "the state {} is not an absolute path, or has another state within it",
                    printable(path, 200)
                )
            })?;
        }
        let is_simple =
            self.children.is_empty() && self.state.is_empty() && self.networks.is_empty();
        require(is_simple || !self.slots.is_empty(), || {
            "only a box with a slot can have children, networks or a state".into()
        })?;
        match &self.program {
            Program::Wasm(_) => require(self.slots.is_empty(), || {
                "only a box can have slots; other programs answer calls on stdin".into()
            }),
            Program::Box(program) => program.check(),
        }
    }
}

impl BoxProgram {
    /// A program that runs as root and starts in `/`.
    pub fn new(image: Cid, arch: String, entry: Vec<String>) -> Self {
        Self {
            image,
            arch,
            entry,
            default_args: 0,
            run_args: Vec::new(),
            directory: "/".into(),
            uid: 0,
            gid: 0,
            groups: Vec::new(),
        }
    }

    /// The command line. Given arguments replace the default ones, and follow the rest of the
    /// entry.
    pub fn command(&self, args: Vec<String>) -> Vec<String> {
        let args = if args.is_empty() { self.run_args.clone() } else { args };
        let replaced = if args.is_empty() { 0 } else { self.default_args as usize };
        let kept = self.entry.len().saturating_sub(replaced);
        self.entry[..kept].iter().cloned().chain(args).collect()
    }

    fn check(&self) -> Result<(), Error> {
        let has_program = self.command(Vec::new()).first().is_some_and(|it| !it.is_empty());
        require(has_program, || "it has no entry".into())?;
        require(self.default_args as usize <= self.entry.len(), || {
            "it has more default arguments than its entry has words".into()
        })?;
        require(self.entry.iter().chain(&self.run_args).all(|word| !word.contains('\0')), || {
            "its entry has a zero byte".into()
        })?;
        require(self.directory == "/" || is_plain_path(&self.directory), || {
            "its working directory is not an absolute path".into()
        })?;
        let is_word = self.arch.len() <= 32
            && self.arch.bytes().all(|it| it.is_ascii_alphanumeric() || it == b'_');
        require(is_word && !self.arch.is_empty(), || {
            "its processor architecture is not a plain name".into()
        })?;
        require([self.uid, self.gid].iter().chain(&self.groups).all(|id| *id < USER_IDS), || {
            format!("its user or group is not below {USER_IDS}")
        })
    }
}

impl Slot {
    fn check(&self, name: &str) -> Result<(), Error> {
        require((1..FIRST_NODE_PORT).contains(&self.port), || {
            format!("the slot {name} needs a port from 1 to {}", FIRST_NODE_PORT - 1)
        })?;
        let is_path =
            |path: &String| path.starts_with('/') && path.bytes().all(|it| it.is_ascii_graphic());
        require(self.health.iter().all(is_path), || {
            format!("the health of the slot {name} is not a path such as /health")
        })?;
        self.offers.iter().try_for_each(|network| check_name(network))
    }
}

pub(super) fn is_plain_path(path: &str) -> bool {
    path.strip_prefix('/').is_some_and(super::image::is_plain)
}

pub(super) fn check_variable(name: &str, value: &str) -> Result<(), Error> {
    let is_valid = !name.is_empty() && !name.contains(['=', '\0']) && !value.contains('\0');
    require(is_valid, || {
        format!("the variable '{}' has no name, or a = or a zero byte in it", printable(name, 80))
    })
}
