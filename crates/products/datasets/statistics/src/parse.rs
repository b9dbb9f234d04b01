//! Reads the parts of a query as users write them. Each error says what to write instead.

use protocol::datasets::question::{
    Axis, Bins, BoundedColumn, Categories, Decimal, MAX_CELLS, RowFilter, Statistic,
};
use tables::{Date, DateForm, syntax};

const DEFAULT_BINS: u64 = 10;
const DEFAULT_QUANTILE_BINS: u64 = 100;
const QUARTILES: &str = "0.25,0.5,0.75";

/// Reads `age:0..110`.
pub fn bounded(text: &str) -> Result<BoundedColumn, String> {
    let advice = "write the column with the bounds of its values, such as age:0..110";
    let (column, range) = text.rsplit_once(':').ok_or(advice)?;
    let (low, high) = bounds(range).ok_or(advice)??;
    Ok(BoundedColumn { column: syntax::name(column), low, high })
}

/// Reads [`categories`] or [`bins`].
pub fn axis(text: &str) -> Result<Axis, String> {
    if syntax::find(text, &['=']).is_some() {
        categories(text).map(Axis::Categories)
    } else if text.contains(':') {
        bins(text).map(Axis::Bins)
    } else {
        Err("state the categories, such as stage=I,II,III, or the bins, such as age:0..110/10"
            .into())
    }
}

/// Reads `stage=I,II,III`. A backslash keeps a comma within a category.
pub fn categories(text: &str) -> Result<Categories, String> {
    let (column, values) = syntax::split_once(text, &['='])
        .ok_or("write the column with its values, such as died=1")?;
    list(&syntax::name(column), values)
}

/// Reads `age:0..110/10` with the width of a bin, `age:0,18,65,110` with all edges, or `age:0..110`.
pub fn bins(text: &str) -> Result<Bins, String> {
    bins_or(text, DEFAULT_BINS)
}

/// Reads bins, and levels such as `@0.1,0.9` after them.
pub fn quantiles(text: &str) -> Result<Statistic, String> {
    let stated = text.rsplit_once('@').filter(|(_, levels)| !levels.contains(':'));
    let (bins, levels) = stated.unwrap_or((text, QUARTILES));
    Ok(Statistic::Quantiles {
        bins: bins_or(bins, DEFAULT_QUANTILE_BINS)?,
        levels: numbers(levels)?,
    })
}

/// Reads `age>=65`, `admitted<2024-01-31`, `sex=F` or `stage!=I,II`.
pub fn filter(text: &str) -> Result<RowFilter, String> {
    let advice = "write one condition in quotes, such as 'age>=65', 'sex=F' or 'stage!=I,II'";
    let (column, rest) = text.split_at(syntax::find(text, &['<', '>', '=', '!']).ok_or(advice)?);
    let (operator, value) = rest.split_at(if rest[1..].starts_with('=') { 2 } else { 1 });
    let joins = [" and ", " or ", " AND ", " OR ", "&", "|", ","];
    let mut later = joins.iter().flat_map(|join| value.split(join).skip(1));
    if later.any(|part| part.trim().find(['<', '>', '=']).is_some_and(|at| at > 0)) {
        return Err("give each condition its own --where; a row must meet them all".into());
    }
    let column = syntax::name(column);
    if operator.starts_with(['<', '>']) && Date::is_in(value) {
        return period(column, operator, value);
    }
    let limit = value.trim().parse();
    Ok(match operator {
        "=" if value.starts_with(['<', '>']) => {
            return Err("write >= or <= to compare, or == before a category such as >50K".into());
        }
        "=" | "==" => RowFilter::OneOf(list(&column, value)?),
        "!=" => RowFilter::NoneOf(list(&column, value)?),
        "<" => RowFilter::Below { column, limit: limit? },
        "<=" => RowFilter::AtMost { column, limit: limit? },
        ">=" => RowFilter::AtLeast { column, limit: limit? },
        ">" => RowFilter::Above { column, limit: limit? },
        _ => return Err(advice.into()),
    })
}

fn period(column: String, operator: &str, value: &str) -> Result<RowFilter, String> {
    let day = Date::parse(value.trim_matches([' ', '"', '\'']), DateForm::Undeclared);
    let day = day.filter(|_| !value.contains(':'));
    let day = day.ok_or("write a day of the calendar like 2024-01-31, without a time")?;
    let date = if matches!(operator, "<=" | ">") { day.day_after() } else { day }.to_string();
    Ok(match operator.starts_with('<') {
        true => RowFilter::Before { column, date },
        false => RowFilter::Since { column, date },
    })
}

fn list(column: &str, values: &str) -> Result<Categories, String> {
    // Such a category would match no row, and the question would still cost its epsilon.
    if let Some(Ok(_)) = values.split('/').next().and_then(bounds) {
        return Err(
            "bins follow a colon, as in age:0..110/10, and filters compare, as in 'age>=65'".into(),
        );
    }
    let value = |value: &str| {
        let unquoted = |quote| value.trim().strip_prefix(quote)?.strip_suffix(quote);
        unquoted('"').or(unquoted('\'')).unwrap_or(value.trim()).replace('\0', ",")
    };
    let values = values.replace("\\,", "\0").split(',').map(value).collect();
    Ok(Categories { column: column.trim().into(), values })
}

fn bins_or(text: &str, default_count: u64) -> Result<Bins, String> {
    let advice = "write the column with its bins, such as age:0..110/10 or age:0,18,65,110";
    let (column, edges) = text.rsplit_once(':').ok_or(advice)?;
    let column = syntax::name(column);
    let (range, width) =
        edges.split_once('/').map_or((edges, None), |(range, width)| (range, Some(width)));
    let Some((low, high)) = bounds(range).transpose()? else {
        let edges = numbers(edges).ok().filter(|edges| edges.len() > 1).ok_or(advice)?;
        return Ok(Bins { column, edges });
    };
    let length = high.millionths().abs_diff(low.millionths());
    let width = match width {
        Some(width) => width.trim().parse::<Decimal>()?.millionths().try_into().unwrap_or(0),
        None => length.div_ceil(default_count),
    };
    if width == 0 {
        return Err("the width after the slash must be above 0".into());
    }
    let factor = length.div_ceil(width).div_ceil(MAX_CELLS as u64);
    if factor > 1 {
        let fitting = Decimal::from_millionths((width * factor) as i64);
        return Err(format!(
            "the width after the slash must give 1 to {MAX_CELLS} bins, as {low}..{high}/{fitting} does"
        ));
    }
    let edge = |at| Decimal::from_millionths(low.millionths().saturating_add_unsigned(at * width));
    Ok(Bins { column, edges: (0..length.div_ceil(width)).map(edge).chain([high]).collect() })
}

/// `None` if the text is not a range. With three dots, `0...5` would end at 0.5.
fn bounds(range: &str) -> Option<Result<(Decimal, Decimal), String>> {
    let (low, high) = range.split_once("..").filter(|_| !range.contains("..."))?;
    Some(match (low.trim().parse(), high.trim().parse()) {
        (Ok(low), Ok(high)) if low < high => Ok((low, high)),
        (Ok(_), Ok(_)) => Err("the lower bound must be below the upper one".into()),
        (Err(reason), _) | (_, Err(reason)) => Err(reason),
    })
}

fn numbers(text: &str) -> Result<Vec<Decimal>, String> {
    text.split(',').map(|number| number.trim().parse()).collect()
}
