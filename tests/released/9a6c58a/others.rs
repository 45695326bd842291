//! Names the documented items that this release has added, and that none of its tests, examples or
//! bindings uses. It is only compiled.

use cairnlog::*;

pub fn refuses(options: &StoreOptions) -> bool {
    match options.when_full {
        WhenFull::Delete => false,
        WhenFull::Refuse => true,
    }
}

pub fn appends(store: &Store, message: &Message<'_>, batch: &EncodedBatch<'_>, at: QueueOffset) {
    let _: Result<(AppendResult, Pending)> = store.begin_append_if(message, at);
    let _: Result<(AppendResult, Pending)> = store.begin_append_batch_if(batch, at);
}
