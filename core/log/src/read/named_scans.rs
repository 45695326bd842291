//! The public methods for the names of scans.

use std::sync::Arc;

use super::{OnDamage, ReadableLog, ScanOptions};
use crate::commit_log::{Scan, check_is_border};
use crate::files::lock::wait_for_removal;
use crate::followers::{self, FollowerInfo, HeldName};
use crate::runtime::error::{Error, Result};
use crate::types::offset::PhysicalOffset;
use crate::types::status::Status;

impl ReadableLog {
    /// Lists the [names](ScanOptions::name) under which programs scan the log, in their order.
    ///
    /// # Errors
    ///
    /// - [`Status::Io`], [`Status::PermissionDenied`]: their directory cannot be read.
    pub fn followers(&self) -> Result<Vec<FollowerInfo>> {
        followers::list(self.files_now()?, &|| self.refresh_now())
    }

    /// Deletes a name, so that it no longer keeps log files. Returns false if there is none. This
    /// also works in a reader.
    ///
    /// # Errors
    ///
    /// - [`Status::InvalidArgument`]: no scan can have this name.
    /// - [`Status::StoreLocked`]: a scan holds it.
    /// - [`Status::Io`], [`Status::PermissionDenied`]: its file cannot be deleted.
    pub fn delete_follower(&self, name: &str) -> Result<bool> {
        HeldName::delete(self.files_now()?, name)
    }

    /// Lets other scans have the names that the scans of this store or reader hold.
    #[doc(hidden)]
    pub fn release_names(&self) {
        self.names.release();
    }

    /// Like [`Self::scan_unselected`], for options with a name.
    pub(super) fn scan_named(&self, name: &str, options: &ScanOptions<'_>) -> Result<Scan> {
        if options.reverse {
            let what = "a reverse scan cannot have a name, because a name follows the log";
            return Err(Error::new(Status::InvalidArgument, what));
        }
        let skips = options.on_damage == OnDamage::Skip;
        let selection = options.name_selection();
        let held = Arc::new(HeldName::take(self.files_now()?, name, selection, skips)?);
        self.refresh_now();
        let scan = match options.given_offset() {
            Some(from) => self.begin_name_at(&held, from, options)?,
            None => self.continue_name(&held, options)?,
        };
        self.names.add(&held);
        // A close that has come meanwhile has not released this name.
        self.check()?;
        Ok(scan)
    }

    fn continue_name(&self, held: &Arc<HeldName>, options: &ScanOptions<'_>) -> Result<Scan> {
        let Some(from) = held.committed()? else {
            return self.begin_name_at(held, options.initial_offset.unwrap_or_default(), options);
        };
        let scan = self.scan_holding(held, from, options)?;
        if scan.offset() > from {
            // 0 stands for the oldest message, but a name must not miss what was just removed.
            held.committed()?;
        }
        held.adopt_selection().map(|()| scan)
    }

    fn begin_name_at(
        &self,
        held: &Arc<HeldName>,
        from: PhysicalOffset,
        options: &ScanOptions<'_>,
    ) -> Result<Scan> {
        self.check_bookmark_of_scan(options)?;
        if !options.unpack {
            check_is_border(self.files_now()?, from)?;
        }
        loop {
            let scan = self.scan_holding(held, from, options)?;
            self.check_knows_durable()?;
            self.check_bookmark_of_scan(options)?;
            held.begin_at(&scan.positions().at(scan.offset().get())?)?;
            // A removal that has begun before does not know of this position.
            self.files_now()?.store_path.iter().for_each(|store_path| wait_for_removal(store_path));
            self.refresh_now();
            match held.committed() {
                Err(error) if error.status() == Status::OffsetOutOfRange && from.get() == 0 => {}
                committed => return committed.map(|_| scan),
            }
        }
    }

    /// Fails beside RocketMQ, which does not show how far its log is durable.
    fn check_knows_durable(&self) -> Result<()> {
        let end = self.written_by.durable_end();
        Arc::clone(&end).limit_when_known(u64::MAX);
        end.check()
    }

    fn scan_holding(
        &self,
        held: &Arc<HeldName>,
        from: PhysicalOffset,
        options: &ScanOptions<'_>,
    ) -> Result<Scan> {
        self.scan_unselected(&options.clone().holding(Arc::clone(held) as _, from))
    }
}
