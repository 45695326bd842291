//! Reads what a broker sends without a connection, for the fuzz targets.

use cairnlog_log::MessageView;

use super::{Answer, ConnectionId, Records};
use crate::protocol::remoting::{Request, receive};
use crate::replication::Sent;

/// The code of each answer in these frames, with the records of its body if it has valid ones. Ends
/// at the first frame that is malformed.
#[must_use]
pub fn answered(frames: &[u8]) -> Vec<(i64, Vec<MessageView>)> {
    let link = Sent::new(frames);
    let mut answers = Vec::new();
    while let Ok(Some(command)) = receive(&link) {
        let connection = ConnectionId::new();
        let mut answer = Answer { request: Request::Pop, command, from: "".into(), connection };
        drop((answer.refusal(), answer.json(), answer.number::<i64>("popTime")));
        let records = Records::parse(answer.take_body()).map(|mut records| {
            // The fields that a consumer changes must be inside each record.
            for index in 0..records.len() {
                let times = records.get(index).map_or(0, |record| record.reconsume_times());
                records.set_reconsume_times(index, times);
            }
            records.into_messages()
        });
        answers.push((answer.code(), records.unwrap_or_default()));
    }
    answers
}
