//! Tests of `--time`, of reuse under higher limits, and of early refusals. The fake network follows
//! the released rules.

use super::world::World;
use client::exit::Exit;
use protocol::{DAY_MS, Limits};

#[test]
fn time_sets_fuel_wall_time_and_expiry_also_over_a_job_file() {
    let world = World::new();
    let saved = "run @program.wasm --fuel 5G --wall 1s --timeout 1m --save @job.toml --dry-run";
    assert_eq!(world.run_polity(saved), Exit::Success);
    assert_eq!(world.run_polity("run @job.toml --time 8h -o @out"), Exit::Success);
    let (job, _) = world.polity.orders().remove(0);
    let fuel = 480_000_000_000_000;
    assert_eq!(job.limits, Limits { fuel, wall_ms: DAY_MS / 3, ..Limits::default() });
    assert_eq!(job.expires.since_ms(job.issued), 2 * DAY_MS);
}

#[test]
fn successes_under_limits_that_were_no_higher_are_reused() {
    let world = World::new();
    let ordered = |name: &str, options: &str| {
        world.write(&format!("in/{name}"), name.as_bytes());
        let run = format!("run @program.wasm --each @in/* -o @out {options}");
        assert_eq!(world.run_polity(&run), Exit::Success);
        assert_eq!(world.run_polity("verify @out"), Exit::Success);
        world.polity.orders().pop().unwrap().0.tasks
    };
    assert_eq!(ordered("c.csv", "--memory 64M"), 1);
    assert_eq!(ordered("a.csv", ""), 1);
    assert_eq!(ordered("b.csv", "--memory 2G --time 1h"), 1);
    assert_eq!(ordered("d.csv", "--memory 1G --time 2h"), 2, "b.csv had more memory");
}

#[test]
fn what_cannot_run_is_refused_before_an_order_and_by_a_dry_run() {
    let world = World::new();
    std::fs::File::create(world.path("huge")).unwrap().set_len(65 << 30).unwrap();
    for options in ["--each @huge", "--time 2d", "--output-limit 2G", "--memory 5G", "--fuel 0"] {
        for dry in ["", "--dry-run"] {
            let run = format!("run @program.wasm -o @out {options} {dry}");
            assert_eq!(world.run_polity(&run), Exit::Usage, "{run}");
        }
    }
    assert!(world.polity.orders().is_empty());
}
