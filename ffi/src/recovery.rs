//! The report of a recovery, or the plan for one.

use engine::{RecoveryReport, Store};

use crate::arguments::path_of;
use crate::boundary;
use crate::error::cairn_error;
use crate::log_results::cairn_recovery_report;
use crate::options::cairn_options;
use crate::status::cairn_status;
use crate::text::cairn_str;

/// What opening a store found and did.
pub struct cairn_recovery {
    report: RecoveryReport,
}

impl From<RecoveryReport> for cairn_recovery {
    fn from(report: RecoveryReport) -> Self {
        Self { report }
    }
}

/// Gives what opening a store would do. Only reads, takes no lock and changes nothing. `options`
/// can be NULL for all defaults. Fails like `cairn_store_open`.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_plan_recovery(
    path: cairn_str,
    options: *const cairn_options,
    out_recovery: *mut *mut cairn_recovery,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let out_recovery = require!(out out_recovery).clear();
        let path = path_of(bytes!(path))?;
        let options = cairn_options::engine_options(optional!(options));
        let report = Store::plan_recovery(&path, &options)?;
        out_recovery.give(cairn_recovery::from(report));
        Ok(())
    })
}

/// Gives the numbers of a recovery.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_recovery_get(
    recovery: *const cairn_recovery,
    out_report: *mut cairn_recovery_report,
) -> cairn_status {
    boundary!({
        let recovery = require!(recovery);
        let out_report = require!(struct out_report);
        out_report.write((&recovery.report).into());
        Ok(())
    })
}

/// Frees the result of `cairn_plan_recovery`, but not that of `cairn_store_recovery`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn cairn_recovery_free(recovery: *mut cairn_recovery) {
    // SAFETY: the caller gives the same guarantee.
    unsafe { boundary::free(recovery) }
}
