//! The user of a connection from this machine, and what that user may read.
//!
//! No call asks the kernel whether another user may read a file, so this applies its rules.

use std::fs::{self, Metadata};
use std::io;
use std::net::SocketAddr;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use rustix::process::geteuid;

use super::{Kernel, Os};

const READ: u32 = 4;
const SEARCH: u32 = 1;

/// A user of this machine.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LocalUser {
    pub id: u32,
}

impl LocalUser {
    /// The user whose socket has connected from `peer` to `own`.
    pub fn of_connection(peer: SocketAddr, own: SocketAddr) -> io::Result<Self> {
        Os::tcp_user(peer, own).map(|id| Self { id })
    }

    /// Whether the user may read all these files and directories. A socket has no groups, so those
    /// of any process of the user will do.
    pub fn may_read(self, paths: &[&Path]) -> io::Result<bool> {
        if self.id == 0 || self.id == geteuid().as_raw() {
            return Ok(true);
        }
        let mut needs = Vec::new();
        for path in paths {
            let path = fs::canonicalize(path)?;
            needs.push((AccessList::of(&path)?, if path.is_dir() { READ | SEARCH } else { READ }));
            for directory in path.ancestors().skip(1) {
                needs.push((AccessList::of(directory)?, SEARCH));
            }
        }
        let may_read =
            |groups: &[u32]| needs.iter().all(|(list, bits)| list.allows(self.id, groups, *bits));
        let of_processes = Os::groups_of_processes(self.id);
        Ok(of_processes.iter().any(|it| may_read(it)) || of_processes.is_empty() && may_read(&[]))
    }
}

/// The permissions of a file: its mode, or its POSIX ACL.
#[derive(Debug)]
struct AccessList {
    /// Each id with its permission bits. The owner is the first user.
    users: Vec<(u32, u32)>,
    groups: Vec<(u32, u32)>,
    others: u32,
}

impl AccessList {
    fn of(path: &Path) -> io::Result<Self> {
        Ok(Self::new(&path.metadata()?, &Os::access_control_list(path)?))
    }

    /// `encoded` is empty, or has the form of `linux/posix_acl_xattr.h`.
    fn new(file: &Metadata, encoded: &[u8]) -> Self {
        const USER: u8 = 2;
        const OWNING_GROUP: u8 = 4;
        const GROUP: u8 = 8;
        // With an ACL, the group's bits in the mode limit all but the owner and the others.
        let [owner, mask, others] = [6, 3, 0].map(|shift| (file.mode() >> shift) & 7);
        let mut users = vec![(file.uid(), owner)];
        let mut groups = vec![(file.gid(), mask)];
        let (entries, _) = encoded.get(4..).unwrap_or_default().as_chunks::<8>();
        for &[tag, _, bits, _, id @ ..] in entries {
            let id = u32::from_le_bytes(id);
            let bits = u32::from(bits) & mask;
            match tag {
                USER => users.push((id, bits)),
                OWNING_GROUP => groups[0].1 = bits,
                GROUP => groups.push((id, bits)),
                _ => {}
            }
        }
        Self { users, groups, others }
    }

    fn allows(&self, user: u32, groups: &[u32], wanted: u32) -> bool {
        let suffice = |bits: u32| bits & wanted == wanted;
        if let Some((_, bits)) = self.users.iter().find(|(id, _)| *id == user) {
            return suffice(*bits);
        }
        let mut of_groups = self.groups.iter().filter(|(id, _)| groups.contains(id)).peekable();
        if of_groups.peek().is_none() {
            return suffice(self.others);
        }
        of_groups.any(|(_, bits)| suffice(*bits))
    }
}
