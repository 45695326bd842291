//! Moved messages.
//!
//! Under the rule `jobs`, retention appends the needed messages of the oldest log file again, and
//! then deletes the file (`retention/moving.rs`).
//!
//! | Message | Its copy goes to | The original |
//! |---|---|---|
//! | a ready or running job | the retry topic of each of its groups | is done for that group |
//! | a dead letter | the end of its queue | is done for its group |
//! | one that waits for a group | the end of its queue | is before the start of the queue |
//!
//! 1. **A moved job keeps its turn.** For each queue, the retry topic has a *queue of moved jobs*,
//!    which counts as the beginning of that queue. Members read it first (`state/moves.rs`). A
//!    group gets these jobs if it begins there or goes back there (`adoption.rs`).
//! 2. **A running job keeps its worker.** The group forwards its calls to the copy.
//! 3. **No consumer gets both copy and original.** Both change under the locks of the groups. If
//!    the process dies in between, the next opening ends the original (`recovery.rs`).
//!    So do a backup and a promotion, whose offsets are older than their log.
//! 4. **A move is no new message.** The other consumers of a queue pass a copy at its end
//!    (`repeats.rs`).
//! 5. **An orderly group keeps its order.** A queue and its moved jobs deliver as one queue. If the
//!    moved jobs must move again, all of them do, or none.
//!
//! Only this folder, `GroupState` and retention ask whether a job has moved. The rest asks about
//! the job itself (`record.rs`), and finds it through `backlog/selection.rs` and `lookup.rs`.

mod adoption;
mod bookmark;
pub(super) mod copies;
mod failures;
mod lookup;
mod own_queue;
pub(super) mod properties;
pub(crate) mod record;
mod recovery;
mod repeats;

pub(crate) use adoption::{MovedJobs, read_to_move};
pub(crate) use bookmark::Bookmark;
pub(crate) use failures::UnknownRetries;
pub(super) use lookup::newest_copy;
pub(crate) use own_queue::{append_to_own_queue, return_to_topic};
pub(crate) use repeats::{Missed, drop_repeats, queue_offsets};
