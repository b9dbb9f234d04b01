//! The sink that stores each line exactly once as a row of a PostgreSQL table.
//!
//! The table `polity_sinks` has the number of lines of each sink. Every transaction locks that row
//! first, and changes it together with the lines.

use super::{Delivery, Sink, check_correction, not_held, utc};
use crate::{Error, Part, error::excerpt, postgres_client};
use bytes::Bytes;
use futures::SinkExt;
use protocol::{Time, port::Answer};
use std::{io::Write, pin::pin, time::Duration};
use tokio::task::JoinSet;
use tokio_postgres::{Client, SimpleQueryMessage, SimpleQueryRow, error::SqlState};

const POSITIONS: &str = "polity_sinks";
const COLUMNS: &str = "flow text NOT NULL, flow_id text NOT NULL, sink text NOT NULL, line bigint \
                       NOT NULL, time timestamptz NOT NULL, data text NOT NULL";
const COLUMN_NAMES: &str = "flow, flow_id, sink, line, time, data";
/// PostgreSQL shortens longer names without an error.
const NAME_BYTES: usize = 63;
/// How long the server may take for one statement or one piece of a `COPY`.
const ANSWER_TIME: Duration = Duration::from_secs(30);
const PIECE_BYTES: usize = 256 << 10;
/// The settings are local to the transaction, so that they hold behind a connection pooler, too.
const BEGIN: &str = "BEGIN ISOLATION LEVEL READ COMMITTED; SET LOCAL lock_timeout = '3s'; \
                     SET LOCAL idle_in_transaction_session_timeout = '30s'; \
                     SELECT set_config('synchronous_commit', 'local', true) \
                     WHERE current_setting('synchronous_commit') = 'off'";
/// Ends the sessions of this same sink that have kept it waiting. No timeout of the server ends a
/// writer that has vanished in the middle of a `COPY`.
const END_OTHER_WRITERS: &str = "ROLLBACK; SELECT pg_terminate_backend(pid) FROM pg_stat_activity \
     WHERE application_name = current_setting('application_name') AND usename = session_user \
     AND datname = current_database() AND pid <> pg_backend_pid() \
     AND xact_start < now() - interval '3s'";

pub(super) struct PostgresSink {
    client: Client,
    _connection: JoinSet<()>,
    /// Quoted for SQL.
    table: String,
    positions: String,
    /// The condition for the rows of this sink, in both tables.
    own_rows: String,
    /// The first three columns in the text format of `COPY`.
    row_start: Vec<u8>,
    /// The same columns in SQL, if the table refuses `COPY`.
    insert_start: Option<String>,
    lines_held: u64,
}

/// A sink's row in `polity_sinks`.
struct Position {
    lines: u64,
    correction: u64,
}

impl PostgresSink {
    pub(super) fn check(url: &str, table: &str) -> Result<(), Error> {
        postgres_client::check_url(url).and(quote_tables(table)).map(drop)
    }

    pub(super) async fn open(url: &str, table: &str, part: &Part) -> Result<Self, Error> {
        let (table, positions) = quote_tables(table)?;
        let session_name = format!("polity {} {:08x}", part.flow_id, checksum(&part.name));
        let (client, task) = postgres_client::connect(url, &session_name, part).await?;
        let mut row_start = Vec::new();
        for column in [&part.flow, &part.flow_id, &part.name] {
            escape(column.as_bytes(), &mut row_start);
            row_start.push(b'\t');
        }
        let own_rows =
            format!("flow_id = {} AND sink = {}", literal(&part.flow_id), literal(&part.name));
        let mut sink = Self {
            client,
            _connection: task,
            table,
            positions,
            own_rows,
            row_start,
            insert_start: None,
            lines_held: 0,
        };
        sink.create_tables(part).await?;
        sink.lines_held = sink.begin().await?.lines;
        let refuses_copy = format!(
            "SELECT 1 FROM pg_class WHERE oid = to_regclass({}) \
             AND (relkind = 'v' OR row_security_active(oid))",
            literal(&sink.table)
        );
        sink.insert_start = sink.run(&refuses_copy).await?.map(|_| names_in_sql(part));
        // A statement without rows checks the columns and the right to insert.
        if sink.insert_start.is_some() {
            let (table, nulls) = (&sink.table, ["NULL"; 6].join(", "));
            sink.run(&format!("INSERT INTO {table} ({COLUMN_NAMES}) SELECT {nulls} WHERE false"))
                .await?;
        } else {
            sink.copy(&[]).await?;
        }
        sink.run("COMMIT").await?;
        Ok(sink)
    }

    async fn create_tables(&self, part: &Part) -> Result<(), Error> {
        let position_columns = "flow text NOT NULL, flow_id text, sink text, lines bigint NOT NULL, \
                                correction bigint NOT NULL, PRIMARY KEY (flow_id, sink)";
        let line_columns = format!("{COLUMNS}, PRIMARY KEY (flow_id, sink, line)");
        for (table, columns) in [(&self.positions, position_columns), (&self.table, &line_columns)]
        {
            // `IF NOT EXISTS` alone needs the right to create, and fails in a race.
            let missing = format!("SELECT 1 WHERE to_regclass({}) IS NULL", literal(table));
            if self.run(&missing).await?.is_some() {
                let lock = checksum(POSITIONS);
                self.run(&format!(
                    "{BEGIN}; SELECT pg_advisory_xact_lock({lock}); \
                     CREATE TABLE IF NOT EXISTS {table} ({columns}); COMMIT"
                ))
                .await?;
            }
        }
        let values = names_in_sql(part);
        let (positions, own_rows) = (&self.positions, &self.own_rows);
        let insert = format!(
            "INSERT INTO {positions} (flow, flow_id, sink, lines, correction) SELECT {values}, 0, 0 \
             WHERE NOT EXISTS (SELECT FROM {positions} WHERE {own_rows}) ON CONFLICT DO NOTHING"
        );
        self.run(&insert).await.map(drop)
    }

    /// Begins a transaction, and locks the position.
    async fn begin(&self) -> Result<Position, Error> {
        let (positions, own_rows) = (&self.positions, &self.own_rows);
        let lock = format!(
            "{BEGIN}; SELECT lines, correction FROM {positions} WHERE {own_rows} FOR UPDATE"
        );
        let first_try = async {
            match self.client.simple_query(&lock).await {
                Err(error) if error.code() == Some(&SqlState::LOCK_NOT_AVAILABLE) => Ok(None),
                result => result.map(Some),
            }
        };
        let row = match answer(first_try).await? {
            Some(messages) => last_row(messages),
            None => {
                self.run(END_OTHER_WRITERS).await?;
                self.run(&lock).await?
            }
        };
        let number = |column: &str| row.as_ref()?.try_get(column).ok()??.parse().ok();
        match (number("lines"), number("correction")) {
            (Some(lines), Some(correction)) => Ok(Position { lines, correction }),
            _ => Err(Error::Failed(format!(
                "The row of this sink in {positions} was deleted or changed. Restore it, or start the \
                 flow over."
            ))),
        }
    }

    async fn commit(&self, Position { lines, correction }: Position) -> Result<(), Error> {
        let (positions, own_rows) = (&self.positions, &self.own_rows);
        let update = format!(
            "UPDATE {positions} SET lines = {lines}, correction = {correction} WHERE {own_rows}; COMMIT"
        );
        // Deferred constraints and triggers see the rows only now.
        answer_to_rows(self.client.batch_execute(&update)).await
    }

    /// Adds rows in the open transaction, and commits it.
    async fn store(&self, batches: &[Delivery], position: Position) -> Result<(), Error> {
        match &self.insert_start {
            Some(start) => self.insert(start, batches).await?,
            None => self.copy(batches).await?,
        }
        self.commit(position).await
    }

    /// Literals take the type of their column, such as `jsonb`, as the texts of a `COPY` do.
    async fn insert(&self, start: &str, batches: &[Delivery]) -> Result<(), Error> {
        let last_line = batches.last().map(Delivery::last_line);
        let mut rows = String::new();
        for batch in batches {
            let time = utc(batch.time);
            for (number, line) in (batch.after + 1..).zip(batch.lines()) {
                let data = literal(&String::from_utf8_lossy(line));
                rows += &format!(",({start}, {number}, '{time}', {data})");
                if rows.len() >= PIECE_BYTES || Some(number) == last_line {
                    let insert = format!(
                        "INSERT INTO {} ({COLUMN_NAMES}) VALUES {}",
                        self.table,
                        &rows[1..]
                    );
                    answer_to_rows(self.client.batch_execute(&insert)).await?;
                    rows.clear();
                }
            }
        }
        Ok(())
    }

    /// The number of rows that an earlier sink of this name has left, and the time of the last one.
    async fn earlier_rows(&self) -> Result<Option<(u64, Time)>, Error> {
        let (table, own_rows) = (&self.table, &self.own_rows);
        let last = format!(
            "SELECT line, (extract(epoch FROM time::timestamptz) * 1000)::bigint, \
             (SELECT count(*) FROM {table} WHERE {own_rows}) \
             FROM {table} WHERE {own_rows} ORDER BY line DESC LIMIT 1"
        );
        let Some(row) = self.run(&last).await? else { return Ok(None) };
        match [0_usize, 1, 2].map(|column| row.get(column)?.parse::<u64>().ok()) {
            [Some(line), Some(ms), Some(count)] if line == count => Ok(Some((line, Time(ms)))),
            _ => Err(Error::Failed(format!(
                "{table} has some of the rows of an earlier sink of this name. Give the sink another \
                 name or table, or delete these rows."
            ))),
        }
    }

    async fn copy(&self, batches: &[Delivery]) -> Result<(), Error> {
        let copy = format!("COPY {} ({COLUMN_NAMES}) FROM STDIN", self.table);
        let mut rows = pin!(answer(self.client.copy_in::<_, Bytes>(&copy)).await?);
        let mut piece = Vec::new();
        for batch in batches {
            let time = utc(batch.time);
            for (number, line) in (batch.after + 1..).zip(batch.lines()) {
                piece.extend_from_slice(&self.row_start);
                write!(piece, "{number}\t{time}\t").expect("a vector takes all bytes");
                escape(line, &mut piece);
                piece.push(b'\n');
                if piece.len() >= PIECE_BYTES {
                    answer_to_rows(rows.send(std::mem::take(&mut piece).into())).await?;
                }
            }
        }
        answer_to_rows(rows.send(piece.into())).await?;
        answer_to_rows(rows.finish()).await.map(drop)
    }

    /// Runs statements, and returns the last row of their results.
    async fn run(&self, statements: &str) -> Result<Option<SimpleQueryRow>, Error> {
        answer(self.client.simple_query(statements)).await.map(last_row)
    }
}

impl Sink for PostgresSink {
    fn lines_held(&self) -> Option<u64> {
        Some(self.lines_held)
    }

    fn start_after(&mut self, lines: u64) -> Answer<'_, Result<Option<Time>, Error>> {
        Box::pin(async move {
            let (mut position, mut last_time) = (self.begin().await?, None);
            if lines == 0 {
                let (held, time) = self.earlier_rows().await?.unzip();
                (position, last_time) =
                    (Position { lines: held.unwrap_or(0), correction: 0 }, time);
            } else if position.lines == 0 {
                // Any other position stays: the new address may be that of a replica that is behind.
                position.lines = lines;
            }
            self.lines_held = position.lines;
            self.commit(position).await.map(|()| last_time)
        })
    }

    fn write<'a>(
        &'a mut self,
        batches: &'a [Delivery],
        correction: u64,
    ) -> Answer<'a, Result<(), Error>> {
        Box::pin(async move {
            let stored = self.begin().await?;
            check_correction(correction, stored.correction)?;
            let batches = not_held(batches, stored.lines)?;
            let lines = batches.last().map_or(stored.lines, Delivery::last_line);
            let result = self.store(&batches, Position { lines, correction }).await;
            if matches!(result, Err(Error::Rejected(_))) {
                self.run("ROLLBACK").await?;
            }
            result
        })
    }

    fn skip(&mut self, line: u64, correction: u64) -> Answer<'_, Result<(), Error>> {
        Box::pin(async move {
            let stored = self.begin().await?;
            check_correction(correction, stored.correction)?;
            // The next write reports a database that lacks earlier lines.
            let lines = if stored.lines + 1 == line { line } else { stored.lines };
            self.commit(Position { lines, correction }).await
        })
    }

    fn take_back(&mut self, kept_lines: u64, correction: u64) -> Answer<'_, Result<(), Error>> {
        Box::pin(async move {
            let stored = self.begin().await?;
            check_correction(correction, stored.correction)?;
            // A late retry must not delete the lines that have followed the correction.
            if correction == stored.correction {
                return self.commit(stored).await;
            }
            let (table, own_rows, lines) =
                (&self.table, &self.own_rows, kept_lines.min(stored.lines));
            let rows = format!("FROM {table} WHERE {own_rows} AND line > {lines}");
            self.run(&format!("DELETE {rows}")).await?;
            // Row-level security keeps rows without an error.
            if self.insert_start.is_some()
                && self.run(&format!("SELECT 1 {rows} LIMIT 1")).await?.is_some()
            {
                self.run("ROLLBACK").await?;
                return Err(Error::Failed(format!(
                    "{table} keeps rows that a correction takes back. Add a policy that lets the \
                     user delete them."
                )));
            }
            self.commit(Position { lines, correction }).await
        })
    }
}

/// The answer to a call whose duration and success depend on the lines.
async fn answer_to_rows<T>(
    call: impl Future<Output = Result<T, tokio_postgres::Error>>,
) -> Result<T, Error> {
    let late =
        |_| Error::TooSlow(format!("PostgreSQL has not stored the rows in {ANSWER_TIME:?}."));
    tokio::time::timeout(ANSWER_TIME, call).await.map_err(late)?.map_err(|error| {
        let Some(refusal) = error.as_db_error() else { return explain(&error) };
        let text = format!("PostgreSQL says: {}.", excerpt(refusal.message()));
        // Bad data, a constraint, a view's check, a size limit, or an exception of a trigger.
        let is_of_row =
            matches!(refusal.code().code().get(..2), Some("22" | "23" | "44" | "54" | "P0"));
        // A policy's refusal has the code of a missing privilege.
        if is_of_row || refusal.routine() == Some("ExecWithCheckOptions") {
            Error::Rejected(format!("{text} Change the table so that it takes the line."))
        } else if *refusal.code() == SqlState::QUERY_CANCELED {
            Error::TooSlow(text)
        } else {
            explain(&error)
        }
    })
}

/// The values of the columns `flow`, `flow_id` and `sink`.
fn names_in_sql(part: &Part) -> String {
    [&part.flow, &part.flow_id, &part.name].map(|text| literal(text)).join(", ")
}

fn last_row(messages: Vec<SimpleQueryMessage>) -> Option<SimpleQueryRow> {
    messages.into_iter().rev().find_map(|message| match message {
        SimpleQueryMessage::Row(row) => Some(row),
        _ => None,
    })
}

async fn answer<T>(
    call: impl Future<Output = Result<T, tokio_postgres::Error>>,
) -> Result<T, Error> {
    let late = |_| Error::Unavailable(format!("PostgreSQL has not answered in {ANSWER_TIME:?}."));
    tokio::time::timeout(ANSWER_TIME, call).await.map_err(late)?.map_err(|error| explain(&error))
}

fn explain(error: &tokio_postgres::Error) -> Error {
    let Some(refusal) = error.as_db_error() else {
        return Error::of_connection("The connection to PostgreSQL has failed", error);
    };
    let text = format!("PostgreSQL says: {}.", excerpt(refusal.message()));
    let code = refusal.code().code();
    // The first two characters are the class of the error (appendix A of PostgreSQL's manual).
    let advice = match code.get(..2).unwrap_or_default() {
        "3F" => "Create it, or correct the address of the sink.".into(),
        "42" if code == "42501" => format!(
            "Grant the user SELECT, INSERT and DELETE on the table and SELECT, INSERT and UPDATE on \
             {POSITIONS}, or CREATE on the schema if they are missing."
        ),
        "22" | "23" | "42" | "0A" => format!(
            "Name a table that does not exist yet, or one that takes every line in these columns: \
             {COLUMNS}."
        ),
        _ => return Error::Unavailable(text),
    };
    Error::Failed(format!("{text} {advice}"))
}

/// The table, and the table of positions in the same schema.
fn quote_tables(table: &str) -> Result<(String, String), Error> {
    let names: Vec<&str> = table.split('.').collect();
    let is_name = |name: &&str| (1..=NAME_BYTES).contains(&name.len()) && !name.contains('\0');
    let quote = |name: &str| format!("\"{}\"", name.replace('"', "\"\""));
    let (schema, name) = match names[..] {
        [name] => (String::new(), name),
        [schema, name] => (quote(schema) + ".", name),
        _ => (String::new(), POSITIONS),
    };
    if name == POSITIONS || !names.iter().all(is_name) {
        return Err(Error::Failed(format!(
            "{table:?} cannot be the table of a sink. Write TABLE or SCHEMA.TABLE, with names of at \
             most {NAME_BYTES} bytes other than {POSITIONS}."
        )));
    }
    Ok((schema.clone() + &quote(name), schema + POSITIONS))
}

fn literal(text: &str) -> String {
    format!("E'{}'", text.replace('\\', "\\\\").replace('\'', "''"))
}

fn checksum(text: &str) -> u32 {
    crc32fast::hash(text.as_bytes())
}

/// Writes a text without newlines as a column in the text format of `COPY`.
fn escape(mut text: &[u8], out: &mut Vec<u8>) {
    while let Some(at) = memchr::memchr3(b'\\', b'\t', b'\r', text) {
        out.extend_from_slice(&text[..at]);
        out.extend_from_slice(match text[at] {
            b'\t' => b"\\t",
            b'\r' => b"\\r",
            _ => b"\\\\",
        });
        text = &text[at + 1..];
    }
    out.extend_from_slice(text);
}
