//! Searches, pages, and the choice of a version.

use crate::{OWNER, catalog_of, record, tagged};
use catalog::{Catalog, Query};
use protocol::catalog::{Entry, EntryType};

/// The names that a query finds, read in pages.
fn found(catalog: &Catalog, query: &str, limit: usize) -> Vec<String> {
    let query = query.parse().unwrap();
    let mut after = None;
    let mut names = Vec::new();
    loop {
        let page = catalog.search(&query, after.as_deref(), limit);
        assert!(page.entries.len() <= limit);
        names.extend(
            page.entries.iter().map(|it| it.key.to_string().split_once('/').unwrap().1.to_string()),
        );
        assert!(page.next.is_none() || page.next > after, "every page moves on");
        after = page.next;
        if after.is_none() {
            return names;
        }
    }
}

fn entry(entry_type: EntryType, tag: &str, metadata: &str) -> Option<Entry> {
    Some(Entry { entry_type, metadata: metadata.into(), ..tagged(tag)? })
}

#[test]
fn conditions_mean_what_they_say() {
    let catalog = catalog_of(&[
        record(1, "fit@1.2.0", 1, entry(EntryType::Program, "stable", "")),
        record(1, "fit@1.10.0", 1, entry(EntryType::Program, "new", r#"{"score":{"f1":0.93}}"#)),
        record(
            1,
            "os",
            1,
            entry(EntryType::Image, "a b", r#"{"version":"20.04","arch":["arm","x86"]}"#),
        ),
        record(
            1,
            "weather/2013",
            1,
            entry(EntryType::Dataset, "raw", r#"{"size":1073741825,"at":"2013-05-01"}"#),
        ),
        record(
            1,
            "weather/2014",
            1,
            entry(EntryType::Dataset, "raw", r#"{"size":1073741824,"at":"2014-05-01"}"#),
        ),
        record(1, "weather/gone", 1, entry(EntryType::Dataset, "raw", "")),
        record(2, "weather/gone", 2, None),
        record(1, ".signers/ci", 1, tagged("raw")),
    ]);
    for (query, expected) in [
        ("", "fit@1.2.0 fit@1.10.0 os weather/2013 weather/2014"),
        ("type=dataset size>1G", "weather/2013"),
        ("size>=1GiB size<=1024m", "weather/2014"),
        ("tag=raw at<2014-01", "weather/2013"),
        ("tag!=raw type!=programs", "os"),
        ("prefix=weather/ prefix=w", "weather/2013 weather/2014"),
        ("name=weather", ""),
        ("name=fit version=^1.3", "fit@1.10.0"),
        ("version<1.3", "fit@1.2.0"),
        ("score.f1>0.9", "fit@1.10.0"),
        (r#"metadata.version=20.04 arch=x86 tag="a b""#, "os"),
        ("prefix=.", ".signers/ci"),
        ("absent=1", ""),
    ] {
        for limit in [1, 100] {
            assert_eq!(found(&catalog, query, limit).join(" "), expected, "{query}");
        }
    }
    for query in [
        "type=thing",
        "=1",
        "a!b",
        "tag>a",
        "version=new",
        "version=latest",
        "weather",
        "prefix=a name=b",
        "a=\"b",
    ] {
        assert!(query.parse::<Query>().is_err(), "{query}");
    }
}

#[test]
fn pages_find_every_match_whichever_part_of_the_index_guides_them() {
    let name = |n: u64| format!("n{n:05}");
    let sized = |n: u64| {
        entry(
            EntryType::Free,
            &format!("t{}", n % 7),
            &format!(r#"{{"size":{}}}"#, n * 7_919 % 5_000),
        )
    };
    let records: Vec<_> = (0..5_000).map(|n| record(1, &name(n), 1, sized(n))).collect();
    let catalog = catalog_of(&records);
    for (query, holds) in [
        ("size<100", (|n| n * 7_919 % 5_000 < 100) as fn(u64) -> bool),
        ("size>=100 tag=t3", |n| n * 7_919 % 5_000 >= 100 && n % 7 == 3),
        ("size<2600 size>2500", |n| (2_501..2_600).contains(&(n * 7_919 % 5_000))),
        ("size>7 size<7 size>=7", |_| false),
        ("size>10 prefix=n01", |n| n * 7_919 % 5_000 > 10 && n / 1_000 == 1),
    ] {
        let expected: Vec<_> = (0..5_000).filter(|n| holds(*n)).map(name).collect();
        assert_eq!(found(&catalog, query, 37), expected, "{query}");
    }
}

#[test]
fn a_name_without_a_version_means_the_highest_release() {
    let versions = ["1.2.0", "1.10.0", "2.0.0-rc.1", "1.11.0"];
    let mut records: Vec<_> =
        versions.iter().map(|it| record(1, &format!("fit@{it}"), 1, tagged("x"))).collect();
    records.extend([record(1, "fit@1.11.0", 2, None), record(1, "fit2@9.0.0", 1, tagged("x"))]);
    let catalog = catalog_of(&records);
    let chosen = |choice: Option<&str>| {
        let choice = choice.map(|text| text.parse().unwrap());
        let found = catalog.choose(OWNER, &"fit".parse().unwrap(), choice.as_ref())?;
        Some(found.key.version.as_ref()?.to_string())
    };
    let expected = [Some("1.10.0"), Some("1.2.0"), Some("1.2.0"), Some("2.0.0-rc.1"), None];
    let choices = [None, Some("-1"), Some("~1.2"), Some("2.0.0-rc.1"), Some("^2")];
    assert_eq!(choices.map(chosen), expected.map(|it| it.map(String::from)));
}
