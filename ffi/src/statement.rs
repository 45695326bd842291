//! The SQL that a program runs for an outbox.

use std::ffi::{CString, c_char, c_void};

use engine::{Error, Result, Row, SqlValue, Statement, Status};

use crate::arguments::null_argument;
use crate::error::cairn_error;
use crate::status::cairn_status;
use crate::text::{array, cairn_bytes};

/// A statement with its parameters. It exists only during a `cairn_sql_callback`.
pub struct cairn_statement {
    sql: CString,
    /// Each with whether it is binary.
    parameters: Vec<(Vec<u8>, bool)>,
    rows: Vec<Row>,
}

/// Runs a statement in your database, and gives each row that it returns to
/// `cairn_statement_add_row`. Returns false if that has failed. The call of cairnlog then gives
/// `CAIRN_STATUS_IO`.
pub type cairn_sql_callback =
    Option<unsafe extern "C" fn(statement: *mut cairn_statement, user_data: *mut c_void) -> bool>;

/// Returns a function that runs statements with a callback.
///
/// # Safety
///
/// - `run` may be called with `user_data` for as long as the result exists.
pub(crate) unsafe fn runner(
    run: cairn_sql_callback,
    user_data: *mut c_void,
) -> Result<impl Fn(&Statement) -> Result<Vec<Row>>> {
    let run = run.ok_or_else(|| null_argument("run"))?;
    Ok(move |statement: &Statement| {
        let parameter = |value: &SqlValue| match value {
            SqlValue::Bytes(bytes) => (bytes.clone(), true),
            SqlValue::Text(text) => (text.clone().into_bytes(), false),
            SqlValue::Integer(number) => (number.to_string().into_bytes(), false),
            SqlValue::Null => (Vec::new(), false),
        };
        let mut given = cairn_statement {
            sql: CString::new(&*statement.sql).unwrap_or_default(),
            parameters: statement.parameters.iter().map(parameter).collect(),
            rows: Vec::new(),
        };
        // SAFETY: the caller guarantees that the function may be called like this. The statement
        // lives until it returns.
        if unsafe { run(&raw mut given, user_data) } {
            Ok(given.rows)
        } else {
            Err(Error::new(Status::Io, "a statement of the outbox has failed"))
        }
    })
}

/// Returns the SQL, which has a `?` for each parameter and no other one.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn cairn_statement_sql(statement: *const cairn_statement) -> *const c_char {
    value!(c"".as_ptr(), |statement| statement.sql.as_ptr())
}

/// Returns the number of parameters.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn cairn_statement_parameter_count(
    statement: *const cairn_statement,
) -> usize {
    value!(0, |statement| statement.parameters.len())
}

/// Returns a parameter. `index` counts from 0. Numbers are decimal text.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn cairn_statement_parameter(
    statement: *const cairn_statement,
    index: usize,
) -> cairn_bytes {
    value!(cairn_bytes::of(&[]), |statement| cairn_bytes::of(&statement.parameters.get(index)?.0))
}

/// Returns whether to bind a parameter as a blob. Otherwise it is text in UTF-8.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn cairn_statement_is_binary(
    statement: *const cairn_statement,
    index: usize,
) -> bool {
    value!(false, |statement| statement.parameters.get(index)?.1)
}

/// Adds a row that the statement has returned, and copies its columns. Give numbers as decimal
/// text, and NULL as no bytes.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_statement_add_row(
    statement: *mut cairn_statement,
    columns: *const cairn_bytes,
    count: usize,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        // SAFETY: the caller guarantees that so many columns are readable.
        let columns = unsafe { array(columns, count, "columns") }?;
        let statement = require!(mut statement);
        let copy = |&column: &cairn_bytes| Ok(SqlValue::Bytes(bytes!(column).to_vec()));
        statement.rows.push(columns.iter().map(copy).collect::<Result<_>>()?);
        Ok(())
    })
}
