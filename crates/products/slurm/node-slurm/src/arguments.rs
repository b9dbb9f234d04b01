//! Checks the user's options for `sbatch`, and finds the walltime among them.

/// Options that the allocator sets itself, or with which `sbatch` would not submit exactly one job
/// to this cluster, with their short forms.
const RESERVED: [(&str, &str); 13] = [
    ("array", "a"),
    ("chdir", "D"),
    ("clusters", "M"),
    ("error", "e"),
    ("help", "h"),
    ("job-name", "J"),
    ("output", "o"),
    ("requeue", ""),
    ("test-only", ""),
    ("usage", ""),
    ("version", "V"),
    ("wait", "W"),
    ("wrap", ""),
];
/// Options that do not take the next word as their value.
const FLAGS: [&str; 18] = [
    "contiguous",
    "exclusive",
    "get-user-env",
    "hold",
    "ignore-pbs",
    "k",
    "nice",
    "no-kill",
    "no-requeue",
    "overcommit",
    "oversubscribe",
    "parsable",
    "propagate",
    "quiet",
    "reboot",
    "spread-job",
    "use-min-nodes",
    "verbose",
];
/// Short options without a value. Another option can follow in the same word.
const SHORT_FLAGS: [char; 5] = ['H', 'O', 'Q', 's', 'v'];
const MIN_WALLTIME_MS: u64 = 120_000;

/// The walltime, and the shortest one that Slurm may grant instead because of `--time-min`.
///
/// # Errors
/// What is wrong with the arguments.
pub(crate) fn walltimes_ms(arguments: &[String]) -> Result<(u64, u64), String> {
    let (mut time, mut shortest_ms) = (None, None);
    let mut words = arguments.iter().map(String::as_str).peekable();
    while let Some(argument) = words.next() {
        // `sbatch` would run any other word as the script, instead of the worker.
        let Some((name, attached)) = split_option(argument).filter(|it| !it.0.is_empty()) else {
            let argument = protocol::printable(argument, 40);
            return Err(format!("'{argument}' is not an option of one allocation"));
        };
        let is_value =
            |word: &&str| !FLAGS.contains(&name) && !word.starts_with('-') && *word != ":";
        let value = attached.or_else(|| words.next_if(is_value)).unwrap_or_default();
        let is_long = argument.starts_with("--");
        // `sbatch` accepts a prefix of a long name.
        let reserved = RESERVED
            .iter()
            .find(|(long, short)| if is_long { long.starts_with(name) } else { *short == name });
        match (name, reserved.map(|it| it.0)) {
            (_, Some("clusters")) => {
                let instead = "start the node with SLURM_CLUSTERS=NAME";
                return Err(format!("an allocator cannot use --clusters; {instead}"));
            }
            (_, Some(long)) => return Err(format!("an allocator cannot use --{long}")),
            ("t" | "time", _) => time = Some(value),
            _ if name.starts_with("time-") && "time-min".starts_with(name) => {
                shortest_ms = parse_time(value).filter(|ms| *ms > 0);
            }
            ("N" | "nodes", _) if !matches!(value, "1" | "1-1") => {
                return Err("an allocation has one machine; use --max for more".into());
            }
            _ => {}
        }
    }
    let time = time.ok_or("the options for sbatch lack --time")?;
    let walltime_ms = parse_time(time).filter(|ms| *ms >= MIN_WALLTIME_MS).ok_or_else(|| {
        let time = protocol::printable(time, 40);
        format!("--time '{time}' is not a limit of two minutes or more")
    })?;
    Ok((walltime_ms, shortest_ms.unwrap_or(walltime_ms).min(walltime_ms)))
}

/// The name of an option, and its value if that is in the same word.
fn split_option(argument: &str) -> Option<(&str, Option<&str>)> {
    if let Some(long) = argument.strip_prefix("--") {
        return Some(long.split_once('=').map_or((long, None), |(name, it)| (name, Some(it))));
    }
    let letters = argument.strip_prefix('-')?;
    match letters.trim_start_matches(SHORT_FLAGS).split_at_checked(1) {
        Some((name, value)) => Some((name, (!value.is_empty()).then_some(value))),
        None => Some((letters, Some(""))),
    }
}

/// Parses a time as Slurm writes it: `M`, `M:S`, `H:M:S`, `D-H`, `D-H:M` or `D-H:M:S`.
pub(crate) fn parse_time(text: &str) -> Option<u64> {
    let number = |text: &str| text.parse::<u32>().ok().map(u64::from);
    let (days, rest) = match text.split_once('-') {
        Some((days, rest)) => (Some(number(days)?), rest),
        None => (None, text),
    };
    let parts: Vec<u64> = rest.split(':').map(number).collect::<Option<_>>()?;
    let (hours, minutes, seconds) = match (days, parts.as_slice()) {
        (None, &[minutes]) => (0, minutes, 0),
        (None, &[minutes, seconds]) => (0, minutes, seconds),
        (Some(_), &[hours]) => (hours, 0, 0),
        (Some(_), &[hours, minutes]) => (hours, minutes, 0),
        (_, &[hours, minutes, seconds]) => (hours, minutes, seconds),
        _ => return None,
    };
    Some((((days.unwrap_or(0) * 24 + hours) * 60 + minutes) * 60 + seconds) * 1_000)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn minutes(line: &str) -> Result<u64, String> {
        let arguments: Vec<_> = line.split(' ').map(String::from).collect();
        walltimes_ms(&arguments).map(|(ms, _)| ms / 60_000)
    }

    #[test]
    fn time_min_is_the_shortest_walltime() {
        for (option, expected_ms) in [("--time-min=2", 120_000), ("--time-min=0", 600_000)] {
            assert_eq!(walltimes_ms(&["-t10".into(), option.into()]), Ok((600_000, expected_ms)));
        }
    }

    #[test]
    fn the_walltime_is_found_in_every_form_of_sbatch() {
        for (line, expected) in [
            ("--partition short --time 2:00:00", 120),
            ("--time=90 --mem 4G --nodes 1 --wait-all-nodes=0", 90),
            ("-t 5:59 -c4 -N1", 5),
            ("-t1-0 --time-min 10 --cluster-constraint=x", 1_440),
            ("-t 3 --time 1-2:3", 1_563),
            ("--time 1-2:3:60 --exclusive", 1_564),
            ("-N 1-1 -Q --of-a-plugin -vt 7 --comment text", 7),
        ] {
            assert_eq!(minutes(line), Ok(expected), "{line}");
        }
    }

    #[test]
    fn options_that_would_not_give_one_worker_are_refused() {
        for (line, reason) in [
            ("-p short", "lack --time"),
            ("--time", "not a limit"),
            ("--time UNLIMITED", "not a limit"),
            ("--time 0", "not a limit"),
            ("--time 2h", "not a limit"),
            ("-t 60 --arr=1-9", "--array"),
            ("-t 60 -Jmine", "--job-name"),
            ("-t 60 --wrap true", "--wrap"),
            ("-t 60 -N 2", "one machine"),
            ("-t 60 : -t 60", "one allocation"),
            ("-t 60 -QW", "--wait"),
            ("-t 60 -M other", "SLURM_CLUSTERS=NAME"),
            ("-t 60 job.sh", "'job.sh' is not an option"),
            ("--time=60 job.sh", "'job.sh' is not an option"),
            ("-t 60 --exclusive job.sh", "'job.sh' is not an option"),
            ("-t 60 -s job.sh", "'job.sh' is not an option"),
        ] {
            let error = minutes(line).unwrap_err();
            assert!(error.contains(reason), "{line}: {error}");
        }
    }
}
