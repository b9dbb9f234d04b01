//! Tables of measurements, through `polity stream run` and `polity stream pipe`.

use super::commands::{assert_fails, typed, write};
use crate::background_node::Machine;
use std::fs;

const TABLE: &str = "# Station: Dahlem, Berlin, Germany\ntime,temp\n2024-02-29T23:00Z,1\n2024-03-10 12:00,NA\n\
                     2024-03-20 12:00,3\n2024-03-31 23:30,5\n2024-03-31T22:00Z,7\n";
const MONTHS: &str = "start,end,count,std_temp,update\n\
                      2024-03-01T00:00:00+01:00,2024-04-01T00:00:00+02:00,4,2.0,\n\
                      2024-04-01T00:00:00+02:00,2024-05-01T00:00:00+02:00,1,,\n";
const FLOW: &str = r#"
source.rows = { from = "table", format = "csv", follow = false }
sink.table = { in = "months", to = "months.csv", format = "csv" }
sink.plain = { in = "months", to = "plain.csv" }
sink.shown = { in = "months", to = "stdout", format = "csv", columns = ["count"] }

[stage.months]
run = "window"
in = "rows"
with.time = "time"
with.size = "1mo"
with.zone = "Europe/Berlin"
with.lateness = "1h"
with.compute = ["count", "std(temp)"]
"#;

#[test]
fn local_months_arrive_as_csv_and_mistakes_are_named() {
    let machine = Machine::new();
    let read = |name: &str| fs::read_to_string(machine.path("project").join(name)).unwrap();
    let pipe = |options: &str| {
        let window = "polity stream pipe window --format csv --with time=time --with size=1mo";
        typed(&machine, &format!("{window} {options} < table")).ok()
    };
    write(&machine, "table", TABLE);
    let piped = pipe(
        "--with zone=Europe/Berlin --with lateness=1h --with compute=count \
         --with 'compute=std(temp)' --output-format csv",
    );
    assert!(piped.out == MONTHS && !piped.err.contains("warning"), "{piped:?}");

    write(&machine, "table", format!("{TABLE}17/05/2024,1\n2024-01-01,1\n"));
    write(&machine, "months.toml", FLOW);
    let ran = typed(&machine, "polity stream run months.toml");
    for text in ["months.dead has 1 line", "option delay", "sink plain writes its lines"] {
        assert_fails(&ran, 1, text);
    }
    assert_eq!((ran.out.as_str(), read("months.csv").as_str()), ("count\n4\n1\n", MONTHS));
    assert!(read("plain.csv").starts_with("{\"start\":"));
    let reader = "sink.bad = { in = \"months.dead\", to = \"bad\" }";
    write(&machine, "months.toml", format!("{reader}{FLOW}"));
    typed(&machine, "polity stream run months.toml").ok();

    // Only one shard sees the field `rare`.
    write(
        &machine,
        "lines",
        "{\"2023\":\"a\",\"t\":20240101}\n{\"2023\":\"b\",\"t\":20240101,\"rare\":1}\n",
    );
    let warned = typed(
        &machine,
        "polity stream pipe window --key 2023 --shards 4 --with time=t --with size=1d \
         --with 'compute=sum(rare)' --with 'compute=mean(Temp)' < lines",
    );
    for text in ["the number 20240101 in the field t", "no line has had the field \"Temp\"\n"] {
        assert!(warned.code == Some(0) && warned.err.matches(text).count() == 1, "{warned:?}");
    }
}
