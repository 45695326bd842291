//! The topics and groups on a command line.

use super::{Command, Consume, Work};
use crate::task_names::TypedNames;

impl Command {
    /// `None` for a command that takes neither topic nor group.
    pub(crate) fn typed_names(&mut self) -> Option<TypedNames<'_>> {
        let (dir, topics, group) = match self {
            Self::Append(it) => (&it.dir, Vec::from_iter(&mut it.topic), None),
            Self::Cat(it) => (&it.dir, Vec::from_iter(&mut it.topic), None),
            Self::Query(it) => (&it.dir, Vec::from_iter(&mut it.topic), None),
            Self::Delays(it) => (&it.dir, Vec::from_iter(&mut it.topic), None),
            Self::Cancel(it) => (&it.dir, vec![&mut it.topic], None),
            Self::Topics(it) => {
                (&it.dir, it.purge.iter_mut().chain(&mut it.delete).collect(), None)
            }
            Self::Groups(it) => (&it.dir, Vec::from_iter(&mut it.topic), it.group.as_mut()),
            Self::Jobs(it) => (&it.dir, Vec::from_iter(&mut it.topic), it.group.as_mut()),
            Self::Result(it) => (&it.dir, Vec::new(), Some(&mut it.group)),
            Self::Pause(it) | Self::Resume(it) => {
                (&it.dir, Vec::from_iter(&mut it.topic), Some(&mut it.group))
            }
            Self::Consume(Consume { member, .. }) | Self::Work(Work { member, .. }) => {
                (&member.dir, Vec::from_iter(&mut member.topics), Some(&mut member.group))
            }
            _ => return None,
        };
        Some(TypedNames { dir, topics, group })
    }
}
