//! Bytes become lines, and tables become JSON objects.

use crate::support::assert_has;
use dataflow::decode_message;
use proptest::prelude::{any, prop, proptest};
use protocol::flow::{Format, LINE_BYTES};
use serde_json::Value;

/// The lines, and the reasons of the dead ones.
fn decode(bytes: impl AsRef<[u8]>, format: Format) -> (String, Vec<String>) {
    let decoded = decode_message(bytes.as_ref(), format, &mut None);
    let reasons = decoded.dead.into_iter().map(|dead| dead.reason).collect();
    (String::from_utf8(decoded.lines).unwrap(), reasons)
}

#[test]
fn lines_lose_a_byte_order_mark_and_carriage_returns_at_their_ends() {
    let (lines, dead) = decode("\u{feff}a\r\n\nb\rc\nä\r", Format::Lines);
    assert_eq!((lines.as_str(), dead.len()), ("a\n\nb\rc\nä\n", 0));
}

#[test]
fn only_the_line_that_is_not_text_is_rejected() {
    let (lines, dead) = decode(b"a\n\xff\nb\nc\0\nd", Format::Lines);
    assert_eq!((lines.as_str(), dead.len()), ("a\nb\nd\n", 2));
    assert_has(&dead[0], "not UTF-8");
    assert_has(&dead[1], "NUL");
}

#[test]
fn the_longest_line_passes_and_a_longer_one_dies() {
    let longest = "x".repeat(LINE_BYTES - 1);
    let (lines, dead) = decode(format!("{longest}\r\n{longest}y\nz"), Format::Lines);
    assert!(lines == format!("{longest}\nz\n"));
    assert_eq!(dead, ["The line is longer than 16 MiB."]);
}

#[test]
fn utf_16_is_refused_with_advice() {
    let (lines, dead) = decode(b"\xff\xfea\0\n\0b\0", Format::Lines);
    assert_eq!((lines.as_str(), dead.len()), ("", 1));
    assert_has(&dead[0], "iconv -f UTF-16");
}

#[test]
fn tables_of_all_dialects_give_the_same_objects() {
    for table in [
        "z,a\n1,\"x, y\"\n",
        "\u{feff}z;a\r\n1;x, y\r\n;\r\n",
        "\n\nz\ta\n\n1\tx, y",
        "sep=;\n\"z\";\"a\"\r\"1\";\"x, y\"\r",
        "z, a \n1,\"x, y\"",
    ] {
        assert_eq!(decode(table, Format::Csv), ("{\"z\":1,\"a\":\"x, y\"}\n".into(), vec![]));
    }
}

#[test]
fn a_cell_is_a_number_only_if_it_keeps_its_value() {
    let value = |cell: &str| decode(format!("a;b\n{cell};x\n"), Format::Csv).0;
    for number in ["0", "-1", "1.50", "2e3", "-0.1E-2", "0e0", "18446744073709551615"] {
        assert_eq!(value(number), format!("{{\"a\":{number},\"b\":\"x\"}}\n"));
    }
    let texts =
        ["", "007", "+1", "1.", ".5", "1,5", " 1", "-", "1e", "NaN", "0x1", "1.5.2", "0abc"];
    for text in texts.into_iter().chain(["12e4567", "1e-999", "18446744073709551616"]) {
        assert_eq!(value(text), format!("{{\"a\":\"{text}\",\"b\":\"x\"}}\n"));
    }
}

#[test]
fn a_bad_row_dies_alone() {
    let (lines, dead) =
        decode(b"a,b\n1\n1,2,3\n\"open,2\n3,\"4\"\n\xff,5\n6,7\" nail", Format::Csv);
    assert_eq!(lines, "{\"a\":3,\"b\":4}\n{\"a\":6,\"b\":\"7\\\" nail\"}\n");
    assert_eq!(dead.len(), 4);
    for (reason, wanted) in dead.iter().zip(["1 cells", "3 cells", "quoted cell", "not UTF-8"]) {
        assert_has(reason, wanted);
    }
}

#[test]
fn the_title_of_a_spreadsheet_is_not_its_header() {
    let (lines, dead) = decode("Report,,\n,,\na,b,c\n1,,\n", Format::Csv);
    assert_eq!((lines.as_str(), dead.len()), ("{\"a\":1,\"b\":\"\",\"c\":\"\"}\n", 1));
    assert_has(&dead[0], "title");
}

#[test]
fn comments_above_the_header_are_skipped_also_in_later_messages() {
    for comments in [
        "# Exported: today\n",
        "# Dahlem, Berlin\r\n\r\n#,\"open\n",
        "#height,51,m\n",
        "\"# Dahlem, Berlin\",\n,\n",
    ] {
        let (table, mut header) = (format!("{comments}a,2023\n#1,2\n"), None);
        for _ in 0..2 {
            let decoded = decode_message(table.as_bytes(), Format::Csv, &mut header);
            assert!(
                decoded.lines == b"{\"a\":\"#1\",\"2023\":2}\n" && decoded.dead.is_empty(),
                "{table}"
            );
        }
    }
}

#[test]
fn a_comment_that_could_be_the_header_is_dead() {
    let decoded = decode_message(b"# Place: Dahlem, Berlin\na,b\n1,2\n", Format::Csv, &mut None);
    assert_eq!(decoded.lines, b"{\"a\":1,\"b\":2}\n");
    assert_has(&decoded.dead[0].reason, "could be the header");
}

#[test]
fn a_header_may_begin_with_a_number_sign() {
    for (table, expected) in [
        ("#,name\n1,x\n", "#,name"),
        ("## made by hand\n#CHROM\tPOS\nchr1\t5\n", "#CHROM\tPOS"),
        ("# one, two\n# x, y\n-1,2\n", "# x, y"),
        ("# v\n1\n", "# v"),
        ("# x, y\n  1, 2\n", "# x, y"),
        ("#name, city\nAnn, Oslo\n", "#name, city"),
        ("#country,2023,2024\nNorway,1,2\n", "#country,2023,2024"),
        ("#country,2023\nNorway,1\n", "#country,2023"),
        ("#country,2023\n", "#country,2023"),
        ("#tag\nred\n", "#tag"),
        ("#a;b\n1,5;2,5\n", "#a;b"),
        ("#a,dc:title,\nx,y,\n", "#a,dc:title,"),
        ("#a,\"b\nc\"\nx,y\n", "#a,\"b\nc\""),
        ("#colour,n\n#fff,1\n", "#colour,n"),
    ] {
        let mut header = None;
        decode_message(table.as_bytes(), Format::Csv, &mut header);
        assert_eq!(header.as_deref(), Some(expected));
    }
}

#[test]
fn columns_without_a_name_of_their_own_get_one() {
    assert_eq!(decode(",a,a\n1,2,3", Format::Csv).0, "{\"column_1\":1,\"a\":2,\"a_3\":3}\n");
}

#[test]
fn later_messages_use_the_first_header_and_may_repeat_it() {
    let mut header = None;
    for (message, lines) in
        [("a;b", ""), ("1;2", "{\"a\":1,\"b\":2}\n"), ("a;b\r\n3;4", "{\"a\":3,\"b\":4}\n")]
    {
        assert_eq!(
            decode_message(message.as_bytes(), Format::Csv, &mut header).lines,
            lines.as_bytes()
        );
        assert_eq!(header.as_deref(), Some("a;b"));
    }
}

proptest! {
    #[test]
    fn quoted_cells_keep_their_text(cells in prop::collection::vec("x[a\",;\\\\\n\t\u{1}ä ]{0,8}", 2)) {
        let quoted: Vec<_> = cells.iter().map(|cell| format!("\"{}\"", cell.replace('"', "\"\""))).collect();
        let (line, _) = decode(format!("a,b\n{}\n", quoted.join(",")), Format::Csv);
        let object: Value = serde_json::from_str(&line).unwrap();
        assert_eq!(object, serde_json::json!({"a": cells[0], "b": cells[1]}));
    }

    #[test]
    fn any_bytes_give_valid_lines(
        bytes in prop::collection::vec(prop::sample::select(b"\",;\n\r\\a1e.-\0\xc3\xa4".to_vec()), 0..40),
        is_table in any::<bool>(),
    ) {
        let (lines, _) = decode(bytes, if is_table { Format::Csv } else { Format::Lines });
        assert!(!lines.contains('\0') && (lines.is_empty() || lines.ends_with('\n')));
        assert!(!is_table || lines.lines().all(|line| serde_json::from_str::<Value>(line).is_ok()));
    }
}
