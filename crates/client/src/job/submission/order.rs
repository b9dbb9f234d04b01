//! Builds the order of a job: task table, verification, and the signed job.

use super::{caps, deadline::Deadline, program::Program};
use crate::{
    data::DataDir,
    exit::Exit,
    failure::Failure,
    job::{
        argument::Argument,
        content::{Content, ContentCids, compute_all_cids},
        earlier_results::{EarlierResults, InputPolicy},
        engine::EngineNeed,
        files::PatternOptions,
        inputs::{self, Inputs, TaskDraft},
    },
    machine, text,
};
pub use api::defaults::seed;
use api::{Status, defaults};
use bytes::Bytes;
use identity::{Digest, PublicKey, SecretKey, Signed, canonical};
use objects::{Block, Cid, Codec, FileRoot};
use protocol::{
    Common, Distinct, Genesis, Input, InputPlace, Job, Limits, Placement, SizeCaps, TaskSpec,
    TaskTable, Verification, limits,
    linux::{self, Lock},
    service::{Service, box_engine, image_engine},
};
use std::{
    path::{Path, PathBuf},
    time::Duration,
};

/// Content with the CIDs of its blocks.
#[derive(Clone, Debug)]
pub struct NamedContent {
    pub content: Content,
    pub cids: ContentCids,
}

impl NamedContent {
    /// Computes the CIDs of content.
    pub(crate) fn of(content: Content) -> Result<Self, Failure> {
        let cids = content.compute_cids().map_err(|error| unreadable(&content, error))?;
        Ok(Self { content, cids })
    }
}

fn unreadable(content: &Content, error: std::io::Error) -> Failure {
    match content {
        Content::File(path) => Failure::file(path, &error),
        Content::Bytes(_) | Content::Stored(_) => Failure::internal(error),
    }
}

/// All parts of a job that do not depend on the node.
#[derive(Clone, Debug)]
pub struct Plan {
    pub program: Cid,
    pub table: TaskTable,
    pub table_block: Block,
    /// The blocks of the table's [bundle](linux::BUNDLE), if it has very many files.
    pub bundle: Vec<Block>,
    pub contents: Vec<NamedContent>,
    pub limits: Limits,
    /// The seed for the program's random numbers.
    pub seed: Digest,
    /// The processor that the program needs, if it is a box.
    pub box_arch: Option<String>,
    /// Whether the job uses `--image`.
    pub is_image: bool,
    /// The program, if the tasks are Linux tasks.
    pub lock: Option<Lock>,
    pub engine: EngineNeed,
    /// The places of the inputs, until [`Self::with_places_for`] puts them into the table.
    pub places: Vec<InputPlace>,
}

/// How a job is verified and scheduled.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JobOptions {
    pub verification: Verification,
    pub placement: Placement,
    /// The job's lifetime, if the user gave one.
    pub timeout: Option<Duration>,
    /// When the job should be done, if the user gave a deadline.
    pub deadline: Option<Deadline>,
    /// The other scheduling options.
    pub scheduling: protocol::Scheduling,
}

impl Plan {
    /// Runs a program once for each file, with the arguments `args`, in which `{}` stands for the
    /// file's name. `files` are paths and patterns as for `polity run --each`.
    ///
    /// # Errors
    /// What cannot be read, or is too large for one job.
    pub fn sweep(program: &Path, args: &[&str], files: &[String]) -> Result<Self, Failure> {
        let mut earlier = EarlierResults::new(InputPolicy::default());
        let inputs = inputs::sweep_checked(files, &PatternOptions::default(), &mut earlier)?;
        Self::with_defaults(program, args, inputs)
    }

    /// Runs a program once, with these files in `/in`.
    ///
    /// # Errors
    /// What cannot be read.
    pub fn single(program: &Path, args: &[&str], files: &[PathBuf]) -> Result<Self, Failure> {
        let mut earlier = EarlierResults::new(InputPolicy::default());
        Self::with_defaults(program, args, inputs::single_checked(files, &mut earlier)?)
    }

    fn with_defaults(program: &Path, args: &[&str], inputs: Inputs) -> Result<Self, Failure> {
        let args = args.iter().map(|arg| (*arg).into()).collect();
        Self::of(read_program(program)?, args, inputs, Limits::default(), seed(None))
    }

    /// Computes the CIDs that are not known yet and builds the task table.
    pub fn of(
        program: impl Into<Program>,
        args: Vec<Argument>,
        mut inputs: Inputs,
        limits: Limits,
        seed: Digest,
    ) -> Result<Self, Failure> {
        caps::check_files(&inputs)?;
        inputs.share_many_files();
        let places = inputs.places();
        let Inputs { mut contents, tasks, axes, common, env, is_for_linux, .. } = inputs;
        let mut named =
            compute_all_cids(&contents).map_err(|(at, error)| unreadable(&contents[at], error))?;
        let NamedContent { content, cids } = program.into().into_named()?;
        let service =
            if let Content::Bytes(bytes) = &content { Service::decode(bytes).ok() } else { None };
        let box_arch = service.and_then(|service| Some(service.as_box()?.arch.clone()));
        let engine = EngineNeed::of_content(cids.root.cid, &content);
        let engine = engine.map_err(|error| unreadable(&content, error))?;
        named.push(cids);
        contents.push(content);
        let cid = |at: usize| named[at].root.cid;
        let input = |(name, at): (String, usize)| {
            let FileRoot { cid, size_bytes, .. } = named[at].root;
            Input { name, cid, size_bytes }
        };
        let spec = |draft: TaskDraft| TaskSpec {
            name: draft.name,
            inputs: draft.inputs.into_iter().map(input).collect(),
            stdin: draft.stdin.map(cid),
            params: draft.params,
        };
        let literal_args =
            (0..).zip(&args).filter(|(_, arg)| arg.needs_protection()).map(|(at, _)| at).collect();
        let common = Common {
            inputs: common.into_iter().map(input).collect(),
            env,
            literal_args,
            ..Common::default()
        };
        let args = args.iter().map(|arg| arg.text().into()).collect();
        let tasks = tasks.into_iter().map(spec).collect();
        let table = TaskTable::grid(args, tasks, axes).with_common(common);
        let program = cid(contents.len() - 1);
        let contents = contents.into_iter().zip(named);
        let contents = contents.map(|(content, cids)| NamedContent { content, cids }).collect();
        let plan = Self::of_any_table(program, table, limits, seed, is_for_linux)?;
        Ok(Self { contents, box_arch, engine, places, ..plan })
    }

    /// A plan whose content the node already has, except perhaps for the table.
    pub fn of_table(
        program: Cid,
        table: TaskTable,
        limits: Limits,
        seed: Digest,
    ) -> Result<Self, Failure> {
        Self::of_any_table(program, table, limits, seed, false)
    }

    /// As [`Self::of_table`]. A table for Linux tasks can have more files.
    pub fn of_any_table(
        program: Cid,
        table: TaskTable,
        limits: Limits,
        seed: Digest,
        is_for_linux: bool,
    ) -> Result<Self, Failure> {
        let checked = if is_for_linux { table.check_for_box_2() } else { table.check() };
        checked.map_err(|e| Failure::usage(e.to_string()))?;
        let (table_block, bundle) = match is_for_linux {
            true => table.to_blocks(),
            false => (Block::of(Codec::DagCbor, canonical::encode(&table)), Vec::new()),
        };
        let bytes = &table_block.bytes;
        if bytes.len() > limits::TABLE_BYTES {
            let got = text::format_size(bytes.len() as u64);
            let most = limits::TABLE_BYTES >> 20;
            let count = table.len();
            let tasks = text::format_number(count as u64);
            let fit = count * limits::TABLE_BYTES / bytes.len();
            return Err(Failure::usage(format!(
                "the list of {tasks} tasks takes {got}; at most {most} MiB are possible"
            ))
            .next(format!(
                "split the sweep into several jobs: one job can have about {} such tasks",
                text::format_number(fit as u64)
            )));
        }
        Ok(Self {
            program,
            table,
            table_block,
            bundle,
            contents: Vec::new(),
            limits,
            seed,
            box_arch: None,
            is_image: false,
            lock: None,
            engine: EngineNeed::Plain,
            places: Vec::new(),
        })
    }

    /// The same plan with a changed table.
    pub(crate) fn with_table(
        self,
        change: impl FnOnce(TaskTable) -> TaskTable,
    ) -> Result<Self, Failure> {
        let is_for_linux = self.lock.is_some() || !self.bundle.is_empty();
        let Self { table, table_block, bundle, .. } = Self::of_any_table(
            self.program,
            change(self.table),
            self.limits,
            self.seed,
            is_for_linux,
        )?;
        Ok(Self { table, table_block, bundle, ..self })
    }

    /// The CIDs of the table and of its bundle.
    pub fn table_cids(&self) -> impl Iterator<Item = Cid> {
        self.bundle.iter().chain([&self.table_block]).map(|block| block.cid)
    }

    /// Puts the places of the inputs into the table, if the job gets the engine for scripts. Nodes
    /// without that engine cannot read such a table.
    pub fn with_places_for(mut self, home: &Status) -> Result<Self, Failure> {
        let has_places =
            self.lock.is_some() || self.is_image || self.engine.gets_script_engine(home);
        if self.places.is_empty() || !has_places {
            return Ok(self);
        }
        let common =
            Common { places: std::mem::take(&mut self.places), ..self.table.common().clone() };
        self.with_table(|table| table.with_common(common))
    }

    /// Gives every task these files, which the node has already.
    pub fn with_stored_inputs(self, stored: Vec<Input>) -> Result<Self, Failure> {
        let mut common = self.table.common().clone();
        common.inputs.extend(stored);
        self.with_table(|table| table.with_common(common))
    }

    /// The same plan with only these tasks, and without any content. `indexes` are ascending
    /// indexes into the table.
    pub fn with_tasks(&self, indexes: &[usize]) -> Result<Self, Failure> {
        let (table, is_for_linux) = (self.table.only(indexes), self.lock.is_some());
        let part = Self::of_any_table(self.program, table, self.limits, self.seed, is_for_linux)?;
        Ok(Self {
            engine: self.engine,
            box_arch: self.box_arch.clone(),
            is_image: self.is_image,
            lock: self.lock.clone(),
            ..part
        })
    }

    /// Moves the content that `part` needs into it.
    pub fn move_contents_to(self, part: &mut Self) {
        let mut needed = part.table.roots();
        needed.insert(part.program);
        let is_needed = |item: &NamedContent| needed.contains(&item.cids.root.cid);
        part.contents = self.contents.into_iter().filter(is_needed).collect();
    }

    /// Identifies the results: equal for the same program, arguments, inputs and seed, whatever the
    /// limits are.
    pub fn run(&self) -> Digest {
        let table = match self.table.private() {
            Some(_) => self.table.clone().with_private(None).cid(),
            None => self.table_block.cid,
        };
        run_of(&self.program, &table, &self.seed)
    }

    /// Whether the program is machine code: that of Linux tasks, or of a box.
    pub fn is_native(&self) -> bool {
        self.lock.is_some() || self.box_arch.is_some()
    }

    /// Whether a Linux task would exceed the limits of box 1.
    pub fn needs_box_2(&self) -> bool {
        !self.bundle.is_empty()
            || self.limits.output_bytes > SizeCaps::LARGE.output_bytes
            || SizeCaps::LARGE.check_inputs(&self.table).is_err()
    }

    /// The size of the program and all inputs.
    pub fn size_bytes(&self) -> u64 {
        self.contents.iter().map(|item| item.cids.root.size_bytes).sum()
    }

    /// The job for the network and home of the given node.
    pub fn job(&self, home: &Home, options: &JobOptions) -> Result<Job, Failure> {
        let issued = machine::now();
        if let Some(checkpoints) = options.scheduling.checkpoints {
            self.check_segments(checkpoints, options.placement)?;
        }
        let longest = options.scheduling.longest_ms(home.status.job_lifetime_ms);
        let lifetime_ms = defaults::lifetime_ms(options.timeout.map(text::as_ms), longest);
        let lifetime_ms = lifetime_ms.ok_or_else(|| too_long(longest))?;
        let for_tasks_ms = defaults::lifetime_for(&self.limits, self.table.len()).min(longest);
        let expires = issued.after_ms(match options.timeout {
            Some(_) => lifetime_ms,
            None if options.scheduling.checkpoints.is_some() => longest,
            // Slurm's queue can take days.
            None if options.scheduling.needs.asks_for_slurm() => longest,
            None => lifetime_ms.max(for_tasks_ms),
        });
        let deadline = options.deadline.map(|deadline| deadline.at(issued));
        let mut scheduling = protocol::Scheduling { deadline, ..options.scheduling.clone() };
        scheduling.needs.arch = self.box_arch.clone().or(scheduling.needs.arch);
        scheduling.borrows = self.is_native()
            && defaults::borrows(options.verification, &scheduling.needs, &home.owner());
        let (kind, engine) = match self.box_arch {
            Some(_) if self.is_image || scheduling.borrows => {
                (protocol::Kind::Image, image_engine())
            }
            Some(_) => (protocol::Kind::Box, box_engine()),
            None if self.lock.is_some() => {
                scheduling.needs.arch = Some(linux::ARCH.into());
                let engine = match self.engine {
                    EngineNeed::AsBefore(engine) => engine,
                    _ if self.needs_box_2() => linux::BoxVersion::V2.engine(),
                    _ => defaults::box_version(scheduling.borrows, self.lock.as_ref()).engine(),
                };
                (protocol::Kind::Linux, engine)
            }
            None => (protocol::Kind::Sweep, self.engine.choose(&home.status)?),
        };
        match engine == linux::BoxVersion::V2.engine() {
            true => caps::check_for_box_2(&self.limits, &home.status)?,
            false => caps::check(&self.table, &self.limits, kind, &home.status)?,
        }
        scheduling.check(issued, expires).map_err(|error| {
            let failure = Failure::usage(error.to_string());
            match deadline {
                Some(deadline) if deadline > expires => {
                    failure.next("let the job take longer, such as with: --timeout 7d")
                }
                _ => failure,
            }
        })?;
        // The versions that know private jobs also have the kernels.
        if self.table.private().is_some() && home.status.kernel_engine.is_none() {
            return Err(Failure::new(Exit::Refused, "your node is too old for private jobs")
                .next("stop it with 'polity down', and start it with this version"));
        }
        let job = Job {
            network: home.status.network,
            home: home.status.node,
            program: self.program,
            table: self.table_block.cid,
            tasks: u32::try_from(self.table.len()).map_err(Failure::internal)?,
            engine,
            seed: self.seed,
            limits: self.limits,
            placement: options.placement,
            verification: options.verification,
            issued,
            expires,
            nonce: machine::nonce()?,
            terms: scheduling,
            kind,
            owner: (home.owner() != home.present_key).then(|| home.owner()),
            command: None,
        };
        Ok(job.concealed_by(&self.table))
    }
}

pub(crate) fn too_long(longest_ms: u64) -> Failure {
    let longest = text::format_duration(Duration::from_millis(longest_ms));
    Failure::usage(format!("this network keeps jobs for {longest} at most; --timeout is longer"))
}

/// The digest that identifies the results of a program, a task table and a seed.
pub fn run_of(program: &Cid, table: &Cid, seed: &Digest) -> Digest {
    Digest::of("polity run", &[&program.to_bytes(), &table.to_bytes(), seed.as_bytes()])
}

pub fn read_program(path: &Path) -> Result<Bytes, Failure> {
    let bytes = crate::whole_file::read_bounded(path, limits::PROGRAM_BYTES as u64)
        .map_err(|error| Failure::file(path, &error))?;
    Ok(bytes.into())
}

/// The node that coordinates the owner's jobs, and the key to sign orders with.
pub struct Home {
    pub status: Status,
    pub genesis: Genesis,
    /// The present key of the owner. A guest has a random one, because the node signs its orders
    /// again.
    key: SecretKey,
    present_key: PublicKey,
}

impl Home {
    /// Checks that the node belongs to the network of `data`, and to the owner whose key `data`
    /// contains.
    pub fn of(data: &DataDir, status: Status) -> Result<Self, Failure> {
        let dir = text::path(data.root());
        let genesis = network_genesis(data, &status)?;
        let present = status.owner_keys.as_ref().map_or(status.owner, |keys| keys.present_key);
        if data.guest_grant()?.is_some() {
            let key = SecretKey::from_seed(machine::entropy()?);
            return Ok(Self { status, genesis, key, present_key: present });
        }
        let key = data.owner_key()?.ok_or_else(|| crate::owner_key::missing(data))?;
        let has_only_grants =
            key.public() != present && !data.has_node() && !data.grants()?.is_empty();
        if has_only_grants {
            return Err(Failure::usage("your grant does not allow jobs").next(
                "ask the node's owner for a grant with --may submit. A grant with --may run \
                 allows commands to devices: polity run --all-nodes",
            ));
        }
        if key.public() != present && present != status.owner {
            return Err(crate::owner_key::replaced(data));
        }
        if key.public() != present {
            let message = format!("{dir}/owner.key is not the key of this node's owner, {present}");
            return Err(Failure::usage(message).next(
                "submit jobs on the machine that has this key, or copy owner.key from there",
            ));
        }
        if let Some(exclusion) = status.exclusion {
            return Err(Failure::new(Exit::Refused, exclusion.reason()).next(exclusion.advice()));
        }
        if !status.admitted {
            return Err(Failure::new(
                Exit::Refused,
                "this node is not a member of the network yet",
            )
            .next(
                "ask a member for a join line from 'polity invite', then run: polity up --join -",
            ));
        }
        Ok(Self { status, genesis, key, present_key: present })
    }

    /// The owner who signs orders.
    pub fn owner(&self) -> PublicKey {
        self.status.owner
    }

    /// Signs an order, and checks that the node would accept it.
    pub fn sign(&self, job: Job) -> Result<Signed<Job>, Failure> {
        let order = Signed::new(job, self.status.network, &self.key);
        Job::check(&order, self.status.network).map_err(|e| Failure::usage(e.to_string()))?;
        Ok(order)
    }
}

/// The genesis of `data`. Fails if the node belongs to another network.
pub fn network_genesis(data: &DataDir, status: &Status) -> Result<Genesis, Failure> {
    let dir = text::path(data.root());
    let genesis = data.genesis()?.ok_or_else(|| {
        Failure::usage(format!("{dir} is not part of a network yet"))
            .next(format!("start a node there with: polity up --data {dir} --genesis FILE"))
    })?;
    let network = genesis.network();
    let other = status.network;
    if network == other {
        return Ok(genesis);
    }
    let message =
        format!("the node belongs to network {other}, but {dir} belongs to network {network}");
    Err(Failure::new(Exit::Refused, message))
}

/// Chooses how many replicas must agree: as the user asked, or the best that the connected parties
/// allow. Also returns a description.
pub fn verification(
    asked: Option<Verification>,
    parties: u32,
    distinct: Distinct,
) -> Result<(Verification, String), Failure> {
    defaults::verification(asked, parties, distinct).map_err(|reason| {
        Failure::new(Exit::Refused, format!("--verify {reason}"))
            .next("see which nodes are connected with: polity node list")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Tasks that all have this many files with one content.
    fn inputs_of(tasks: usize, files: usize, content: Content) -> Inputs {
        let inputs: Vec<_> = (0..files).map(|number| (format!("{number:0200}"), 0)).collect();
        let task = |number: usize| TaskDraft {
            name: number.to_string(),
            inputs: inputs.clone(),
            stdin: None,
            params: Vec::new(),
        };
        Inputs {
            contents: vec![content],
            tasks: (0..tasks).map(task).collect(),
            common: vec![("script".into(), 0)],
            each: tasks > 1,
            ..Inputs::default()
        }
    }

    fn plan_with(inputs: Inputs) -> Result<Plan, Failure> {
        Plan::of(Bytes::from_static(b"\0asm"), Vec::new(), inputs, Limits::default(), seed(None))
    }

    #[test]
    fn a_grid_lists_many_files_once_and_keeps_its_tasks() {
        let [small, large] = ["2", "1000"].map(|count| {
            let grid = crate::job::grid::Grid::of(&[], None, Some(count)).unwrap();
            let inputs = inputs_of(1, 200, Content::Bytes(Bytes::new()));
            plan_with(inputs.for_each_case(&grid, &mut []).unwrap()).unwrap().table
        });
        assert_eq!([&small, &large].map(|table| table.common().inputs.len()), [1, 201]);
        assert_eq!(small.task(1), large.task(1));
    }

    #[test]
    fn too_many_files_are_refused_before_any_is_read() {
        let unreadable = Content::File(std::env::temp_dir());
        let failure = plan_with(inputs_of(20, 1_000, unreadable)).unwrap_err();
        assert_eq!(failure.message, "one job can list only about 15 of these 20 tasks");
    }

    #[test]
    fn the_default_is_the_best_possible_verification() {
        let owners = Distinct::Owners;
        let usual = |parties| verification(None, parties, owners).unwrap().0.to_string();
        assert_eq!([0, 1, 2, 3, 9].map(usual), ["single", "single", "2of2", "2of3", "2of3"]);
        let asked =
            |text: &str, parties| verification(Some(text.parse().unwrap()), parties, owners);
        assert_eq!(asked("3of5", 3).unwrap().0.to_string(), "3of5");
        let failure = asked("3of5", 2).unwrap_err();
        assert_eq!(failure.exit, Exit::Refused);
        assert!(failure.message.contains("needs 3 different owners"), "{failure}");
    }

    #[test]
    fn one_process_runs_each_task_once_unless_more_is_asked() {
        let usual = |parties| verification(None, parties, Distinct::Nodes).unwrap().0;
        assert_eq!([1, 2, 3, 5].map(usual), [Verification::SINGLE; 4]);
        let three = Verification { k: 3, n: 3 };
        assert_eq!(verification(Some(three), 3, Distinct::Nodes).unwrap().0, three);
        let asked = verification(Some("4of4".parse().unwrap()), 3, Distinct::Nodes).unwrap_err();
        assert!(asked.message.contains("4 different nodes, but 3 nodes are connected"), "{asked}");
    }

    fn plan() -> Plan {
        let bytes = |text: &'static str| Content::Bytes(Bytes::from_static(text.as_bytes()));
        let task = |at: usize| TaskDraft {
            name: format!("task {at}"),
            inputs: vec![("shared".into(), 0), ("own".into(), at)],
            stdin: Some(0),
            params: vec![("x".into(), at.to_string())],
        };
        let contents = vec![bytes("in"), bytes("one"), bytes("three")];
        let inputs = Inputs { contents, tasks: vec![task(1), task(2)], ..Inputs::default() };
        let program = Bytes::from_static(b"\0asm");
        Plan::of(program, vec!["{}".into()], inputs, Limits::default(), seed(None)).unwrap()
    }

    #[test]
    fn a_plan_contains_the_cids_of_all_inputs() {
        let plan = plan();
        assert_eq!((plan.contents.len(), plan.size_bytes()), (4, 2 + 3 + 5 + 4));
        assert_eq!(plan.program, Cid::of(Codec::Raw, b"\0asm"));
        assert_eq!(plan.table.cid(), plan.table_block.cid);
        let task = &plan.table.rows()[1];
        assert_eq!(task.stdin, Some(Cid::of(Codec::Raw, b"in")));
        assert_eq!(task.inputs[1].cid, Cid::of(Codec::Raw, b"three"));
        assert_eq!(task.params, [("x".to_string(), "2".to_string())]);
    }

    #[test]
    fn a_partial_plan_has_only_the_content_of_its_tasks() {
        let plan = plan();
        let mut part = plan.with_tasks(&[1]).unwrap();
        assert_ne!(part.run(), plan.run());
        assert_eq!(part.table.rows(), &plan.table.rows()[1..]);
        plan.move_contents_to(&mut part);
        assert_eq!(part.size_bytes(), 2 + 5 + 4);
    }

    #[test]
    fn the_run_digest_does_not_depend_on_limits() {
        let plan = plan();
        let more = Limits { fuel: 1, ..plan.limits };
        let table = plan.table.clone();
        let again = Plan::of_table(plan.program, table.clone(), more, plan.seed).unwrap();
        assert_eq!(again.run(), plan.run());
        let other = Plan::of_table(plan.program, table, more, seed(Some("7"))).unwrap();
        assert_ne!(other.run(), plan.run());
        assert_eq!(seed(None), Digest::default());
    }

    #[test]
    fn a_table_that_is_too_large_is_refused_with_advice() {
        let task = |at: usize| TaskSpec {
            name: format!("{at}{}", "x".repeat(200)),
            inputs: Vec::new(),
            stdin: None,
            params: Vec::new(),
        };
        let table = TaskTable::of(Vec::new(), (0..20_000).map(task).collect());
        let cid = Cid::of(Codec::Raw, b"");
        let failure = Plan::of_table(cid, table, Limits::default(), seed(None)).unwrap_err();
        assert!(failure.message.contains("20,000 tasks") && failure.message.contains("4 MiB"));
        assert!(failure.next.unwrap().contains("about 1"));
    }
}
