//! The id under which a consumer gets one message of a job that has several: `JOB-INDEX`.
//!
//! It shows the id of its job, so that calls on jobs need no record to find that.

use std::borrow::Cow;

use cairnlog_log::MessageView;

use crate::files::codec::properties::PROPERTY_ITEM;
use crate::types::offset::{PhysicalOffset, decode_offset_message_id, offset_message_id};

/// The index that the copy of a message had in its inner batch. 0 for any other message.
pub(crate) fn item_index(message: &MessageView) -> u64 {
    message.property(PROPERTY_ITEM).and_then(|index| index.parse().ok()).unwrap_or(0)
}

/// Whether this is the copy of one message of an inner batch.
pub(crate) fn is_item(message: &MessageView) -> bool {
    message.property(PROPERTY_ITEM).is_some()
}

/// The id of a job's message with an index. The first message has the id of the job.
pub(crate) fn item_id(job: String, index: u64) -> String {
    if index == 0 { job } else { format!("{job}-{index}") }
}

/// The id of the job to which an item belongs. Any other text comes back unchanged.
pub(crate) fn job_id_of(id: &str) -> &str {
    split(id).map_or(id, |(job, _)| job)
}

/// The id that reads give to an item. Any other text comes back unchanged.
pub(crate) fn message_id_of(id: &str) -> Cow<'_, str> {
    let of_item = split(id).and_then(|(job, index)| {
        let (host, first) = decode_offset_message_id(job)?;
        Some(offset_message_id(host, PhysicalOffset::new(first.get() + u64::from(index))))
    });
    of_item.map_or(Cow::Borrowed(id), Cow::Owned)
}

fn split(id: &str) -> Option<(&str, u32)> {
    let (job, index) = id.split_once('-')?;
    decode_offset_message_id(job).and(Some((job, index.parse().ok()?)))
}

#[cfg(test)]
mod tests {
    use super::*;

    const JOB: &str = "7F00000100002A9F00000000000000F8";

    #[test]
    fn an_item_leads_to_its_job_and_to_its_message() {
        assert_eq!(item_id(JOB.into(), 0), JOB);
        let item = item_id(JOB.into(), 10);
        assert_eq!(job_id_of(&item), JOB);
        assert_eq!(message_id_of(&item), "7F00000100002A9F0000000000000102");
    }

    #[test]
    fn other_texts_stay() {
        let row = "01020304-0506-7000-8000-000000000001";
        for text in [JOB, row, "order-1", &format!("{JOB}-"), &format!("{JOB}-1-2")] {
            assert_eq!((job_id_of(text), &*message_id_of(text)), (text, text));
        }
    }
}
