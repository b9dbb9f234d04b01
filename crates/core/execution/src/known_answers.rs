//! Small programs with known results, which show whether this machine computes correctly.
//!
//! A machine with a faulty processor or memory gives wrong outcomes, which validators refute sooner
//! or later. With this test the node finds out first, and takes no tasks.

use crate::{Error, GuestInterface, RunRequest, RunResult};
use bytes::Bytes;
use identity::Digest;
use objects::{Cid, Codec};
use protocol::Limits;

/// A program and its result, as [`summary`] writes it.
struct KnownAnswer {
    name: &'static str,
    program: &'static [u8],
    answer: &'static str,
    /// The answer in version 3 of the system interface, if the program sees a difference.
    answer_v3: &'static [&'static str],
}

impl KnownAnswer {
    fn answer(&self, interface: GuestInterface) -> &'static str {
        match interface {
            GuestInterface::V3 => self.answer_v3.first().copied().unwrap_or(self.answer),
            GuestInterface::V4 | GuestInterface::V5 | GuestInterface::V6 => self.answer,
        }
    }
}

macro_rules! known_answers {
    ($($name:literal => $answer:literal $(or $answer_v3:literal in version 3)?,)*) => {
        const KNOWN_ANSWERS: &[KnownAnswer] = &[$(KnownAnswer {
            name: $name,
            program: include_bytes!(concat!(env!("OUT_DIR"), "/", $name, ".wasm")),
            answer: $answer,
            answer_v3: &[$($answer_v3)?],
        }),*];
    };
}

known_answers! {
    "float" => "exit 0, 2006164 fuel, d2wwt65gseaklajptbp23xyzyfggru32vu75cnd6erh3r4xpmbuq",
    "vector" => "exit 0, 813685 fuel, 6hgu34xxqu2rjniwkm7nrvde52tcm7sm7fmek47hblmkqmz2pz7a",
    "integer" => "exit 0, 1575849 fuel, wp7xfznoyq2pxpxmtqd6reol75dg573y2tqa3df7wkiscahc6rdq",
    "memory" => "exit 0, 25985439 fuel, 5ohdl72tbiwhivbpzzpzbdctp5pkkqbexyvcvix75n7abjmnrhgq",
    "world" => "trap: IntegerOverflow, 7495 fuel, 3bao2ixatjso6hqbolbmzim3jsstfywturny4uybd72dsnat6ada"
        or "trap: IntegerOverflow, 7279 fuel, nirofama4uilwwzvdpt5ggnky3t4sxmjzhpluyhoobl3k7tj5sua"
        in version 3,
    "component" => "exit 0, 123105 fuel, jp3pkga27syhsub23sao7ovduch4anicrssh6o6f6pmndzf5jdca",
}

/// Runs every program with `run` and compares the results.
///
/// # Errors
/// [`Error::KnownAnswer`], [`Error::NoAnswer`], or an error of `run`.
pub(crate) fn check(
    interface: GuestInterface,
    mut run: impl FnMut(&'static [u8], RunRequest) -> Result<RunResult, Error>,
) -> Result<(), Error> {
    for known in KNOWN_ANSWERS {
        let found = match run(known.program, request(known.program))? {
            RunResult::NoResult(reason) => {
                return Err(Error::NoAnswer { program: known.name, reason });
            }
            done @ RunResult::Done(_) => summary(&done),
        };
        let expected = known.answer(interface);
        if found != expected {
            let expected = expected.to_owned();
            return Err(Error::KnownAnswer { program: known.name, expected, found });
        }
    }
    Ok(())
}

/// Runs one of the programs and returns the fuel that it used.
///
/// # Errors
/// [`Error::KnownAnswer`] if the program gave another result.
pub(crate) fn fuel_of(
    name: &'static str,
    mut run: impl FnMut(RunRequest) -> RunResult,
) -> Result<u64, Error> {
    let known = find(name);
    let result = run(request(known.program));
    match (&result, summary(&result)) {
        (RunResult::Done(done), found) if found == known.answer => Ok(done.fuel_used),
        (_, found) => {
            let expected = known.answer.to_owned();
            Err(Error::KnownAnswer { program: known.name, expected, found })
        }
    }
}

pub(crate) fn program(name: &'static str) -> &'static [u8] {
    find(name).program
}

fn find(name: &'static str) -> &'static KnownAnswer {
    KNOWN_ANSWERS.iter().find(|known| known.name == name).expect("the name is one of the list")
}

/// The end of the program, its fuel, and a digest of its output.
fn summary(result: &RunResult) -> String {
    match result {
        RunResult::Done(done) => {
            let written = Digest::of("polity known answer", &[&done.stdout, &done.stderr]);
            format!("{}, {} fuel, {written}", done.end, done.fuel_used)
        }
        RunResult::NoResult(reason) => format!("no result: {reason:?}"),
    }
}

fn request(program: &'static [u8]) -> RunRequest {
    RunRequest {
        program: Cid::of(Codec::Raw, program),
        bytes: Bytes::from_static(program),
        args: vec!["first".into(), "second".into()],
        inputs: vec![("b.csv".into(), "1,2\n".into()), ("a.csv".into(), "3\n".into())],
        stdin: Some("standard input".into()),
        stored: None,
        env: vec![("first".into(), "1".into()), ("SECOND".into(), "two".into())],
        seed: Digest::plain(b"known answers"),
        limits: Limits {
            fuel: 100_000_000,
            memory_bytes: 1 << 20,
            output_bytes: 1 << 20,
            wall_ms: 60_000,
        },
        host: None,
        watcher: None,
    }
}

#[cfg(test)]
mod tests {
    use super::check;
    use crate::{Config, Engine, Error, GuestInterface, RunResult};
    use protocol::NoResult;

    #[test]
    fn the_self_test_passes_on_this_machine() {
        for interface in GuestInterface::ALL {
            let config = Config { interface, ..Config::default() };
            Engine::new(&config, None).unwrap().self_test().unwrap();
        }
    }

    #[test]
    fn the_engine_measures_the_speed_of_this_machine() {
        let dir = tempfile::tempdir().unwrap();
        let engine = Engine::new(&Config::default(), None).unwrap();
        let speed = engine.measure(Some(dir.path())).unwrap();
        assert!(speed.fuel_ms > 0 && speed.mflops > 0, "{speed:?}");
        assert!(matches!(engine.measure(Some(&dir.path().join("no"))), Err(Error::Disk(..))));
    }

    #[tokio::test]
    async fn a_missing_or_wrong_answer_is_reported_with_its_program() {
        let error = check(GuestInterface::V4, |_, _| Ok(RunResult::NoResult(NoResult::WallTime)))
            .expect_err("no answer");
        assert!(matches!(error, Error::NoAnswer { program: "float", .. }), "{error}");
        let engine = Engine::new(&Config::default(), None).unwrap();
        let mut other = Some(engine.run(super::request(super::program("integer"))).await);
        let error = check(GuestInterface::V4, |_, _| Ok(other.take().unwrap())).unwrap_err();
        assert!(matches!(error, Error::KnownAnswer { program: "float", .. }), "{error}");
    }
}
