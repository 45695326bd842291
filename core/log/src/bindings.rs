//! All of the log that only the bindings and the tool may use, by purpose. Any version can change
//! it. The engine has these names in its module `bindings`, too.

// Appends from the buffers of another language.
pub use crate::append::Input;
pub use crate::files::codec::batch_encoder::{BatchEncoder, add_batch_item};
pub use crate::files::codec::batch_place::note_place;
pub use crate::files::codec::kept::Buffer;

// Reads a scan or a tail in steps, and waits between them.
pub use crate::commit_log::{BorrowedMessage, ReadAhead, ReadInto, Source, Taken};
pub use crate::runtime::step::{Call, Step};
pub use crate::runtime::wait::Wait;

// Shows a message in another language.
pub use crate::files::codec::properties::table::is_changed_by_delivery;
pub use crate::files::codec::{CopiedRecord, content_of};
pub use crate::files::mapped::Place;

// Takes options, durations and paths as text.
pub use crate::options::{OptionInfo, PropertiesFile, parse_duration};
pub use crate::sys::path_from_bytes;

// Passes on diagnostics and metrics.
pub use crate::runtime::diagnostics::{CRASHING_JOB, Diagnostic, DiagnosticSubscriber};
pub use crate::runtime::metrics::JobsInMinute;

// Wakes an event loop, and notices a fork.
pub use crate::sys::{Event, Origin};
