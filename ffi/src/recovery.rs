//! The report of a recovery, or the plan for one.

use engine::{RecoveryReport, Store};

use crate::arguments::path_of;
use crate::boundary;
use crate::error::cairn_error;
use crate::open_struct::OpenStruct;
use crate::options::cairn_options;
use crate::status::cairn_status;
use crate::text::cairn_str;

/// What opening a store found and did.
pub struct cairn_recovery {
    report: RecoveryReport,
    set_aside: Option<Vec<u8>>,
}

impl From<RecoveryReport> for cairn_recovery {
    fn from(report: RecoveryReport) -> Self {
        let set_aside =
            report.set_aside.as_ref().map(|path| path.as_os_str().as_encoded_bytes().to_vec());
        Self { report, set_aside }
    }
}

/// The result of recovery, in numbers.
#[derive(Debug, Clone, Copy)]
#[repr(C)]
pub struct cairn_recovery_report {
    /// Set by `CAIRN_RECOVERY_REPORT_INIT`.
    pub struct_size: u32,
    /// 1 if there was no store before, otherwise 0.
    pub created: u32,
    /// 1 if the last use of the store ended with a clean shutdown, otherwise 0.
    pub clean_stop: u32,
    /// Always 0.
    pub reserved: u32,
    /// The number of log files.
    pub files: u64,
    /// The number of records that recovery read.
    pub records: u64,
    /// The physical offset at which the log begins.
    pub min_offset: i64,
    /// The physical offset after the last good record.
    pub end_offset: i64,
    /// The number of bytes that recovery removed from the end of the log, after copying them to
    /// `lost+found/`.
    pub bytes_set_aside: u64,
    /// The number of log files that recovery deleted after the end of the log.
    pub files_removed: u64,
    /// The duration in microseconds.
    pub duration_us: u64,
    /// The file in `lost+found/` with these bytes. Empty if there is none. Valid until you free the
    /// `cairn_recovery`.
    pub set_aside: cairn_str,
    /// What was wrong at the end of the log. Empty if nothing was. Valid until you free the
    /// `cairn_recovery`.
    pub damage: cairn_str,
}

// SAFETY: the struct has only numbers and raw pointers, without padding.
unsafe impl OpenStruct for cairn_recovery_report {
    const MIN_SIZE: usize = std::mem::offset_of!(cairn_recovery_report, files);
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
        let report = &recovery.report;
        out_report.write(cairn_recovery_report {
            struct_size: size_of::<cairn_recovery_report>() as u32,
            created: u32::from(report.created),
            clean_stop: u32::from(report.clean_stop),
            reserved: 0,
            files: report.files,
            records: report.records,
            min_offset: report.min_offset.to_i64(),
            end_offset: report.end_offset.to_i64(),
            bytes_set_aside: report.bytes_set_aside,
            files_removed: report.files_removed,
            duration_us: u64::try_from(report.duration.as_micros()).unwrap_or(u64::MAX),
            set_aside: recovery.set_aside.as_deref().map_or(cairn_str::ABSENT, cairn_str::of),
            damage: report
                .damage
                .as_ref()
                .map_or(cairn_str::ABSENT, |text| cairn_str::of(text.as_bytes())),
        });
        Ok(())
    })
}

/// Frees the result of `cairn_plan_recovery`, but not that of `cairn_store_recovery`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn cairn_recovery_free(recovery: *mut cairn_recovery) {
    // SAFETY: the caller gives the same guarantee.
    unsafe { boundary::free(recovery) }
}
