//! Draws histories of a log from seeds, and compares what the source gives with what was written.
//!
//! `FILE_SEEDS=1000..2000` chooses other seeds.

use super::{Rig, numbers};
use proptest::{
    strategy::{Strategy, ValueTree},
    test_runner::{Config, RngSeed, TestRunner},
};

const STEPS: usize = 25;

struct History {
    rig: Rig,
    random: TestRunner,
    log: String,
    /// Where rotated files go, below the directory of the log.
    olddir: &'static str,
    has_dates: bool,
    /// Whether the source may have read nothing of the current file.
    is_fresh: bool,
    /// Whether each rotated file is compressed, oldest first.
    rotated: Vec<bool>,
    steps: Vec<&'static str>,
}

impl History {
    fn run(seed: u64, destroys: bool) -> Self {
        let from = ["logs/0.log", "logs/0.log*", "logs", "link"][seed as usize % 4];
        let mut history = Self {
            rig: Rig::new(from),
            random: TestRunner::new(Config { rng_seed: RngSeed::Fixed(seed), ..Config::default() }),
            log: "logs/0.log".into(),
            olddir: if seed.is_multiple_of(5) { "old/" } else { "" },
            has_dates: seed.is_multiple_of(3),
            is_fresh: false,
            rotated: Vec::new(),
            steps: Vec::new(),
        };
        history.link();
        for _ in 0..STEPS {
            history.change(destroys);
            history.maybe_read();
        }
        history.rig.run(400);
        history
    }

    fn draw(&mut self, count: usize) -> usize {
        (0..count).new_tree(&mut self.random).unwrap().current()
    }

    fn choose(&mut self, steps: &[&'static str]) -> &'static str {
        let step = steps[self.draw(steps.len())];
        self.steps.push(step);
        step
    }

    fn append(&mut self) {
        let count = [3, 4, 10, 60][self.draw(4)];
        self.rig.append(&self.log, count);
    }

    /// The source looks once, because nothing tells of a target that a link had only during a halt.
    fn link(&mut self) {
        self.append();
        self.rig.link("link", &self.log);
        self.rig.run(4);
    }

    fn maybe_read(&mut self) {
        match self.choose(&["-", "-", "-", "read", "read", "read some", "halt", "crash"]) {
            "read" => self.rig.glance(),
            "read some" => _ = self.rig.step(300),
            "halt" => self.rig.halt(),
            "crash" => {
                self.rig.peek(300);
                self.rig.halt();
            }
            _ => {}
        }
    }

    fn change(&mut self, destroys: bool) {
        let steps = [
            "append",
            "append",
            "rename",
            "copy",
            "copytruncate",
            "compress",
            "save",
            "relink",
            "wait",
            "truncate",
            "remove",
        ];
        let log = self.log.clone();
        match self.choose(&steps[..steps.len() - if destroys { 0 } else { 2 }]) {
            "rename" => {
                let rotated = self.make_room();
                self.rig.rename(&log, &rotated);
                self.maybe_read();
                self.rig.truncate(&log);
                self.maybe_read();
                self.rig.append(&rotated, 3);
            }
            step @ ("copy" | "copytruncate") => {
                let rotated = self.make_room();
                self.rig.truncate(&rotated);
                self.maybe_read();
                self.rig.copy(&log, &rotated);
                self.maybe_read();
                if step == "copytruncate" {
                    self.rig.truncate(&log);
                }
            }
            "compress" => {
                let Some(at) = self.rotated.iter().position(|is_done| !is_done) else { return };
                let name = self.name(at, self.rotated.len());
                self.rig.compress(&name);
                self.maybe_read();
                self.rig.remove(&name);
                self.rotated[at] = true;
            }
            "save" => {
                if self.is_fresh && !destroys {
                    // Before the first read, a save looks like a removal and a new file.
                    self.append();
                    self.rig.run(4);
                    self.is_fresh = false;
                }
                let backup = format!("{log}~");
                self.rig.rename(&log, &backup);
                self.maybe_read();
                self.rig.copy(&backup, &log);
                self.append();
                self.maybe_read();
                self.rig.remove(&backup);
            }
            "relink" if self.rig.from == "link" => {
                self.rig.run(4);
                self.append();
                self.log = format!("logs/{}.log", self.steps.len());
                self.rotated.clear();
                self.link();
            }
            "wait" => self.rig.run(400),
            step @ ("truncate" | "remove") => {
                // Lines leave no trace if they come and go in a file that the source has not begun,
                // and a copy of all that it has read looks like `copytruncate`.
                self.append();
                self.rig.run(4);
                self.maybe_read();
                self.append();
                if step == "remove" {
                    self.rig.remove(&log);
                }
                self.rig.truncate(&log);
            }
            _ => self.append(),
        }
    }

    /// The name of a rotated file while there are `count` of them.
    fn name(&self, at: usize, count: usize) -> String {
        let suffix = match self.has_dates {
            true => format!("-{}", 20_260_101 + at),
            false => format!(".{}", count - at),
        };
        let log = self.log.replace('/', &format!("/{}", self.olddir));
        format!("{log}{suffix}{}", if self.rotated[at] { ".gz" } else { "" })
    }

    /// Shifts the numbers as logrotate does, and returns the name for the next rotated file.
    fn make_room(&mut self) -> String {
        self.is_fresh = true;
        let count = self.rotated.len();
        for at in 0..count {
            self.rig.rename(&self.name(at, count), &self.name(at, count + 1));
        }
        self.rotated.push(false);
        self.name(count, count + 1)
    }
}

fn check(destroys: bool) {
    let seeds = std::env::var("FILE_SEEDS").unwrap_or_else(|_| "0..60".into());
    let (first, end) = seeds.split_once("..").unwrap();
    let mut failures = Vec::new();
    for seed in first.parse::<u64>().unwrap()..end.parse().unwrap() {
        let History { rig, steps, .. } = History::run(seed, destroys);
        let mut read = numbers(&rig.lines);
        let (count, is_sorted) = (read.len(), read.is_sorted());
        read.sort_unstable();
        read.dedup();
        let (doubled, lost) = (count - read.len(), rig.written.lines().count() - read.len());
        let dead = &rig.dead;
        let is_right = match destroys {
            true => lost == 0 || !dead.is_empty(),
            false => lost == 0 && dead.is_empty() && is_sorted,
        };
        if doubled > 0 || !is_right {
            let (from, steps) = (rig.from, steps.join(", "));
            failures.push(format!(
                "seed {seed}, {from}: {lost} lost, {doubled} doubled, in order: {is_sorted}, \
                 {dead:?}, after {steps}"
            ));
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

#[test]
fn rotations_saves_and_restarts_give_every_line_once_in_order_and_no_dead_line() {
    check(false);
}

#[test]
fn destroyed_files_give_every_line_once_or_a_dead_line() {
    check(true);
}
