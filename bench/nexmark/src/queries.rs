//! The queries as dataflows of one timely worker. Events arrive in the order of their times.

use serde::{Deserialize, Serialize};
use std::{
    cmp::Reverse,
    collections::{BTreeMap, HashMap, HashSet},
    error::Error,
    fs::File,
    io::{BufRead as _, BufReader, BufWriter, Write as _},
    sync::mpsc,
};
use timely::dataflow::{
    InputHandle, ProbeHandle,
    channels::pact::Pipeline,
    operators::{Operator as _, Probe as _},
};

const WINDOW_S: u64 = 10;
const SLIDE_S: u64 = 2;
/// The events that enter the dataflow together.
const BATCH: usize = 1_000;

#[derive(Clone, Default, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Kind {
    Person,
    Auction,
    #[default]
    Bid,
}

#[derive(Clone, Default, Deserialize)]
#[serde(default)]
struct Event {
    #[serde(rename = "type")]
    kind: Kind,
    date_time: u64,
    id: u64,
    name: String,
    seller: u64,
    auction: u64,
    bidder: u64,
    price: u64,
}

#[derive(Serialize)]
#[serde(untagged)]
enum Row {
    Euros { auction: u64, bidder: u64, price: f64, date_time: u64 },
    Hottest { start: u64, auction: u64, count: u64 },
    Highest { start: u64, auction: u64, bidder: u64, price: u64 },
    Seller { start: u64, person: u64, name: String },
}

#[derive(Clone, Copy)]
enum Query {
    Euros,
    Hottest,
    Highest,
    Sellers,
}

/// What the queries collect in one window.
#[derive(Default)]
struct Window {
    counts: HashMap<u64, u64>,
    highest: Option<Event>,
    names: HashMap<u64, String>,
    sellers: HashSet<u64>,
}

impl Query {
    /// `windows` are by their starts in seconds.
    fn add(self, event: Event, windows: &mut BTreeMap<u64, Window>, rows: &mut Vec<Row>) {
        let Event { auction, bidder, price, date_time, .. } = event;
        let second = date_time / 1_000;
        let start = second - second % WINDOW_S;
        match (self, &event.kind) {
            (Self::Euros, Kind::Bid) => {
                rows.push(Row::Euros { auction, bidder, price: price as f64 * 0.908, date_time });
            }
            (Self::Hottest, Kind::Bid) => {
                for back in (0..WINDOW_S).step_by(SLIDE_S as usize) {
                    let window = windows.entry(second - second % SLIDE_S - back).or_default();
                    *window.counts.entry(auction).or_default() += 1;
                }
            }
            (Self::Highest, Kind::Bid) => {
                let highest = &mut windows.entry(start).or_default().highest;
                if highest.as_ref().is_none_or(|bid| bid.price < price) {
                    *highest = Some(event);
                }
            }
            (Self::Sellers, Kind::Person) => {
                windows.entry(start).or_default().names.insert(event.id, event.name);
            }
            (Self::Sellers, Kind::Auction) => {
                windows.entry(start).or_default().sellers.insert(event.seller);
            }
            _ => {}
        }
    }
}

impl Window {
    fn close(self, start: u64, rows: &mut Vec<Row>) {
        let counts = self.counts.into_iter();
        let hottest = counts.min_by_key(|(auction, count)| (Reverse(*count), auction.to_string()));
        rows.extend(hottest.map(|(auction, count)| Row::Hottest { start, auction, count }));
        if let Some(Event { auction, bidder, price, .. }) = self.highest {
            rows.push(Row::Highest { start, auction, bidder, price });
        }
        let sellers = self.names.into_iter().filter(|(person, _)| self.sellers.contains(person));
        rows.extend(sellers.map(|(person, name)| Row::Seller { start, person, name }));
    }
}

pub fn run(query: &str, events: &str, result: &str) -> Result<(), Box<dyn Error>> {
    let query = match query {
        "q1" => Query::Euros,
        "q5" => Query::Hottest,
        "q7" => Query::Highest,
        "q8" => Query::Sellers,
        other => return Err(format!("there is no query {other}").into()),
    };
    let lines = BufReader::new(File::open(events)?).lines();
    let mut file = BufWriter::new(File::create(result)?);
    let done = timely::execute_directly(move |worker| -> std::io::Result<()> {
        let (sender, receiver) = mpsc::channel::<Vec<Row>>();
        let (mut input, probe) = (InputHandle::new(), ProbeHandle::new());
        worker.dataflow::<u64, _, _>(|scope| {
            let mut windows = BTreeMap::new();
            let stream = input.to_stream(scope).container::<Vec<Event>>().probe_with(&probe);
            stream.sink(Pipeline, "query", move |(input, frontier)| {
                let mut rows = Vec::new();
                input.for_each(|_, events| {
                    events.drain(..).for_each(|event| query.add(event, &mut windows, &mut rows));
                });
                while let Some(window) = windows.first_entry()
                    && !frontier.less_than(&((window.key() + WINDOW_S) * 1_000))
                {
                    let (start, window) = window.remove_entry();
                    window.close(start, &mut rows);
                }
                sender.send(rows).expect("the receiver lives as long as the dataflow runs");
            });
        });
        let mut write_rows = || {
            receiver.try_iter().flatten().try_for_each(|row| {
                serde_json::to_writer(&mut file, &row)?;
                file.write_all(b"\n")
            })
        };
        for (index, line) in lines.enumerate() {
            let event: Event = serde_json::from_str(&line?)?;
            if index % BATCH == 0 {
                input.advance_to(event.date_time);
                worker.step_while(|| probe.less_than(input.time()));
                write_rows()?;
            }
            input.send(event);
        }
        drop(input);
        while worker.step() {}
        write_rows()?;
        file.flush()
    });
    Ok(done?)
}
