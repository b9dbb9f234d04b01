//! Flows: the home accepts each batch and step once, and takes back what followed from a
//! correction.

use crate::{
    worker::Behaviour::Honest,
    world::{LIFETIME_MS, NETWORK, World, key},
};
use identity::Digest;
use objects::{Cid, Codec};
use proptest::prelude::*;
use protocol::{
    Addition, JobId, Kind, TaskIndex, Verification,
    flow::{
        FlowSpec, Offset, SinkAddress, SinkSpec, SourceAddress, SourceSpec, Span, StageCode,
        StageInput, StageSpec, StageStep, StateFile, StepTask, Wait,
    },
};
use work::{
    Input,
    flow::{
        AcceptedStep, Append, Content, Flow, FlowInput, FlowOrder, FlowRefusal, FlowUpdate,
        RunState, SEGMENT_BATCHES, TrialStart,
    },
};

const AGREED: Wait = Wait { agreed: true, depth: 0 };

fn cid(text: &str) -> Cid {
    Cid::of(Codec::Raw, text.as_bytes())
}

/// Every line has ten bytes.
fn place(lines: u64) -> Offset {
    Offset { lines, bytes: 10 * lines }
}

fn content(lines: u64) -> Content {
    Content { cid: cid("lines"), size: place(lines) }
}

/// The state of a program that has read this many lines.
fn state(lines: u64) -> Option<StateFile> {
    (lines > 0).then(|| StateFile { cid: cid(&lines.to_string()), size_bytes: 1 })
}

/// The source `in`, the stages `a` and `b` in a row, and three sinks of `b` that differ in their
/// waits.
fn spec() -> FlowSpec {
    let stage = |input: &str| StageSpec {
        verify: Some(Verification { k: 2, n: 3 }),
        ..StageSpec::of(
            StageCode::of("a.wasm", cid("program")),
            vec![StageInput { stream: input.into(), key: None }],
        )
    };
    let sink = |name: &str, wait| {
        let to = SinkAddress::Files { path: format!("/{name}") };
        (name.to_string(), SinkSpec { wait, ..SinkSpec::of("b".into(), to) })
    };
    let source = SourceSpec { undo: Some("UNDO ".into()), ..SourceSpec::of(SourceAddress::Api {}) };
    let deep = Wait { agreed: true, depth: 3 };
    FlowSpec {
        sources: [("in".into(), source)].into(),
        stages: [("a".into(), stage("in")), ("b".into(), stage("a"))].into(),
        sinks: [sink("eager", Wait::default()), sink("agreed", AGREED), sink("deep", deep)].into(),
        ..FlowSpec::default()
    }
}

/// A home with one flow, whose stages print a line for each line that they read.
struct Home {
    world: World,
    requests: u64,
}

impl Home {
    fn with(spec: FlowSpec) -> Self {
        let mut home = Self { world: World::new(&[Honest; 3]), requests: 0 };
        home.world.connect_all();
        let machine = home.world.me();
        home.update(FlowUpdate::Start { spec: Box::new(spec), machine }).unwrap();
        home
    }

    fn flow(&self) -> &Flow {
        self.world.work.flow("f").unwrap()
    }

    fn update(&mut self, update: FlowUpdate) -> Result<(), FlowRefusal> {
        self.requests += 1;
        self.repeat(update)
    }

    /// Sends an update under the number of the previous request.
    fn repeat(&mut self, update: FlowUpdate) -> Result<(), FlowRefusal> {
        let request = self.requests;
        self.world.step(Input::Flow(FlowInput { request, name: "f".into(), id: 7, update }));
        self.world.work.flow_answer(request).unwrap()
    }

    fn lines(&self, stream: &str) -> u64 {
        self.flow().streams[stream].end.lines
    }

    fn append_of(&self, undo: u64, lines: u64) -> FlowUpdate {
        FlowUpdate::Append(Box::new(Append {
            source: "in".into(),
            number: self.flow().sources["in"].appends,
            rewind: (undo > 0).then(|| place(self.lines("in") - undo)),
            lines: content(lines),
            dead: content(0),
            position: "there".into(),
            origin: "a test".into(),
            ended: false,
        }))
    }

    fn append(&mut self, undo: u64, lines: u64) -> Result<(), FlowRefusal> {
        self.update(self.append_of(undo, lines))
    }

    /// A step over all lines that wait, one of which is late.
    fn step_of(&self, name: &str, is_early: bool) -> FlowUpdate {
        let (flow, stage) = (self.flow(), &self.flow().stages[name]);
        let end = flow.streams[&flow.stage_spec(name).inputs[0].stream].end;
        let span = Span { start: stage.cursors[0], end };
        let task = StepTask {
            shard: 0,
            job: JobId(cid("job")),
            task: TaskIndex(0),
            signers: Vec::new(),
            stdin: cid("stdin"),
            state_before: stage.states[0],
            state_after: state(end.lines),
            result: Digest::default(),
            lines: span.size().lines,
        };
        let version = stage.current.number;
        FlowUpdate::Step(Box::new(AcceptedStep {
            stage: name.into(),
            epoch: stage.epoch,
            number: flow.streams[name].batches,
            step: StageStep { inputs: vec![span], version, tasks: vec![task], is_last: false },
            is_early,
            output: content(span.size().lines),
            late: content(1),
            dead: content(0),
            watermarks: Vec::new(),
            fuel: 1,
            ignored_file: None,
            remarks: Default::default(),
            first_unread_step: stage.trial.map(|_| flow.streams[Flow::original_of(name)].batches),
        }))
    }

    fn step(&mut self, name: &str, is_early: bool) -> Result<(), FlowRefusal> {
        self.update(self.step_of(name, is_early))
    }

    /// Lets this many lines pass both stages.
    fn pass(&mut self, lines: u64, is_early: bool) {
        self.append(0, lines).unwrap();
        self.step("a", is_early).unwrap();
        self.step("b", false).unwrap();
    }

    fn confirm(&mut self) -> Result<(), FlowRefusal> {
        let stage = &self.flow().stages["a"];
        let (epoch, first) = (stage.epoch, stage.confirmed);
        let early = self.flow().streams["a"].recent.iter().find(|batch| batch.number == first);
        let steps =
            vec![early.map(|batch| batch.step().unwrap().tasks.clone()).unwrap_or_default()];
        self.update(FlowUpdate::Confirm { stage: "a".into(), epoch, first, steps })
    }

    fn refute(&mut self) -> Result<(), FlowRefusal> {
        let stage = &self.flow().stages["a"];
        let (epoch, step) = (stage.epoch, stage.confirmed);
        self.update(FlowUpdate::Refute { stage: "a".into(), epoch, step })
    }

    fn offered(&self, sink: &str) -> u64 {
        self.flow().offered_lines("b", self.flow().spec.sinks[sink].wait)
    }

    fn deliver(&mut self, sink: &str) {
        let (correction, offset) = (self.flow().sinks[sink].correction, place(self.offered(sink)));
        let update = FlowUpdate::Delivered { sink: sink.into(), correction, offset, closed: false };
        self.update(update).unwrap();
    }

    fn take_backs(&self) -> [Option<u64>; 3] {
        ["eager", "agreed", "deep"].map(|sink| self.flow().sinks[sink].take_back)
    }

    fn seal(&mut self, name: &str) -> Result<(), FlowRefusal> {
        let stream = &self.flow().streams[name];
        let (first, corrections) = (stream.recent[0].number, stream.corrections);
        self.update(FlowUpdate::Seal { stream: name.into(), first, corrections, cid: cid("list") })
    }

    /// Opens a standing order for the stages.
    fn order(&mut self) -> JobId {
        let terms = self.flow().needed_terms().remove(0);
        let mut job = self.world.order(0, terms.verification).payload;
        job.kind = Kind::Standing;
        let (issued, expires) = (job.issued, job.expires);
        let job = self.world.submit_order(self.world.sign(job));
        let order =
            Box::new(FlowOrder { job, terms, issued, expires, finished: None, receipt: None });
        self.update(FlowUpdate::Order { number: self.flow().order_count, order }).unwrap();
        job
    }

    /// Adds a step of three shards, and lets the nodes run it.
    fn add_tasks(&mut self, job: JobId, step: u8) {
        let (first, table) = (TaskIndex(3 * u32::from(step)), Cid::of(Codec::DagCbor, &[step]));
        let addition = Addition::signed(job, (first, table), NETWORK, &key(2, 0));
        let cover = self.world.work.job(&job).unwrap().next_cover();
        self.world.step(Input::AddTasks { job, addition, tasks: 3, size_bytes: 100, cover });
        self.world.deliver_all();
    }

    fn is_open(&self, job: JobId) -> bool {
        self.world.work.job(&job).unwrap().is_open()
    }
}

#[test]
fn a_batch_or_a_step_that_comes_twice_counts_once() {
    let mut home = Home::with(spec());
    let append = home.append_of(0, 5);
    assert_eq!(home.update(append.clone()), Ok(()));
    assert_eq!(home.repeat(append.clone()), Ok(()), "the cluster repeats the proposal");
    assert_eq!(home.update(append), Err(FlowRefusal::Outdated), "a former leader has read it too");
    let late = home.append_of(0, 1);
    home.update(FlowUpdate::Reopen { source: "in".into() }).unwrap();
    assert_eq!(home.update(late), Err(FlowRefusal::Outdated), "its sender has given up on it");
    let step = home.step_of("a", false);
    assert_eq!(home.update(step.clone()), Ok(()));
    assert_eq!(home.update(step), Err(FlowRefusal::Outdated));
    home.world.restart();
    assert_eq!(["in", "a", "a.late"].map(|stream| home.lines(stream)), [5, 5, 1]);
    assert_eq!(home.flow().stages["a"].states, [state(5)]);
}

#[test]
fn a_step_is_refused_if_its_code_or_its_lines_have_changed_or_the_flow_is_paused() {
    let mut home = Home::with(spec());
    home.append(0, 5).unwrap();
    let code = Box::new(StageCode::of("b.wasm", cid("other")));
    let changes = [
        FlowUpdate::SetCode { stage: "a".into(), version: 1, code },
        home.append_of(2, 2),
        FlowUpdate::SetState(RunState::Paused),
    ];
    for change in changes {
        let step = home.step_of("a", false);
        home.update(change.clone()).unwrap();
        assert_eq!(home.update(step), Err(FlowRefusal::Outdated), "{change:?}");
    }
}

#[test]
fn a_refuted_early_result_is_taken_back_from_the_sinks_that_did_not_wait() {
    let mut home = Home::with(spec());
    [2, 3, 4].into_iter().for_each(|lines| home.pass(lines, true));
    home.confirm().unwrap();
    assert_eq!(["eager", "agreed"].map(|sink| home.offered(sink)), [9, 2]);
    home.deliver("eager");
    home.refute().unwrap();
    assert_eq!(["in", "a", "a.late", "b"].map(|stream| home.lines(stream)), [9, 2, 1, 2]);
    assert_eq!(home.flow().stages["b"].states, [state(2)]);
    assert_eq!(home.take_backs(), [Some(2), None, None]);
    assert_eq!(home.flow().streams["b"].kept_since(0), Some(2));
    let late = FlowUpdate::Delivered {
        sink: "eager".into(),
        correction: 0,
        offset: place(2),
        closed: false,
    };
    assert_eq!(home.update(late), Err(FlowRefusal::Outdated));
}

#[test]
fn a_sink_that_waits_for_depth_takes_back_only_after_a_deeper_undo() {
    let mut home = Home::with(spec());
    (0..10).for_each(|_| home.pass(1, false));
    assert_eq!(home.offered("deep"), 7);
    home.append(3, 0).unwrap();
    assert_eq!(home.take_backs(), [Some(7), Some(7), None]);
    // The sink may have written line 7, although the home has not heard of it.
    home.append(1, 0).unwrap();
    assert_eq!(home.take_backs(), [Some(6), Some(6), Some(6)]);
}

#[test]
fn a_full_buffer_holds_its_writer_until_the_slowest_reader_goes_on() {
    let mut spec = spec();
    spec.stages.get_mut("b").unwrap().retention.buffer_bytes = 100;
    let mut home = Home::with(spec);
    home.pass(10, false);
    assert_eq!(home.flow().full_stream("b").as_deref(), Some("b"));
    home.deliver("eager");
    assert_eq!(home.flow().slowest_reader("b"), Some(("agreed", 100)));
    home.deliver("agreed");
    assert_eq!(home.flow().full_stream("b"), None, "'deep' waits for further lines");
}

#[test]
fn old_batches_leave_the_state_and_are_forgotten_once_all_readers_have_had_them() {
    let mut spec = spec();
    let source = spec.sources.get_mut("in").unwrap();
    (source.undo, source.retention.keep_ms) = (None, 1_000);
    let mut home = Home::with(spec);
    while !home.flow().can_seal("in") {
        assert!(home.lines("in") < 1_000);
        home.append(0, 1).unwrap();
    }
    home.seal("in").unwrap();
    assert_eq!(home.seal("in"), Err(FlowRefusal::Outdated));
    let before = home.flow().clone();
    assert_eq!(home.append(100, 0), Err(FlowRefusal::OutOfReach));
    assert_eq!(*home.flow(), before);
    home.world.now = home.world.now.after_ms(1_000);
    assert!(!home.flow().can_trim(home.world.now), "the stage has not read them");
    home.step("a", false).unwrap();
    home.update(FlowUpdate::Trim).unwrap();
    assert_eq!(home.flow().streams["in"].start, place(SEGMENT_BATCHES as u64));
}

#[test]
fn a_stage_takes_code_and_state_of_its_trial_when_that_has_caught_up() {
    let mut home = Home::with(spec());
    home.pass(4, false);
    let code = StageCode::of("new.wasm", cid("new"));
    let (stage, cursors, states) = ("a".to_string(), vec![place(0)], vec![None]);
    let start =
        TrialStart { stage: stage.clone(), epoch: 0, code: code.clone(), step: 0, cursors, states };
    home.update(FlowUpdate::Try(Box::new(start))).unwrap();
    home.update(FlowUpdate::Swap { stage }).unwrap();
    assert!(home.flow().awaits_swap("a"));
    home.step("a.trial", false).unwrap();
    let version = &home.flow().stages["a"].current;
    assert_eq!((version.number, &version.code), (2, &code));
    assert_eq!((version.first_step, version.lines_before), (1, 4));
    assert!(home.flow().trial_of("a").is_none() && !home.flow().streams.contains_key("a.trial"));
    assert_eq!(home.append(1, 0), Err(FlowRefusal::OutOfReach), "the old state is of other code");
}

#[test]
fn a_trial_goes_back_with_a_refuted_step_and_is_dropped_if_it_began_after_it() {
    for (first_step, trial_stays) in [(0, true), (2, false)] {
        let mut home = Home::with(spec());
        let mut start = None;
        for step in 0..3 {
            if step == first_step {
                let stage = &home.flow().stages["a"];
                let (cursors, states) = (stage.cursors.clone(), stage.states.clone());
                let code = StageCode::of("new.wasm", cid("new"));
                start =
                    Some(TrialStart { stage: "a".into(), epoch: 0, code, step, cursors, states });
            }
            home.pass(2, true);
            if let Some(start) = start.take() {
                home.update(FlowUpdate::Try(Box::new(start))).unwrap();
            }
            if step >= first_step {
                home.step("a.trial", false).unwrap();
            }
        }
        home.update(FlowUpdate::Swap { stage: "a".into() }).unwrap();
        home.confirm().unwrap();
        home.refute().unwrap();
        let stage = &home.flow().stages["a"];
        assert_eq!((stage.current.number == 2, &stage.states[..]), (trial_stays, &[state(2)][..]));
        assert!(!home.flow().awaits_swap("a"));
    }
}

#[test]
fn an_order_finishes_although_somebody_else_puts_a_covered_step_on_the_ledger() {
    let mut home = Home::with(spec());
    let job = home.order();
    (0..4).for_each(|first| home.add_tasks(job, first));
    home.world.tick_until(home.world.now.after_ms(20_000));
    let agreements = Box::new(home.world.work.job(&job).unwrap().unrecorded().remove(0).agreements);
    home.world.step(Input::Found { agreements, height: protocol::Height(99) });
    home.update(FlowUpdate::SetState(RunState::Stopped)).unwrap();
    home.world.deliver_all();
    assert!(home.world.work.job(&job).unwrap().is_finished());
}

#[test]
fn the_same_flow_may_have_other_limits_and_more_sinks_but_no_other_shards() {
    let mut home = Home::with(spec());
    let mut tuned = spec();
    tuned.stages.get_mut("a").unwrap().state_bytes *= 2;
    tuned.sinks.insert("more".into(), tuned.sinks["eager"].clone());
    home.update(FlowUpdate::Tune(Box::new(tuned.clone()))).unwrap();
    assert!(home.flow().sinks.contains_key("more"));
    tuned.stages.get_mut("a").unwrap().shards = 2;
    assert!(home.flow().conflict_with(&tuned).unwrap().contains("stage a"));
    assert_eq!(home.update(FlowUpdate::Tune(Box::new(tuned))), Err(FlowRefusal::Outdated));
}

#[test]
fn only_ready_made_stages_match_across_releases() {
    for (label, option, is_same) in
        [("select", "-a", true), ("select", "-b", false), ("a.wasm", "-a", false)]
    {
        let with = |program: &str, option: &str| {
            let (mut spec, arguments) = (spec(), vec![label.to_string(), option.to_string()]);
            spec.stages.get_mut("a").unwrap().code =
                StageCode { arguments, ..StageCode::of(label, cid(program)) };
            spec
        };
        let (home, mut newer) = (Home::with(with("old", "-a")), with("new", option));
        home.flow().reuse_ready_made_programs(&mut newer);
        assert_eq!(home.flow().conflict_with(&newer).is_none(), is_same, "{label} {option}");
    }
}

#[test]
fn only_the_last_step_of_a_period_goes_on_the_ledger() {
    let mut home = Home::with(spec());
    assert_eq!(home.flow().needed_terms().len(), 1, "both stages share the order");
    let job = home.order();
    for first in 0..30 {
        home.add_tasks(job, first);
        let later = home.world.now.after_ms(1_000);
        home.world.tick_until(later);
        home.world.now = later;
    }
    home.world.tick_until(home.world.now.after_ms(LIFETIME_MS / 2));
    home.update(FlowUpdate::SetState(RunState::Stopped)).unwrap();
    let record = home.world.work.job(&job).unwrap();
    let sizes: Vec<_> =
        home.world.included(job).iter().map(|tx| tx.agreements.tasks.len()).collect();
    // The first step has no period before it.
    assert_eq!(sizes[1..], [3, 3, 3]);
    let covered = record.unrecorded().into_iter().flat_map(|part| part.outcomes).count();
    assert_eq!(covered + sizes.iter().sum::<usize>(), 90);
    assert!(record.is_finished());
}

#[test]
fn an_order_is_closed_when_it_is_renewed_and_when_its_flow_stops_or_goes() {
    let mut home = Home::with(spec());
    let [first, second] = [home.order(), home.order()];
    assert_eq!([home.is_open(first), home.is_open(second)], [false, true]);
    home.world.store(first);
    assert!(home.flow().closed_orders[0].receipt.is_some());
    home.update(FlowUpdate::SetState(RunState::Paused)).unwrap();
    assert!(home.is_open(second));
    home.update(FlowUpdate::SetState(RunState::Stopped)).unwrap();
    assert!(!home.is_open(second) && home.flow().needed_terms().is_empty());
    home.update(FlowUpdate::SetState(RunState::Running)).unwrap();
    let third = home.order();
    home.update(FlowUpdate::Remove).unwrap();
    assert!(!home.is_open(third));
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

    /// Each line of the source is marked by the operation that added it, and a sink copies the
    /// marks.
    #[test]
    fn after_any_history_each_sink_has_the_lines_that_stayed(
        operations in proptest::collection::vec((0..9u8, 1..4u64), 0..80),
    ) {
        const SINKS: [&str; 3] = ["eager", "agreed", "deep"];
        let mut home = Home::with(spec());
        let (mut source, mut tables) = (Vec::new(), SINKS.map(|_| Vec::<u64>::new()));
        let mut write = |home: &mut Home, source: &[u64], at: usize, is_reported: bool| {
            let (name, table) = (SINKS[at], &mut tables[at]);
            let sink = home.flow().sinks[name];
            if let Some(kept) = sink.take_back {
                table.truncate(kept as usize);
                let correction = sink.correction;
                home.update(FlowUpdate::TakenBack { sink: name.into(), correction }).unwrap();
            }
            table.extend(source[..home.offered(name) as usize].iter().skip(table.len()));
            if is_reported {
                home.deliver(name);
            }
            table.clone()
        };
        for (mark, (operation, count)) in (0..).zip(operations) {
            // Updates that do not fit the state are refused.
            match operation {
                0 | 1 => {
                    let undo = if operation == 0 { 0 } else { count.min(source.len() as u64) };
                    home.append(undo, count).unwrap();
                    source.truncate(source.len() - undo as usize);
                    source.extend((0..count).map(|_| mark));
                }
                2 => _ = home.step("a", count > 1),
                3 => home.step("b", false).unwrap(),
                4 => _ = home.confirm(),
                5 => _ = home.refute(),
                _ => drop(write(&mut home, &source, usize::from(operation - 6), count > 1)),
            }
            for name in ["a", "b"] {
                let stage = &home.flow().stages[name];
                prop_assert_eq!(home.lines(name), stage.cursors[0].lines);
                prop_assert_eq!(stage.states[0], state(stage.cursors[0].lines));
                prop_assert_eq!(home.lines(&format!("{name}.late")), home.flow().streams[name].batches);
            }
        }
        for _ in 0..80 {
            _ = home.confirm();
        }
        home.pass(0, false);
        for (at, name) in SINKS.iter().enumerate() {
            let table = write(&mut home, &source, at, true);
            prop_assert!(source.starts_with(&table), "{name}: {table:?} of {source:?}");
            prop_assert!(at == 2 || table == source);
        }
    }
}
