//! `followers`: lists the names under which programs scan the log, or deletes one.

use cairnlog::{FollowerInfo, Status, StoreOptions};
use serde::Serialize;

use crate::arguments::Followers;
use crate::failure::{Failure, Outcome, report};
use crate::open;
use crate::output::Output;

#[derive(Serialize)]
struct Row<'a> {
    name: &'a str,
    offset: u64,
    lag_bytes: u64,
    state: &'static str,
    topic: Option<&'a str>,
    selection: Option<&'a str>,
    problem: Option<&'a str>,
}

impl<'a> Row<'a> {
    fn of(follower: &'a FollowerInfo) -> Self {
        let state = match follower.problem.as_ref().map(cairnlog::Error::status) {
            Some(Status::OffsetOutOfRange) => "overtaken",
            Some(_) => "failed",
            None if follower.is_open => "open",
            None => "closed",
        };
        Self {
            name: &follower.name,
            offset: follower.offset.get(),
            lag_bytes: follower.lag_bytes,
            state,
            topic: follower.topic.as_deref(),
            selection: follower.selection.as_deref(),
            problem: follower.problem_text.as_deref(),
        }
    }
}

pub(crate) fn run(command: &Followers, options: &StoreOptions) -> Outcome {
    let reader = open::queues(&command.dir, options)?;
    if let Some(name) = &command.delete {
        if !reader.delete_follower(name)? {
            return Err(Failure::failed(name, "the store has no such name"));
        }
        report(&format!("deleted the name {name}"));
        return Ok(());
    }
    let followers = reader.followers()?;
    let mut output = Output::new();
    output.begin_table(command.json, "name offset lag_bytes state selection")?;
    followers.iter().try_for_each(|follower| output.row(&Row::of(follower)))?;
    output.flush()?;
    for problem in followers.iter().filter_map(|it| it.problem.as_ref()).filter(|_| !command.json) {
        report(&problem.to_string());
    }
    Ok(())
}
