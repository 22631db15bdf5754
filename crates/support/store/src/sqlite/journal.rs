//! The SQL that appends to the journal, Ostler's log of decisions and events, and queries it.

use crate::contract::{JournalEntry, JournalQuery, JournalRecord, MAX_QUERY_LIMIT, Order, Subject};
use ostler_model::{Timestamp, WorkloadId};
use rusqlite::{Connection, Row, Transaction, params};

/// Appends `entries`, and deletes all but the newest `keep` entries.
///
/// Sequence numbers have no gaps, so the deletion is a range at the start of the table, and its cost is proportional to
/// the number of entries appended.
pub(super) fn append(
    transaction: &Transaction<'_>,
    workload: &WorkloadId,
    entries: &[JournalEntry],
    keep: u32,
) -> rusqlite::Result<()> {
    if entries.is_empty() {
        return Ok(());
    }
    let mut insert = transaction.prepare_cached(
        "INSERT INTO journal (at_ms, workload, subject_kind, subject_id, code, message, data)
         VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7)",
    )?;
    for entry in entries {
        let message = entry.stored_message();
        let data = entry.stored_data();
        let Subject { kind, id } = &entry.subject;
        insert.execute(params![entry.at.0 as i64, workload.as_str(), kind, id, entry.code, message, data])?;
    }
    let newest = transaction.last_insert_rowid();
    transaction.prepare_cached("DELETE FROM journal WHERE seq <= ?1")?.execute([newest - i64::from(keep)])?;
    Ok(())
}

/// Runs a journal query. The conditions on the subject must agree with `is_about` in `contents.rs`: a pool also matches
/// its offerings (`POOL/OFFERING`) and its machines, a pod may be named without its namespace, and a node matches every
/// entry whose data names it.
pub(super) fn select(connection: &Connection, query: &JournalQuery) -> rusqlite::Result<Vec<JournalRecord>> {
    let direction = match query.order {
        Order::NewestFirst => "DESC",
        Order::OldestFirst => "ASC",
    };
    let mut statement = connection.prepare_cached(&format!(
        "SELECT seq, workload, at_ms, subject_kind, subject_id, code, message, data FROM journal
         WHERE seq > ?1 AND (?2 IS NULL OR workload = ?2) AND (?3 IS NULL OR subject_kind = ?3 AND subject_id = ?4
                OR ?3 = 'pool' AND subject_kind = 'pool' AND instr(subject_id, ?4 || '/') = 1
                OR ?3 = 'pod' AND subject_kind = 'pod' AND substr(subject_id, instr(subject_id, '/') + 1) = ?4
                OR ?3 = 'node' AND instr(data, '\"node\":\"' || ?4 || '\"')
                OR ?3 = 'pool' AND subject_kind = 'instance'
                   AND (instr(data, '\"pool\":\"' || ?4 || '\"') OR instr(data, '\"pool\":\"' || ?4 || '/')))
           AND at_ms >= ?5 AND (?6 IS NULL OR seq < ?6)
           AND (?7 IS NULL OR instr(lower(message), lower(?7)) OR instr(lower(code), lower(?7))
                OR instr(lower(subject_id), lower(?7)))
         ORDER BY seq {direction} LIMIT ?8"
    ))?;
    let rows = statement.query_map(
        params![
            query.after_seq as i64,
            query.workload.as_ref().map(WorkloadId::as_str),
            query.subject.as_ref().map(|subject| &subject.kind),
            query.subject.as_ref().map(|subject| &subject.id),
            query.since.map_or(0, |since| since.0 as i64),
            query.before_seq.map(|before| before as i64),
            query.text,
            query.limit.min(MAX_QUERY_LIMIT),
        ],
        record_from_row,
    )?;
    rows.collect()
}

fn record_from_row(row: &Row<'_>) -> rusqlite::Result<JournalRecord> {
    Ok(JournalRecord {
        seq: row.get::<_, i64>(0)? as u64,
        workload: WorkloadId::from(row.get::<_, String>(1)?),
        entry: JournalEntry {
            at: Timestamp(row.get::<_, i64>(2)? as u64),
            subject: Subject { kind: row.get(3)?, id: row.get(4)? },
            code: row.get(5)?,
            message: row.get(6)?,
            data: row.get(7)?,
        },
    })
}
