//! What Linux tells about the users of sockets and processes, and about their permissions.

use std::fs::{self, File};
use std::io::{self, BufRead, BufReader};
use std::net::{IpAddr, SocketAddr};
use std::path::Path;

use rustix::io::Errno;

use super::super::avoiding_stdio;
use crate::sys::disk::IfExists;

/// A table can leave out a socket if another one goes while it is read.
const READINGS: usize = 3;
/// The limit for an extended attribute.
const MAX_ATTRIBUTE_BYTES: usize = 64 << 10;

pub(super) fn tcp_user(from: SocketAddr, to: SocketAddr) -> io::Result<u32> {
    let ends = [from, to].map(|end| Some((end.ip().to_canonical(), end.port())));
    // A socket of IPv6 can connect to an address of IPv4, as those of Java do.
    for name in ["tcp", "tcp6"].repeat(READINGS) {
        let open = || File::open(Path::new("/proc/thread-self/net").join(name));
        let Some(table) = avoiding_stdio(open).if_exists()? else { continue };
        for line in BufReader::new(table).lines() {
            let line = line?;
            let fields: Vec<_> = line.split_ascii_whitespace().collect();
            // A socket that its process has closed has no inode, and seems to belong to root.
            if let [_, local, remote, _, _, _, _, user, _, inode, ..] = fields[..]
                && [local, remote].map(address) == ends
                && inode != "0"
            {
                return user.parse().map_err(io::Error::other);
            }
        }
    }
    Err(io::Error::other("it has closed the connection, or /proc does not show its socket"))
}

/// Reads an address such as `0100007F:2AA0`. Each four bytes of it are one number of this machine.
fn address(text: &str) -> Option<(IpAddr, u16)> {
    let (host, port) = text.split_once(':')?;
    let word =
        |at: usize| u32::from_str_radix(host.get(at..at + 8)?, 16).ok().map(u32::to_ne_bytes);
    let host = match host.len() {
        8 => IpAddr::from(word(0)?),
        _ => {
            let bytes = [word(0)?, word(8)?, word(16)?, word(24)?];
            IpAddr::from(<[u8; 16]>::try_from(bytes.as_flattened()).ok()?)
        }
    };
    Some((host.to_canonical(), u16::from_str_radix(port, 16).ok()?))
}

pub(super) fn groups_of_processes(user: u32) -> Vec<Vec<u32>> {
    let groups_of = |entry: io::Result<fs::DirEntry>| {
        let entry = entry.ok()?;
        entry.file_name().to_str()?.parse::<u32>().ok()?;
        let status = avoiding_stdio(|| File::open(entry.path().join("status"))).ok()?;
        let lines = BufReader::new(status).split(b'\n').map_while(Result::ok);
        // The name of the program can have any bytes.
        let lines: Vec<_> = lines.filter_map(|line| String::from_utf8(line).ok()).collect();
        let ids = |name: &str| -> Option<Vec<u32>> {
            let ids = lines.iter().find_map(|line| line.strip_prefix(name))?;
            ids.split_ascii_whitespace().map(|id| id.parse().ok()).collect()
        };
        ids("Uid:").filter(|ids| *ids == [user; 4])?;
        // The first is the real group. The others can be those of a program with the setgid bit.
        let mut groups = ids("Groups:")?;
        groups.extend(ids("Gid:")?.first());
        Some(groups)
    };
    fs::read_dir("/proc").into_iter().flatten().filter_map(groups_of).collect()
}

pub(super) fn access_control_list(path: &Path) -> io::Result<Vec<u8>> {
    let mut list = vec![0; MAX_ATTRIBUTE_BYTES];
    match rustix::fs::getxattr(path, "system.posix_acl_access", &mut list[..]) {
        Ok(length) => list.truncate(length),
        Err(Errno::NODATA | Errno::NOTSUP) => list.clear(),
        Err(error) => return Err(error.into()),
    }
    Ok(list)
}
