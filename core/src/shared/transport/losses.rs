//! Lets a test lose the answer to a request.

use std::cell::RefCell;

/// The number of a request, and what happens when its answer is lost.
type Loss = (u8, Box<dyn FnOnce()>);

thread_local! {
    /// The next answer that this thread loses.
    pub(crate) static NEXT_LOSS: RefCell<Option<Loss>> = const { RefCell::new(None) };
}

/// Whether the answer to a request that has just arrived counts as lost.
pub(super) fn loses_answer(request: &[u8]) -> bool {
    let is_it = |loss: &mut Loss| request.first() == Some(&loss.0);
    NEXT_LOSS.with_borrow_mut(|next| next.take_if(is_it)).map(|(_, then)| then()).is_some()
}
