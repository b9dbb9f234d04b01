//! Exit codes of the command line: those that Polity defines, and those of the user's program.

/// How a command ends. Polity itself uses the codes 120 to 127; `HELP` explains them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Exit {
    Success,
    /// The receipt verifies, but the user pinned no network.
    Unpinned,
    /// A task was run again on another engine, or a Linux task did not repeat.
    NotComparable,
    /// The user's program ended with this code, which is not 0.
    Program(u32),
    /// At least one task ended without agreement.
    NotAgreed,
    Refused,
    NoNode,
    /// A receipt or file does not verify, or results could not be fetched.
    Unverified,
    /// The time given with `--timeout` is over.
    Timeout,
    /// The command line or an input file is invalid.
    Usage,
    /// The program trapped or exceeded a limit.
    Stopped,
    /// This program or this machine failed.
    Internal,
    /// The user pressed Ctrl-C. The job continues.
    Interrupted,
}

/// The table of exit codes for help texts.
pub const HELP: &str = "\
Exit codes:
  0        done; every task ended with exit code 0
  1..255   the exit code of your program, from the first task where it is not 0;
           119 stands for its codes 120..127 and those over 255
  120      not agreed: nodes did not agree on a result, or a device has none
  121      refused: the node or the network refused the request
  122      no node: no node answers
  123      unverified: a receipt or a file is wrong or missing
  124      timeout: the time of --timeout is over
  125      usage: the command line or an input file is wrong
  126      stopped: your program crashed or reached a limit
  127      internal: Polity or this machine failed
  130      interrupted with Ctrl-C; the job goes on";

impl Exit {
    /// The exit status that the shell sees.
    pub fn code(self) -> u8 {
        match self {
            Self::Success => 0,
            Self::Unpinned => 1,
            Self::NotComparable => 2,
            Self::Program(code) => match u8::try_from(code) {
                Ok(code) if !(120..=127).contains(&code) => code,
                _ => 119,
            },
            Self::NotAgreed => 120,
            Self::Refused => 121,
            Self::NoNode => 122,
            Self::Unverified => 123,
            Self::Timeout => 124,
            Self::Usage => 125,
            Self::Stopped => 126,
            Self::Internal => 127,
            Self::Interrupted => 130,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn program_codes_never_collide_with_polity_codes() {
        for code in 1..=300 {
            let seen = Exit::Program(code).code();
            assert!(!(120..=127).contains(&seen) && seen != 0, "{code}");
            if code < 120 || (128..256).contains(&code) {
                assert_eq!(u32::from(seen), code);
            }
        }
    }

    #[test]
    fn the_help_names_every_polity_code() {
        let ours = [
            Exit::NotAgreed,
            Exit::Refused,
            Exit::NoNode,
            Exit::Unverified,
            Exit::Timeout,
            Exit::Usage,
            Exit::Stopped,
            Exit::Internal,
            Exit::Interrupted,
        ];
        for (at, exit) in ours.into_iter().enumerate() {
            let expected = if exit == Exit::Interrupted { 130 } else { 120 + at };
            assert_eq!(usize::from(exit.code()), expected);
            assert!(HELP.contains(&format!("\n  {expected} ")), "{expected}");
        }
        assert!(HELP.lines().all(|line| line.chars().count() <= 80));
    }
}
