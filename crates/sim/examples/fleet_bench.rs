//! Prints what one command costs for each device of a simulated fleet, as a line of JSON for each size.
//!
//! `cargo run --release -p sim --example fleet_bench -- [DEVICES…]`
//!
//! | field | what is counted |
//! | --- | --- |
//! | `blocks` | from the order to the last record; each node hears of each |
//! | `submissions_per_device` | transactions sent to the validators, with repeats and the order |
//! | `messages_per_device` | these, and what a node sends to announce, fetch and serve the blocks; not consensus, relays or files |
//! | `ledger_bytes_per_device` | these blocks, which every node that follows the ledger fetches |
//! | `state_bytes_per_device` | the command in the state, encoded |
//! | `receipt_bytes_per_device` | the receipt file, with the admissions of the devices |
//! | `ledger_us_per_device` | one thread checks the signatures of these blocks and applies them |
//! | `clock` | `processor` where the system counts a thread's time, otherwise `wall` |

use identity::canonical;
use sim::{
    fleet::{Setting, Simulation},
    spread::{self, Topology},
};
use std::{
    error::Error,
    fs,
    time::{Duration, Instant},
};

const SIZES: [usize; 3] = [100, 1_000, 10_000];
/// Small fleets repeat the measurement, because the system counts time in steps of milliseconds.
const TIMED_DEVICES: usize = 5_000;

fn main() -> Result<(), Box<dyn Error>> {
    let most = protocol::limits::COMMAND_DEVICES;
    let parse = |text: String| {
        let size = text.parse().ok().filter(|size| (1..=most).contains(size));
        size.ok_or(format!("give numbers of devices from 1 to {most}"))
    };
    let sizes = std::env::args().skip(1).map(parse).collect::<Result<Vec<usize>, _>>()?;
    if sizes.is_empty() { SIZES.to_vec() } else { sizes }.into_iter().try_for_each(measure)
}

fn measure(devices: usize) -> Result<(), Box<dyn Error>> {
    let mut simulation = Simulation::new(Setting::calm(devices), 0);
    simulation.run()?;
    let (chain, counts) = (simulation.chain(), simulation.counts());
    let job = simulation.jobs().next().ok_or("nothing was ordered")?;
    let command = chain.tip().command(&job).ok_or("the ledger lacks the command")?;

    let rounds = TIMED_DEVICES.div_ceil(devices);
    let (wall, processor) = (Instant::now(), processor_time());
    for _ in 0..rounds {
        let mut ledger = chain.before().clone();
        for block in chain.blocks() {
            ledger = ledger.apply_final(block)?.0;
        }
    }
    let (clock, time) = match processor.zip(processor_time()) {
        Some((before, after)) if after > before => ("processor", after - before),
        _ => ("wall", wall.elapsed()),
    };

    let ledger_bytes: usize = chain.blocks().iter().map(|block| block.encode().len()).sum();
    let blocks = chain.blocks().len() as u64;
    let setting = spread::Setting { blocks, are_urgent: true, loss_percent: 0 };
    let cost = Topology::settle(chain.tip().roster().nodes().count(), 0).spread(setting, 0);
    let figures = [
        ("submissions", counts["submissions"] as f64),
        ("messages", counts["submissions"] as f64 + cost.mean * blocks as f64 * devices as f64),
        ("ledger_bytes", ledger_bytes as f64),
        ("state_bytes", canonical::encode(command).len() as f64),
        ("receipt_bytes", chain.receipt(job).encode().len() as f64),
        ("ledger_us", time.as_secs_f64() * 1e6 / rounds as f64),
    ];
    let field = |(name, total)| format!(r#""{name}_per_device":{:.1}"#, total / devices as f64);
    let figures = figures.map(field).join(",");
    println!(r#"{{"devices":{devices},"blocks":{blocks},{figures},"clock":"{clock}"}}"#);
    Ok(())
}

/// The processor time of this thread, on Linux.
fn processor_time() -> Option<Duration> {
    let statistics = fs::read_to_string("/proc/thread-self/schedstat").ok()?;
    statistics.split(' ').next()?.parse().ok().map(Duration::from_nanos)
}
