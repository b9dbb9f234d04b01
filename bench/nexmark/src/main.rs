//! Generates the events of Nexmark, and answers four of its queries with timely.

#[cfg(feature = "timely")]
mod queries;

use nexmark::{EventGenerator, config::NexmarkConfig, event::Event};
use serde::Serialize;
use std::{
    error::Error,
    fs::File,
    io::{BufWriter, Write as _},
};

/// The time of the first event: the start of 2024.
const START_MS: u64 = 1_704_067_200_000;

#[derive(Serialize)]
#[serde(tag = "type", rename_all = "lowercase")]
enum Line {
    Person(nexmark::event::Person),
    Auction(nexmark::event::Auction),
    Bid(nexmark::event::Bid),
}

fn main() -> Result<(), Box<dyn Error>> {
    match &std::env::args().skip(1).collect::<Vec<_>>()[..] {
        [command, count, path] if command == "generate" => generate(count.parse()?, path),
        #[cfg(feature = "timely")]
        [query, events, result] => queries::run(query, events, result),
        _ => Err("the arguments are: generate COUNT EVENTS, or q1|q5|q7|q8 EVENTS RESULT".into()),
    }
}

fn generate(count: usize, path: &str) -> Result<(), Box<dyn Error>> {
    let mut file = BufWriter::new(File::create(path)?);
    let config = NexmarkConfig { base_time: START_MS, ..NexmarkConfig::default() };
    for event in EventGenerator::new(config).take(count) {
        let line = match event {
            Event::Person(person) => Line::Person(person),
            Event::Auction(auction) => Line::Auction(auction),
            Event::Bid(bid) => Line::Bid(bid),
        };
        serde_json::to_writer(&mut file, &line)?;
        file.write_all(b"\n")?;
    }
    Ok(file.flush()?)
}
