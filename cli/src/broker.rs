//! Passes paths, names and files on to a broker of RocketMQ, for `handover` and `stock-slave`.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use crate::failure::{Failure, Outcome};
use crate::output::Output;

/// Characters that RocketMQ's start scripts interpret, because they pass on their arguments without
/// quotation marks.
const SPLIT_BY_SCRIPTS: [char; 4] = [' ', '*', '?', '['];

/// The absolute path of a directory, as text. Fails if a broker would read it as another path.
pub(crate) fn path_text(path: &Path) -> Result<String, Failure> {
    let path = std::path::absolute(path).map_err(|error| Failure::write(path.display(), &error))?;
    // This removes a slash at the end.
    let path: PathBuf = path.components().collect();
    let why = match path.to_str() {
        None => "it is not UTF-8",
        Some(text) if text.contains(',') => "a comma separates directories there",
        Some(text) if text.contains(char::is_control) => "it has a control character",
        Some(text) if text.ends_with(' ') => "it ends with a space",
        Some(text) => return Ok(text.to_owned()),
    };
    let why = format!("a broker cannot use this path, because {why}: rename the directory");
    Err(Failure::failed(path.display(), why))
}

/// Whether POP works with a broker of this name. Spaces and `@` separate the fields of its
/// receipts and acknowledgements, and the name is one of them.
pub(crate) fn is_usable_name(name: &str) -> bool {
    !name.is_empty() && !name.contains(|c: char| c.is_whitespace() || c.is_control() || c == '@')
}

/// The default name of the broker for a store, from the name of its directory.
pub(crate) fn name_of(store: &Path) -> String {
    let absolute = std::path::absolute(store).ok().filter(|path| path.file_name().is_some());
    let path = absolute.or_else(|| store.canonicalize().ok()).unwrap_or_default();
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let is_plain = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.');
    if !name.is_empty() && name.chars().all(is_plain) {
        return name.into_owned();
    }
    // The checksum keeps names apart, because each store of a cluster needs its own.
    let checksum = format!("{:08x}", crc32fast::hash(name.as_bytes()));
    let words = name.split(|c| !is_plain(c)).filter(|word| !word.is_empty());
    words.chain([checksum.as_str()]).collect::<Vec<_>>().join("-")
}

/// Prints the command that starts a program of RocketMQ with a file in a directory. `is_ascii` says
/// whether all paths of the program are ASCII. Java finds other paths only in a UTF-8 locale.
pub(crate) fn print_start(
    output: &mut Output,
    program: &str,
    directory: &str,
    file: &str,
    is_ascii: bool,
) -> Outcome {
    let quote = |text: &str| {
        shlex::try_quote(text).map(String::from).map_err(|error| Failure::failed(text, error))
    };
    let locale = if is_ascii { "" } else { "LC_ALL=C.UTF-8 " };
    output.line(format!("  {locale}{program} -c {}", quote(&format!("{directory}/{file}"))?))?;
    if directory.contains(SPLIT_BY_SCRIPTS) {
        output.line("  # RocketMQ's script may split or expand this path. Then use:")?;
        output.line(format!("  (cd {} && {locale}{program} -c {file})", quote(directory)?))?;
    }
    Ok(())
}

/// Writes a file durably and in one step. It keeps the owner and the permissions of the file that
/// it replaces, which may have passwords. A new file gets those of the store's checkpoint.
pub(crate) fn write(store: &Path, path: &Path, bytes: &[u8]) -> Outcome {
    let write = || {
        let new = with_suffix(path, "tmp");
        // A file of this name is the rest of an interrupted call. It could also be a link.
        let _ = fs::remove_file(&new);
        let file_at = |path: &Path| path.symlink_metadata().ok().filter(fs::Metadata::is_file);
        let model = file_at(path).or_else(|| file_at(&store.join("checkpoint")));
        let mut file = crate::sys::files::create_like(&new, model)?;
        file.write_all(bytes)?;
        file.sync_all()?;
        fs::rename(&new, path)?;
        path.parent().map_or(Ok(()), |directory| File::open(directory)?.sync_all())
    };
    write().map_err(|error: io::Error| Failure::write(path.display(), &error))
}

/// Writes a file as [`write`] does. Keeps an old file with other content under a name with a
/// number, and says so.
pub(crate) fn write_and_keep(
    output: &mut Output,
    store: &Path,
    path: &Path,
    bytes: &[u8],
) -> Outcome {
    if let Ok(old) = path.symlink_metadata() {
        let is_comparable = old.is_file() && old.len() == bytes.len() as u64;
        if is_comparable && fs::read(path).is_ok_and(|old| old == bytes) {
            return Ok(());
        }
        let kept = free_name(path);
        // With a link, the file exists at every moment. Not all file systems have links.
        fs::hard_link(path, &kept)
            .or_else(|_| {
                if old.is_file() {
                    fs::copy(path, &kept).map(drop)
                } else {
                    fs::rename(path, &kept)
                }
            })
            .map_err(|error| Failure::write(kept.display(), &error))?;
        output.line(format!("The earlier {} is now {}.", file_name(path), file_name(&kept)))?;
    }
    write(store, path, bytes)
}

/// The path with the first number at its end that no file has.
pub(crate) fn free_name(path: &Path) -> PathBuf {
    let mut names = (1_u64..).map(|number| with_suffix(path, number));
    names.find(|name| name.symlink_metadata().is_err()).unwrap_or_default()
}

/// The last part of a path.
pub(crate) fn file_name(path: &Path) -> String {
    path.file_name().unwrap_or_default().to_string_lossy().into_owned()
}

fn with_suffix(path: &Path, suffix: impl std::fmt::Display) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(format!(".{suffix}"));
    name.into()
}
