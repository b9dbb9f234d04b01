//! Queries from rows to estimates: exact values, privacy loss, intervals and refusals.

use crate::{Error, Layout, Tally, parse, simulation::Generator};
use protocol::datasets::question::{Decimal, Query, Statistic};
use secure_sum::{Mode, Parameters, Sum};
use tables::Reader;

const HEADER: &str = "x,stage,time,died\n";
/// The odd bound lies between two units of the coarse grid, where rounding matters most.
const STATISTICS: [&str; 9] = [
    "count",
    "sum x:-20..70.004503",
    "sum time:0..60",
    "mean x:-20..70.004503",
    "variance x:-20..70.004503",
    "histogram stage=I,II",
    "crosstab died=0,1 x:0,30,60",
    "quantiles x:-20..80/5",
    "survival time:0..40/10 died=1",
];

/// Reads options such as `count; by sex=F,M`.
fn query(options: &str) -> Query {
    let mut query = Query::default();
    for option in options.split(';') {
        let words: Vec<_> = option.split_whitespace().collect();
        let (bounded, axis) =
            (|| parse::bounded(words[1]).unwrap(), |at: usize| parse::axis(words[at]).unwrap());
        match words[0] {
            "where" => query.filters.push(parse::filter(words[1]).unwrap()),
            "total" => query.min_total = Some(words[1].parse().unwrap()),
            "by" => query.group = Some(axis(1)),
            "epsilon" => query.epsilon = Some(words[1].parse().unwrap()),
            name => query.statistics.push(match name {
                "median" => Statistic::Median(parse::bins(words[1]).unwrap()),
                "summary" => Statistic::Summary(bounded()),
                "shares" => Statistic::Proportions(axis(1)),
                "curve" => Statistic::KaplanMeier {
                    time: parse::bins(words[1]).unwrap(),
                    event: parse::categories(words[2]).unwrap(),
                },
                "count" => Statistic::Count,
                "sum" => Statistic::Sum(bounded()),
                "mean" => Statistic::Mean(bounded()),
                "variance" => Statistic::Variance(bounded()),
                "histogram" => Statistic::Histogram(axis(1)),
                "crosstab" => Statistic::CrossTable { rows: axis(1), columns: axis(2) },
                "quantiles" => parse::quantiles(words[1]).unwrap(),
                _ => Statistic::Survival {
                    time: parse::bins(words[1]).unwrap(),
                    event: parse::categories(words[2]).unwrap(),
                },
            }),
        }
    }
    query
}

fn layout(options: &str) -> Layout {
    Layout::new(&query(options), false).unwrap()
}

fn tally(layout: &Layout, rows: &str, min_cell: u64) -> Result<Tally, Error> {
    layout.tally(Reader::new(format!("{HEADER}{rows}").as_bytes())?, min_cell)
}

fn totals(layout: &Layout, rows: &str) -> Vec<i128> {
    tally(layout, rows, 1).unwrap().values.into_iter().map(Into::into).collect()
}

fn random_rows(generator: &mut Generator, count: usize) -> String {
    let row = |_| {
        let x = (generator.below(120_000_000) as f64 / 1e6 - 30.0).to_string();
        let x = ["", "1e300", "-1e300"].get(generator.below(30)).copied().unwrap_or(&x);
        let (stage, died) = (
            ["I", "II", "III", "NA"][generator.below(4)],
            ["0", "1", "1.0", ""][generator.below(4)],
        );
        format!("{x},{stage},{},{died}\n", generator.below(70))
    };
    (0..count).map(row).collect()
}

#[test]
fn exact_answers_are_those_of_the_pooled_rows() {
    let layout = layout(
        "count; sum x:-10..10; mean x:-10..10; variance x:-10..10; histogram x:0..4/2; \
         quantiles time:0..8/4@0.5; crosstab stage=I died=1,0; survival time:0..6/2 died=1; where stage!=IV",
    );
    let sites = ["-4,I,2,1\n2,I,3,0\n7,IV,1,1\n", "4,II,4,TRUE\n99,I,7,1.0\nNA,II,,\n7,NA,1,1\n"];
    let [a, b] = sites.map(|rows| totals(&layout, rows));
    let pooled: Vec<_> = a.iter().zip(b).map(|(a, b)| a + b).collect();
    let expected = r#"statistic,column,group,cell,value,low,high
count,,,,5,,
sum,x,,,12,,
mean,x,,,3,,
n,x,,,4,,
variance,x,,,33.333333333333336,,
histogram,x,,"[0, 2)",0,,
histogram,x,,"[2, 4]",2,,
histogram,x,,(below),1,,
histogram,x,,(above),1,,
quantile,time,,0.5,4,,
crosstab,stage | died,,I | 1,2,,
crosstab,stage | died,,I | 0,1,,
crosstab,stage | died,,(other),1,,
survival,time,,2,0.75,,
survival,time,,4,0.5,,
survival,time,,6,0.5,,
"#;
    assert_eq!(layout.estimate(&pooled, 2, 2).unwrap().to_csv(), expected);
    assert!(layout.estimate(&pooled[1..], 2, 2).is_err());
}

#[test]
fn one_row_costs_at_most_epsilon_and_some_row_costs_all_of_it() {
    let mut generator = Generator(2);
    let all = STATISTICS.join(";");
    let grouped = format!("{all}; by stage=I,II; where time>5");
    let widest = "variance x:-1000000000000..1000000000000; sum x:-7..-3";
    for options in STATISTICS.into_iter().chain([&all, &grouped, widest, "median x:0..9/1"]) {
        for checked in [false, true] {
            let layout = Layout::new(&query(&format!("{options}; epsilon 0.7")), checked).unwrap();
            let (counters, mut worst) = (layout.counters(), 0.0_f64);
            for round in 0..60 {
                let rows = random_rows(&mut generator, 1 + round % 9);
                let person = if round % 4 == 0 {
                    "99,I,99,1\n".into()
                } else {
                    random_rows(&mut generator, 1)
                };
                let (without, with) = (totals(&layout, &rows), totals(&layout, &(person + &rows)));
                let losses =
                    counters.iter().zip(without.iter().zip(with)).map(|(counter, (a, b))| {
                        let scale = counter.noise.unwrap();
                        (a.abs_diff(b) * scale.denominator) as f64 / scale.numerator as f64
                    });
                worst = worst.max(losses.sum());
            }
            assert!((0.699..0.7 + 1e-14).contains(&worst), "{options}: {worst}");
            let mode = if checked { Mode::Checked } else { Mode::Proved };
            Sum::new(Parameters {
                mode,
                context: Vec::new(),
                counters,
                sites: 64,
                aggregators: 3,
                min_sites: 3,
            })
            .unwrap();
        }
    }
}

#[test]
fn intervals_cover_the_true_value_in_95_of_100_answers() {
    const ANSWERS: usize = 100;
    let mut generator = Generator(3);
    let rows = random_rows(&mut generator, 4000);
    for statistic in STATISTICS {
        // Each group gets the same true totals, and its own noise.
        let single = layout(&format!("{statistic}; epsilon 0.5"));
        let layout = layout(&format!("{statistic}; epsilon 0.5; by time:0..{ANSWERS}/1"));
        let exact = totals(&single, &rows);
        let truth = single.estimate(&exact, 1, 2).unwrap().rows;
        let noisy =
            layout.counters().into_iter().zip(exact.iter().cycle()).map(|(counter, total)| {
                let scale =
                    counter.noise.map(|it| it.numerator as f64 / it.denominator as f64).unwrap();
                let mut geometric = || {
                    (-scale * ((generator.below(1 << 30) + 1) as f64 / f64::from(1 << 30)).ln())
                        as i128
                };
                total + geometric() - geometric() + geometric() - geometric()
            });
        let answers = layout.estimate(&noisy.collect::<Vec<_>>(), 1, 2).unwrap().rows;
        let covered = answers
            .iter()
            .zip(truth.iter().cycle())
            .filter(|(it, truth)| (it.low..=it.high).contains(&truth.value));
        let share = covered.count() as f64 / answers.len() as f64;
        assert!((0.9..0.995).contains(&share), "{statistic}: {share}");
    }
}

#[test]
fn rounding_is_shown_where_it_matters() {
    let layout = layout("variance x:0..1000000000; variance x:-1000000000000..1000000000000");
    let rows = layout.estimate(&totals(&layout, "1,,,\n2,,,\n3,,,\n"), 1, 2).unwrap().rows;
    assert!(rows.iter().all(|row| (row.low.unwrap()..=row.high.unwrap()).contains(&1.0)));
    let huge = totals(&layout, &"1e12,,,\n-1e12,,,\n".repeat(500));
    let variance = layout.estimate(&huge, 1, 2).unwrap().rows[1].value.unwrap();
    assert!((variance * 0.999 / 1e24 - 1.0).abs() < 1e-9);
}

#[test]
fn any_totals_give_finite_ordered_estimates() {
    let (layout, mut generator) =
        (layout(&(STATISTICS.join(";") + "; epsilon 0.001")), Generator(4));
    for choices in [[0, 0, 0], [-5, 0, 9], [i128::MIN, 1, i128::MAX]] {
        let totals: Vec<_> =
            layout.counters().iter().map(|_| choices[generator.below(3)]).collect();
        for row in layout.estimate(&totals, 3, 2).unwrap().rows {
            let numbers = [row.low, row.value, row.high];
            assert!(
                numbers.is_sorted() && numbers.iter().flatten().all(|it| it.is_finite()),
                "{row:?}"
            );
        }
    }
}

#[test]
fn small_cells_and_their_complements_refuse_only_exact_answers() {
    let rows = "10,I,1,0\n20,II,1,0\n".repeat(5) + "90,II,-1,1\n";
    for options in [
        "count; where x>50",
        "count; where x<50",
        "count; by died=0",
        "count; by stage=I,II; where x!=10,90",
        "histogram died=0",
        "histogram x:0..50/50",
        "crosstab stage=I,II died=0,1",
        "survival time:0..2 died=1",
        "mean x:50..100",
        "sum time:-5..5",
    ] {
        assert!(
            matches!(tally(&layout(options), &rows, 5), Err(Error::SmallCell { .. })),
            "{options}"
        );
        assert!(
            tally(&layout(&format!("{options}; epsilon 1")), &rows, 5).unwrap().notes.is_empty()
        );
    }
    let notes = |options| tally(&layout(options), &format!("{rows},,1,1\n"), 5).unwrap().notes;
    assert!(notes("mean x:0..90; histogram stage=I,II,III").is_empty());
    assert_eq!(notes("mean x:15..99"), ["values of 'x' outside its bounds are clipped"]);
}

#[test]
fn a_refusal_is_the_same_whichever_rows_are_selected() {
    for (rows, cause) in [
        ("PLANTED,I,1,1\n2,II,1,1\n", "'x' that is not a plain number"),
        ("PLANTED,I\n", "fewer cells"),
        ("", "no rows"),
    ] {
        for filter in ["stage=I", "stage=II", "stage=III"] {
            let layout = layout(&format!("mean x:0..9; epsilon 1; where {filter}"));
            let message = tally(&layout, rows, 5).err().unwrap().to_string();
            assert!(
                message.contains(cause)
                    && !message.contains("PLANTED")
                    && !message.contains("line")
            );
        }
    }
}

#[test]
fn mistakes_in_a_question_are_refused_before_it_is_asked() {
    for (options, cause) in [
        ("count; epsilon 0", "epsilon"),
        ("summary x:0..9; epsilon 1", "exact"),
        ("curve time:0..9 died=1; by x:0..99/1", "at most 64"),
        ("histogram died=1,1.0", "twice"),
        ("histogram stage=I,", "needs a name"),
        ("histogram x:0,5,5", "each edge"),
        ("quantiles x:0..9@50", "between 0 and 1"),
        ("crosstab x:0..999/1 time:0..999/1", "fewer bins"),
    ] {
        assert!(
            Layout::new(&query(options), false).unwrap_err().to_string().contains(cause),
            "{options}"
        );
    }
    for axis in [
        "x",
        "x:5",
        "x:0-9",
        "x:0...5",
        "x:9..0",
        "x:0..9/0",
        "x:0..9/-1",
        "x:0..9/0.001",
        "x=0..9",
    ] {
        assert!(parse::axis(axis).is_err(), "{axis}");
    }
    for filter in ["x", "x!", "x=>5", "x>old", "sex=F and x>5", "sex=F,x>5"] {
        assert!(parse::filter(filter).is_err(), "{filter}");
    }
    assert_eq!(parse::categories(r"pay=<=50K, 'a\, b'").unwrap().values, ["<=50K", "a, b"]);
    for text in ["0", "100", "-0.000001", "1000000000000"] {
        assert_eq!(text.parse::<Decimal>().unwrap().to_string(), text);
    }
    for text in ["", ".", "0,5", "1e3", "0.0000001", "1000000000001"] {
        assert!(text.parse::<Decimal>().is_err(), "{text}");
    }
}

#[test]
fn a_refusal_does_not_depend_on_the_order_of_rows() {
    let layout = layout("sum x:0..1; sum stage:0..1; epsilon 1");
    let refusal = |rows| tally(&layout, rows, 1).err().unwrap().to_string();
    assert_eq!(refusal(",I,1,1\nyes,I,1,1\n"), refusal("yes,I,1,1\n,I,1,1\n"));
}

#[test]
fn shared_counters_do_not_allow_an_answer_of_any_size() {
    let query = query(&("quantiles x:0..100/1;".repeat(20) + "by time:0..100/1; epsilon 1"));
    assert!(matches!(Layout::new(&query, false), Err(Error::TooManyEstimates)));
}

#[test]
fn events_count_however_a_site_writes_them() {
    let count = |event: &str, yes: &str, no: &str| {
        totals(
            &layout(&format!("survival time:0..2/1 died={event}; epsilon 1")),
            &format!("1,I,1,{yes}\n1,I,2,{no}\n"),
        )
    };
    for (event, yes, no) in [
        ("1", "1.000", "0.000"),
        ("1", "1.0e+00", "0.0e+00"),
        ("1", "VRAI", "FAUX"),
        ("+", "+", "-"),
    ] {
        assert_eq!(count(event, yes, no), count("1", "1", "0"), "{yes}");
    }
}

#[test]
fn a_curve_whose_events_may_be_noise_has_a_note() {
    let notes = |options: &str, first_events: i128| {
        let layout = layout(&format!("survival time:0..2/1 {options}"));
        let mut totals = totals(&layout, &"1,I,1,1\n1,II,2,0\n".repeat(50));
        totals[0] += first_events;
        layout.estimate(&totals, 3, 2).unwrap().notes.join(" ")
    };
    assert!(notes("died=yes; epsilon 1", 5).contains("(died=yes) cannot be told from zero"));
    assert!(notes("died=yes", 0).contains("(died=yes) is zero"));
    assert!(notes("died=1; by stage=I,II; epsilon 1", 0).contains("in the group II cannot"));
    assert!(!notes("died=1; epsilon 1", 0).contains("number of events"));
}

/// The table of one site's rows.
fn table(options: &str, rows: &str, min_cell: u64) -> Result<String, Error> {
    let layout = layout(options);
    let totals = Vec::from_iter(tally(&layout, rows, min_cell)?.values.into_iter().map(i128::from));
    Ok(layout.estimate(&totals, 1, 2)?.to_csv())
}

#[test]
fn a_misread_table_is_reported_and_with_noise_only_to_the_operator() {
    let rows = "1,i,1,Yes\n2,II,2,No\n".repeat(6) + "999,II,-5,No\n";
    for (options, expected) in [
        ("survival x:0..3/1 died=yes", "no row has died=yes"),
        ("count; by died=yes,no", "no row has died=yes,no"),
        ("count; where died!=yes", "no row has died=yes"),
        ("crosstab died=Yes,No stage=I,II", "only some of stage=I,II"),
        ("mean x:0..300", "'x' outside its bounds"),
        ("median x:0..300/1", "'x' outside its bounds"),
        ("survival time:0..3/1 died=Yes", "'time' outside its bounds"),
    ] {
        let exact = tally(&layout(options), &rows, 5).unwrap();
        assert!(exact.notes[0].contains(expected), "{options}: {:?}", exact.notes);
        let noisy = tally(&layout(&format!("{options}; epsilon 1")), &rows, 5).unwrap();
        assert!(noisy.notes.is_empty());
        assert_eq!(noisy.operator_notes, exact.notes[..1]);
    }
}

#[test]
fn clipped_values_are_counted_without_a_small_cell() {
    let rows = "80,,,\n".repeat(9) + "999,,,\n999,,,\n";
    assert!(table("summary x:0..300", &rows, 1).unwrap().contains("clipped,x,,,2,"));
    assert!(table("summary x:0..300", &rows, 5).unwrap().contains("clipped,x,,at least,1,"));
    assert!(!table("summary x:0..999", &rows, 5).unwrap().contains("clipped"));
}

#[test]
fn day_0_has_its_own_step() {
    let rows = ",,0,1\n,,0,0\n,,1,1\n,,1,0\n,,2,1\n,,2,0\n".repeat(30);
    let curve = table("curve time:0..2/1 died=1", &rows, 5).unwrap();
    for step in ["0,0.8333333333,", "1,0.625,", "2,0.3125,"] {
        assert!(curve.contains(&format!("survival,time,,{step}")), "{curve}");
    }
    assert!(tally(&layout("curve time:0..2/1 died=1"), &rows, 5).unwrap().notes.is_empty());
}

#[test]
fn rare_values_and_a_missing_group_block_no_exact_answer() {
    let mut rows: String = (0..40).map(|at| format!("{},I,{at},{}\n", 50 + at, at % 2)).collect();
    rows += "104,I,99,1\n60,,1,1\n";
    for options in [
        "count",
        "quantiles x:0..110/5",
        "survival time:0..60/1 died=1",
        "median x:0..110/1",
        "curve time:0..60/1 died=1",
    ] {
        let layout = layout(&format!("{options}; by stage=I"));
        let tally = tally(&layout, &rows, 5).unwrap();
        let cells = &tally.values[..layout.parts[0].measure.cells()];
        assert_eq!(cells.iter().sum::<u64>(), 41);
        assert!(cells.iter().all(|rows| *rows == 0 || *rows >= 5), "{options}");
        assert_eq!(tally.notes.concat().contains("merged"), options != "count");
    }
    let shown = table("quantiles x:0..110/5; histogram x:0..110/5", &rows, 5);
    assert!(matches!(shown, Err(Error::SmallCell { .. })));
}

#[test]
fn a_small_cell_of_the_total_gives_no_table() {
    for options in [
        "count",
        "sum x:0..9",
        "summary x:0..9",
        "shares stage=I",
        "median x:0..9",
        "curve time:0..9 died=1",
    ] {
        let of = |rows| table(&format!("{options}; total 5"), &"1,I,1,1\n".repeat(rows), 1);
        assert!(matches!(of(4), Err(Error::SmallTotal { .. })), "{options}");
        assert!(of(5).is_ok(), "{options}");
    }
}

#[test]
fn tests_ignore_empty_groups_and_need_two_others() {
    let rows = random_rows(&mut Generator(6), 200);
    let p_values = |groups: &str| -> Vec<String> {
        let all = "summary x:0..70; shares died=0,1; median x:0..70/1; curve time:0..60/1 died=1";
        let table = table(&format!("{all}; by stage={groups}"), &rows, 1).unwrap();
        assert!(!table.contains("NaN") && !table.contains("inf"));
        table.lines().filter(|line| line.contains(",p,")).map(String::from).collect()
    };
    assert_eq!(p_values("I,II").len(), 4);
    assert_eq!(p_values("V,I,VI,II"), p_values("I,II"));
    assert!(p_values("I,V").is_empty() && p_values("V,VI").is_empty());
}

#[test]
fn the_askers_minimum_changes_nothing_at_a_site() {
    let rows = random_rows(&mut Generator(7), 60);
    let [low, high] = [5, 41].map(|total| {
        let layout = layout(&format!("summary x:0..70; median x:0..70/1; total {total}"));
        let tally = tally(&layout.merging(Some(5)), &rows, 1).unwrap();
        (tally.values, tally.notes)
    });
    assert!(low.1.concat().contains("at least 5 rows"));
    assert_eq!(low, high);
}

#[test]
fn mixed_spellings_other_codes_and_rounded_times_are_reported() {
    let curve = "curve time:0..3/1 died";
    for (options, rows, expected) in [
        ("dead", ",,1,dead\n,,2,Dead\n", "only in case"),
        ("1", ",,1,1\n,,2,2\n", "1 may mean censored"),
        ("0,1", ",,1,1\n,,2,0\n", "no row is censored"),
        ("1", ",,1.5,1\n,,2,0\n", "'time' are rounded"),
        ("1; by stage=I", ",I,1,1\n,II,2,0\n", "no group of 'stage'"),
    ] {
        let notes = tally(&layout(&format!("{curve}={options}")), rows, 1).unwrap().notes;
        assert!(notes.len() == 1 && notes[0].contains(expected), "{options}: {notes:?}");
    }
}

#[test]
fn notes_name_their_column_or_group() {
    let layout = layout("shares died=1; curve time:0..3/1 died=1; by stage=I,II,V");
    let totals = totals(&layout, ",I,1,1\n,II,1,1\n,II,2,0\n");
    let notes = layout.estimate(&totals, 1, 2).unwrap().notes.concat();
    for expected in ["'died' counts (other)", "'died' has an expected", "no rows in the group V"] {
        assert!(notes.contains(expected), "{notes}");
    }
    assert!(!notes.contains("number of events"));
}

#[test]
fn a_median_that_differs_from_that_of_r_has_a_note() {
    let layout = layout("curve time:0..60/1 died=1");
    let notes = |rows: &str| layout.estimate(&totals(&layout, rows), 1, 2).unwrap().notes;
    let rows = [1, 2, 3, 40, 50, 60].map(|time| format!(",,{time},1\n")).concat();
    let both = notes(&rows);
    assert!(both[0].contains("the midpoint, 21.5.") && both[1].contains("ends at 60"), "{both:?}");
    assert!(notes(&format!("{rows},,60,0\n")).is_empty());
}

#[test]
fn the_step_that_a_refusal_names_fits() {
    for (question, checked, step) in [
        ("curve time:0..4800/1 died=2; by stage=1,2,3,4", false, "/2"),
        ("curve time:0..4800/1 died=2; by stage=1,2,3,4", true, "/40"),
        ("count; median time:0..4800/1", true, "/5"),
    ] {
        let refusal = Layout::new(&query(question), checked).unwrap_err().to_string();
        assert!(refusal.contains(&format!("time:0..4800{step} fits")), "{refusal}");
        assert!(Layout::new(&query(&question.replace("/1", step)), checked).is_ok());
    }
    assert!(parse::bins("time:0..9000/1").unwrap_err().contains("0..9000/2"));
}
