//! What the tests of the header, the library and the installation share.

use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use std::sync::OnceLock;

use engine::{ReadOutcome, Status};

/// The directory of this crate.
pub(crate) fn crate_directory() -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR"))
}

/// The root of the checkout.
pub(crate) fn root_directory() -> PathBuf {
    crate_directory().parent().unwrap().to_path_buf()
}

/// The committed header.
pub(crate) fn header_path() -> PathBuf {
    root_directory().join("include/cairnlog.h")
}

/// The text of the committed header.
pub(crate) fn committed_header() -> String {
    std::fs::read_to_string(header_path()).unwrap()
}

/// Whether expected files are to be written anew.
pub(crate) fn blessing() -> bool {
    std::env::var_os("BLESS").is_some_and(|value| value == "1")
}

/// Compares a committed file with what it should hold, or writes it when blessing.
pub(crate) fn compare_or_bless(path: &Path, expected: &str) {
    if blessing() {
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, expected).unwrap();
    }
    let committed = std::fs::read_to_string(path).unwrap_or_default();
    let difference = committed
        .lines()
        .zip(expected.lines())
        .enumerate()
        .find(|(_, (ours, theirs))| ours != theirs);
    assert!(
        committed == expected,
        "{} is not up to date, first difference {difference:?}; if the change is meant, write it \
         anew with BLESS=1",
        path.display(),
    );
}

/// The directory that holds the libraries of this build. A test does not link them, so building the
/// tests does not build them. This brings them up to date, unless `CAIRNLOG_TARGET` says that the
/// Makefile has done so. Cargo would wait for each other build that runs beside the tests.
pub(crate) fn library_directory() -> PathBuf {
    static BUILT: OnceLock<PathBuf> = OnceLock::new();
    let built = BUILT.get_or_init(|| {
        // The tests are in PROFILE/build/PACKAGE/HASH/out.
        let profile = std::env::current_exe().unwrap().ancestors().nth(5).unwrap().to_path_buf();
        if std::env::var_os("CAIRNLOG_TARGET").is_some() {
            return profile;
        }
        let mut build = Command::new(env!("CARGO"));
        build.arg("programs");
        build.arg("--target-dir").arg(profile.parent().unwrap()).current_dir(root_directory());
        if profile.ends_with("release") {
            build.arg("--release");
        }
        run(&mut build);
        profile
    });
    built.clone()
}

/// Runs a command and gives its output; fails the test with all of it if the command fails.
pub(crate) fn run(command: &mut Command) -> Output {
    let output = command.output().unwrap_or_else(|error| panic!("{command:?}: {error}"));
    assert!(
        output.status.success(),
        "{command:?} failed: {}\n{}{}",
        output.status,
        String::from_utf8_lossy(&output.stdout),
        String::from_utf8_lossy(&output.stderr),
    );
    output
}

/// Breaks a line before column 101. The next lines begin with `start`.
pub(crate) fn wrap(line: &str, start: &str) -> String {
    let mut wrapped = String::new();
    let mut column = 0;
    for word in line.split_inclusive(' ') {
        if column + word.trim_end().len() > 100 {
            wrapped.truncate(wrapped.trim_end().len());
            wrapped += "\n";
            wrapped += start;
            column = start.len();
        }
        wrapped += word;
        column += word.len();
    }
    wrapped
}

/// An entry of a list that the engine shares with all languages.
pub(crate) struct Number {
    pub(crate) number: i32,
    pub(crate) name: &'static str,
    pub(crate) text: &'static str,
}

pub(crate) fn statuses() -> Vec<Number> {
    let entry = |it: &Status| Number { number: it.code(), name: it.name(), text: it.text().trim() };
    Status::ALL.iter().map(entry).collect()
}

pub(crate) fn read_outcomes() -> Vec<Number> {
    let entry =
        |it: &ReadOutcome| Number { number: it.code(), name: it.name(), text: it.text().trim() };
    ReadOutcome::ALL.iter().map(entry).collect()
}
