//! Jobs that commit together with the rows of the program's database.

use std::ffi::{c_char, c_void};

use engine::Outbox;

use crate::arguments::invalid;
use crate::boundary;
use crate::error::cairn_error;
use crate::message::{MessageParts, UseTopic, cairn_message};
use crate::statement::{cairn_sql_callback, runner};
use crate::status::cairn_status;
use crate::store::cairn_store;
use crate::text::cairn_str;

/// The size of the id of a row, with its final zero.
pub const CAIRN_OUTBOX_ID_SIZE: usize = 37;

/// A table in your database, whose rows become jobs. A job is appended if and only if its
/// transaction commits, and once. cairnlog makes the statements, and your callback runs them.
pub struct cairn_outbox {
    outbox: Outbox,
}

/// Describes an outbox. `dialect` is `sqlite`, `postgresql` or `mariadb`. An empty `table` means
/// `cairnlog_outbox`. Free it with `cairn_outbox_free`.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_outbox_new(
    dialect: cairn_str,
    table: cairn_str,
    out_outbox: *mut *mut cairn_outbox,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let out_outbox = require!(out out_outbox).clear();
        let table = text!(optional table, InvalidArgument).unwrap_or(Outbox::TABLE);
        let dialect = text!(dialect, InvalidArgument).parse()?;
        out_outbox.give(cairn_outbox { outbox: Outbox::new(dialect, table)? });
        Ok(())
    })
}

/// Calls `run` with the statements that create the tables if they are missing.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_outbox_create_tables(
    outbox: *const cairn_outbox,
    run: cairn_sql_callback,
    user_data: *mut c_void,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let outbox = require!(outbox);
        // SAFETY: the caller guarantees that the function may be called during this call.
        let run = unsafe { runner(run, user_data) }?;
        outbox.outbox.schema().iter().try_for_each(|statement| run(statement).map(drop))
    })
}

/// Checks a job, and calls `run` with the statement that inserts it. Run that inside your
/// transaction. The delay and the TTL of the job begin now.
///
/// `out_id` can be NULL. Otherwise it has room for `CAIRN_OUTBOX_ID_SIZE` bytes, and gets the id
/// that names the job once it is relayed. Fails like `cairn_store_append` for a wrong message.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_outbox_append(
    outbox: *const cairn_outbox,
    store: *mut cairn_store,
    message: *const cairn_message,
    run: cairn_sql_callback,
    user_data: *mut c_void,
    out_id: *mut c_char,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let outbox = require!(outbox);
        let store = require!(store);
        // SAFETY: the caller guarantees that this is null, or that the message and its data are
        // readable and do not change.
        let parts = unsafe { MessageParts::read(message, "message") }?;
        // SAFETY: the caller guarantees that the function may be called during this call.
        let run = unsafe { runner(run, user_data) }?;
        let inside = store.fence.enter_write()?;
        let writer = store.writer()?;
        let insert = |message: &engine::Message<'_>| outbox.outbox.insert(writer, message);
        // SAFETY: the caller guarantees that the message's data is readable during the call.
        let (id, statement) = unsafe { parts.with_message(UseTopic::Yes, insert) }?;
        drop(inside);
        run(&statement)?;
        let id = <[u8; CAIRN_OUTBOX_ID_SIZE]>::try_from([id.as_bytes(), b"\0"].concat());
        let id = id.map_err(|_| invalid("an id is too long"))?;
        let out_id = out_id.cast();
        if let Some(out_id) = optional!(out out_id) {
            out_id.set(id);
        }
        Ok(())
    })
}

/// Moves the committed rows to the store. `out_count` gets their number, and can be NULL. A row
/// that the store refuses stays, with its error. After a failure, the rows wait for the next call.
///
/// `run` must commit each statement, on a connection of its own. In PostgreSQL and MariaDB, give
/// that the isolation level `READ COMMITTED`. `run` must not close or free the store. Any number of
/// processes may do this at the same time, but with one `outbox` only one thread.
///
/// Gives `CAIRN_STATUS_INVALID_ARGUMENT` if the table belongs to another store.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_outbox_relay(
    outbox: *const cairn_outbox,
    store: *mut cairn_store,
    run: cairn_sql_callback,
    user_data: *mut c_void,
    out_count: *mut u64,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let outbox = require!(outbox);
        let store = require!(store);
        // SAFETY: the caller guarantees that the function may be called during this call.
        let run = unsafe { runner(run, user_data) }?;
        let _inside = store.fence.enter_write()?;
        let count = outbox.outbox.relay(store.writer()?, run)?;
        if let Some(out_count) = optional!(out out_count) {
            out_count.set(count);
        }
        Ok(())
    })
}

/// Returns how long to wait before the next `cairn_outbox_relay`: from 5 ms after a job, to 1000 in
/// a quiet time.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn cairn_outbox_pause_ms(outbox: *const cairn_outbox) -> u64 {
    value!(0, |outbox| outbox.outbox.pause().as_millis() as u64)
}

/// Counts the rows that wait and those that are refused, and gives the age of the oldest waiting
/// one. This reads the whole table.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_outbox_metrics(
    outbox: *const cairn_outbox,
    run: cairn_sql_callback,
    user_data: *mut c_void,
    out_waiting: *mut u64,
    out_refused: *mut u64,
    out_oldest_age_ms: *mut u64,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let outbox = require!(outbox);
        let out_oldest_age_ms = require!(out out_oldest_age_ms);
        let out_waiting = require!(out out_waiting);
        let out_refused = require!(out out_refused);
        // SAFETY: the caller guarantees that the function may be called during this call.
        let run = unsafe { runner(run, user_data) }?;
        let metrics = Outbox::metrics(&run(&outbox.outbox.metrics_query())?)?;
        out_waiting.set(metrics.waiting);
        out_refused.set(metrics.refused);
        out_oldest_age_ms.set(metrics.oldest_age.as_millis() as u64);
        Ok(())
    })
}

/// Frees an outbox.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn cairn_outbox_free(outbox: *mut cairn_outbox) {
    // SAFETY: the caller gives the same guarantee.
    unsafe { boundary::free(outbox) }
}
