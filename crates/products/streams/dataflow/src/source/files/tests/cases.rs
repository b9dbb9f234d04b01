//! What programs and people do to followed files, one case at a time.

use super::Rig;
use crate::{Loss, local::fingerprint, source::files::progress::FileId};
use serde_json::json;
use std::{
    fs::{self, File},
    io::Write,
    time::{Duration, SystemTime},
};

const LOG: &str = "logs/app.log";
const ALL: &str = "logs/app.log*";
const FIRST: &str = "logs/app.log.1";

fn begun(from: &'static str) -> Rig {
    let mut rig = Rig::new(from);
    rig.append(LOG, 100);
    rig.expect_all(0);
    rig
}

fn open_files(rig: &Rig) -> usize {
    let links = fs::read_dir("/proc/self/fd").unwrap().flatten();
    let logs = rig.path("logs");
    links.flat_map(|link| fs::read_link(link.path())).filter(|it| it.starts_with(&logs)).count()
}

#[test]
fn the_targets_of_links_are_rotated_as_by_the_kubelet() {
    let mut rig = Rig::new("logs/*.log");
    for pod in ["a", "b"] {
        rig.append(&format!("pods/{pod}/0.log"), 3);
        rig.link(&format!("logs/{pod}.log"), &format!("pods/{pod}/0.log"));
    }
    for round in 0..5 {
        rig.expect_all(0);
        if round % 2 == 1 {
            rig.halt();
        }
        for log in ["pods/a/0.log", "pods/b/0.log"] {
            rig.append(log, 3);
            rig.rename(log, &format!("{log}.20260131-12000{round}"));
            rig.append(log, 3);
        }
    }
    rig.expect_all(0);
}

#[test]
fn a_file_stays_open_wherever_it_goes_until_it_is_quiet() {
    let mut rig = begun(LOG);
    let writer = rig.writer(LOG);
    rig.rename(LOG, "far/away/app.log.1");
    rig.append(LOG, 2);
    rig.expect_all(0);
    rig.write(&writer, 2);
    rig.expect_all(0);
    rig.compress("far/away/app.log.1");
    rig.remove("far/away/app.log.1");
    rig.write(&writer, 2);
    rig.expect_all(0);
    rig.run(400);
    assert_eq!(open_files(&rig), 0);
    rig.append(LOG, 2);
    rig.expect_all(0);
}

#[test]
fn a_saved_file_resumes_even_if_the_source_sees_it_half_written() {
    for from in [LOG, ALL] {
        for way in ["rename", "copy", "overwrite", "remove"] {
            let mut rig = begun(from);
            match way {
                "rename" => rig.rename(LOG, "logs/app.log~"),
                "copy" => rig.copy(LOG, "logs/app.log.bak"),
                "remove" => rig.remove(LOG),
                _ => {}
            }
            let mut file = File::create(rig.path(LOG)).unwrap();
            for part in rig.written.clone().as_bytes().chunks(4_096) {
                rig.glance();
                file.write_all(part).unwrap();
            }
            rig.append(LOG, 1);
            rig.expect_all(0);
        }
    }
}

#[test]
fn a_bind_mount_over_other_files_resumes() {
    let mut rig = begun("logs");
    rig.run(400);
    rig.rename("logs", "far/away/disk");
    fs::create_dir_all(rig.path("logs/covered")).unwrap();
    rig.run(400);
    fs::remove_dir(rig.path("logs/covered")).unwrap();
    rig.rename("far/away/disk", "logs");
    rig.append(LOG, 2);
    rig.expect_all(0);
}

#[test]
fn a_remounted_disk_resumes() {
    for from in ["logs", "logs/*.log", LOG] {
        let mut rig = begun(from);
        rig.run(400);
        rig.rename("logs", "far/away/disk");
        fs::create_dir(rig.path("logs")).unwrap();
        rig.run(400);
        rig.halt();
        rig.run(400);
        rig.rename("far/away/disk", "logs");
        rig.append(LOG, 2);
        rig.expect_all(0);
    }
}

#[test]
fn a_disk_that_is_unmounted_during_a_pause_is_reported_and_resumed() {
    let mut rig = begun("logs");
    rig.halt();
    rig.rename("logs", "far/away/disk");
    fs::create_dir(rig.path("logs")).unwrap();
    rig.run(400);
    rig.rename("far/away/disk", "logs");
    rig.append(LOG, 2);
    rig.expect_all(1);
    assert!(rig.dead[0].contains("mount it again"), "{:?}", rig.dead);
}

#[test]
fn rotated_files_come_oldest_first_and_others_by_name() {
    for names in [
        ["app.log.10", "app.log.9", "app.log.1", "app.log"],
        ["app.log.11", "app.log.10", "app.log.2", "app.log.1"],
        ["app.log-20251231", "app.log-20260101", "app.log-20260102", "app.log"],
        ["app.3.log", "app.2.log", "app.1.log", "app.log"],
        ["app.2026-01-31.9.log", "app.2026-01-31.10.log", "app.2026-02-01.0.log", "app.log"],
        ["part.1", "part.2", "part.3", "part.4"],
    ] {
        let mut rig = Rig::new("logs");
        for name in names {
            rig.append(&format!("logs/{name}"), 3);
        }
        rig.compress(&format!("logs/{}", names[0]));
        rig.remove(&format!("logs/{}", names[0]));
        rig.expect_all(0);
    }
}

#[test]
fn equal_lines_of_other_files_and_other_days_all_count() {
    let mut rig = begun("logs");
    rig.copy(LOG, "logs/other.log");
    rig.rename(LOG, FIRST);
    rig.copy(FIRST, LOG);
    rig.written = rig.written.repeat(3);
    rig.expect_all(0);
}

#[test]
fn files_that_were_rotated_before_the_start_and_neighbours_stay_unread() {
    let mut rig = Rig::new(LOG);
    fs::write(rig.path(FIRST), "-1\n").unwrap();
    rig.append(LOG, 3);
    rig.expect_all(0);
    rig.halt();
    rig.rename(FIRST, "logs/app.log.2");
    rig.rename(LOG, FIRST);
    rig.append(LOG, 3);
    for name in ["logs/app.7.log", "logs/other/app.log", "logs/other/app.log.0"] {
        fs::write(rig.path(name), "-2\n").unwrap();
    }
    rig.expect_all(0);
}

#[test]
fn a_file_that_vanishes_during_a_halt_gives_one_dead_line() {
    let mut rig = begun(ALL);
    rig.halt();
    rig.remove(LOG);
    rig.append(LOG, 2);
    rig.expect_all(1);
    rig.halt();
    rig.run(400);
    rig.expect_all(1);
    assert!(Loss::in_position(&rig.position.unwrap()).unwrap().path.ends_with(LOG));
}

#[test]
fn lines_between_a_copy_and_the_truncation_give_a_dead_line_and_no_duplicates() {
    let mut rig = begun(ALL);
    rig.copy(LOG, "copy");
    rig.append(LOG, 2);
    rig.expect_all(0);
    rig.rename("copy", FIRST);
    rig.truncate(LOG);
    rig.append(LOG, 2);
    rig.expect_all(1);
}

#[test]
fn a_copy_that_the_source_saw_only_while_it_was_empty_gives_no_duplicates() {
    for from in [ALL, LOG] {
        let mut rig = begun(from);
        for copy in ["logs/app.log-20260101", "logs/app.log-20260102"] {
            rig.append(LOG, 10);
            rig.truncate(copy);
            rig.glance();
            rig.copy(LOG, copy);
            rig.truncate(LOG);
            rig.compress(copy);
            rig.remove(copy);
            rig.append(LOG, 1);
            rig.expect_all(0);
        }
    }
}

#[test]
fn the_hole_that_truncation_leaves_is_not_a_line() {
    let mut rig = Rig::new(LOG);
    let writer = File::create(rig.path(LOG)).unwrap();
    rig.write(&writer, 100);
    rig.expect_all(0);
    rig.copy(LOG, FIRST);
    rig.truncate(LOG);
    rig.write(&writer, 2);
    rig.expect_all(0);
}

#[test]
fn archives_that_cannot_be_unpacked_give_a_dead_line_each() {
    let mut rig = Rig::new(ALL);
    fs::write(rig.path("logs/app.log.3.xz"), b"\xfd7zXZ\0\n").unwrap();
    fs::write(rig.path("logs/app.log.2.gz"), b"\x1f\x8b\x08").unwrap();
    rig.writer("logs/app.log.2.gz").set_modified(std::time::UNIX_EPOCH).unwrap();
    rig.append(LOG, 2);
    rig.expect_all(2);
    rig.halt();
    rig.expect_all(2);
}

#[test]
fn a_large_archive_resumes_in_its_middle() {
    let mut rig = begun(LOG);
    rig.halt();
    rig.append(LOG, 5_000);
    rig.rename(LOG, FIRST);
    rig.compress(FIRST);
    rig.remove(FIRST);
    for _ in 0..3 {
        rig.step(50_000);
        rig.step(70_000);
        rig.halt();
    }
    rig.expect_all(0);
}

#[test]
fn many_files_take_few_descriptors_and_their_removal_is_no_loss() {
    let mut rig = begun("logs");
    let names: Vec<_> = (0..1_500).map(|number| format!("logs/{number:05}")).collect();
    names.iter().for_each(|name| rig.append(name, 1));
    rig.expect_all(0);
    assert!(open_files(&rig) <= 1_024);
    names.iter().for_each(|name| rig.remove(name));
    rig.run(400);
    rig.halt();
    rig.expect_all(0);
}

#[test]
fn a_position_of_f90a517_goes_on() {
    for (from, path) in [(LOG, LOG), (ALL, LOG), ("link", "link")] {
        for rotates in [false, true] {
            let mut rig = Rig::new(from);
            rig.append(LOG, 20);
            rig.link("link", LOG);
            let file = File::open(rig.path(LOG)).unwrap();
            let cursor = json!({
                "path": rig.path(path),
                "offset": 1_500,
                "fingerprint": fingerprint(&file, 1_500).unwrap(),
                "decoder": { "started": true },
            });
            let changes = json!([[FileId::of(&file.metadata().unwrap()), cursor]]);
            let position = json!({ "journal": 0, "journal_bytes": 0, "changes": changes });
            (rig.position, rig.lines) = (Some(position.to_string()), rig.written[..1_500].into());
            if rotates {
                rig.rename(LOG, FIRST);
                rig.compress(FIRST);
                rig.remove(FIRST);
            }
            rig.append(LOG, 2);
            rig.expect_all(0);
        }
    }
}

#[test]
fn an_export_that_differs_only_in_the_middle_is_not_a_copy() {
    let mut rig = Rig::new("exports");
    rig.append("exports/stock-20260131.txt", 100);
    let changed = rig.written.replace("000060", "999999");
    fs::write(rig.path("exports/stock.txt"), &changed).unwrap();
    rig.written += &changed;
    rig.expect_all(0);
}

const HOUR: Duration = Duration::from_secs(3_600);

#[test]
fn a_save_through_a_temporary_file_gives_no_duplicates() {
    for name in [
        "sedLKrv8o",
        "XXq2ErOM",
        "app.logAb3dEf",
        "app.log.Ab3dEf",
        "app.log___jb_tmp___",
        "#app.log#",
    ] {
        for halts in [false, true] {
            let (mut rig, draft) = (begun("logs"), format!("logs/{name}"));
            rig.copy(LOG, &draft);
            rig.append(&draft, 1);
            // The file stays fresh however slowly the test runs.
            rig.writer(&draft).set_modified(SystemTime::now() + HOUR).unwrap();
            if halts {
                rig.halt();
            }
            rig.glance();
            rig.rename(&draft, LOG);
            rig.expect_all(0);
        }
    }
}

#[test]
fn a_log_whose_name_looks_temporary_is_read() {
    let (log, now) = ("logs/sediments", SystemTime::now());
    for (from, modified, seconds) in
        [("logs", now - HOUR, 0), ("logs", now + HOUR, 60), (log, now + HOUR, 0)]
    {
        let mut rig = Rig::new(from);
        rig.append(log, 3);
        rig.writer(log).set_modified(modified).unwrap();
        rig.run(seconds);
        rig.expect_all(0);
        rig.halt();
        rig.append(log, 3);
        rig.expect_all(0);
    }
}

#[test]
fn an_old_file_stays_unread_when_the_kubelet_compresses_it() {
    let rotated = |round: u32| format!("{LOG}.20260131-12000{round}");
    let start = SystemTime::now() - 9 * HOUR;
    for halts in [false, true] {
        let mut rig = Rig::new(LOG);
        fs::write(rig.path(&rotated(0)), "-1\n").unwrap();
        rig.append(LOG, 3);
        for name in [rotated(0).as_str(), LOG] {
            rig.writer(name).set_modified(start).unwrap();
        }
        rig.expect_all(0);
        for round in 1..4 {
            let old = rotated(round - 1);
            rig.compress(&old);
            rig.writer(&format!("{old}.gz")).set_modified(start + round * HOUR).unwrap();
            rig.remove(&old);
            rig.rename(LOG, &rotated(round));
            rig.append(LOG, 3);
            if halts { rig.halt() } else { rig.expect_all(0) }
        }
        rig.expect_all(0);
    }
}
