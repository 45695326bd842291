//! Shared code for the tests of the tool: runs the real binary, makes stores, sends signals.
#![allow(dead_code, reason = "no test file uses all of it")]

pub(crate) mod forms;

use std::collections::BTreeMap;
use std::fs;
use std::io::{Read, Write};
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};
use std::sync::LazyLock;
use std::time::{Duration, Instant};

use cairnlog::{Role, Store, StoreOptions};
pub(crate) use cairnlog_log::test_hooks::copy_directory;
use serde_json::Value;
use tempfile::TempDir;

/// The longest wait for something that must happen. Only a hang takes so long.
pub(crate) const PATIENCE: Duration = Duration::from_secs(60);
/// The same as a value of `--timeout`.
pub(crate) const PATIENCE_MS: &str = "60000";

/// The program that is tested. `make python-tool` names another one in `CAIRNLOG_TEST_TOOL`.
pub(crate) fn tool_path() -> &'static str {
    static OTHER: LazyLock<Option<String>> =
        LazyLock::new(|| std::env::var("CAIRNLOG_TEST_TOOL").ok());
    OTHER.as_deref().unwrap_or(env!("CARGO_BIN_EXE_cairnlog"))
}

pub(crate) fn cairnlog<I, S>(arguments: I) -> Command
where
    I: IntoIterator<Item = S>,
    S: AsRef<std::ffi::OsStr>,
{
    let mut command = Command::new(tool_path());
    command.args(arguments).stdin(Stdio::null());
    command
}

/// Opens a store as a program does that has it for itself.
pub(crate) fn held(store: &str) -> Store {
    let mut options = StoreOptions::default();
    options.segment_size_bytes = 64 << 10;
    Store::open(store, &options).unwrap()
}

/// Stores a body with the mark of zstd and without a check, as a broker does. The record must get
/// into the first log file.
pub(crate) fn append_unchecked(store: &str, message: cairnlog::Message<'_>) {
    const LAST_BYTE_OF_SYS_FLAG: u64 = 39;
    let mut options = StoreOptions::default();
    options.segment_size_bytes = 64 << 10;
    options.append_record_crc = false;
    let opened = Store::open(store, &options).unwrap();
    let placed = opened.append(&cairnlog::Message { sys_flag: 0x200, ..message }).unwrap();
    opened.close().unwrap();
    let file = Path::new(store).join("commitlog").join("0".repeat(20));
    flip(&file, placed.physical_offset.get() + LAST_BYTE_OF_SYS_FLAG, 1);
}

/// A zstd frame with a window of 128 KiB. Each of its blocks repeats the letter `a` 131072 times.
pub(crate) fn zstd_of_blocks(blocks: usize) -> Vec<u8> {
    let mut frame = vec![0x28, 0xB5, 0x2F, 0xFD, 0, 7 << 3];
    for left in (0..blocks).rev() {
        frame.extend([2 | u8::from(left == 0), 0, 0x10, b'a']);
    }
    frame
}

/// Opens a master on two free ports. Returns the address on which it answers requests.
pub(crate) fn open_master(path: &str) -> (Store, String) {
    let mut options = StoreOptions::default();
    options.segment_size_bytes = 64 * 1024;
    options.role = Role::AsyncMaster;
    loop {
        // Another program can take the port, or have the one before.
        let free = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap();
        options.ha_listen_port = free.port().into();
        match Store::open(path, &options) {
            Err(error) if error.to_string().contains("cannot listen") => {}
            opened => return (opened.unwrap(), format!("127.0.0.1:{}", free.port() - 1)),
        }
    }
}

/// Starts the tool with pipes for its input and its output.
pub(crate) fn spawn_piped<S: AsRef<std::ffi::OsStr>>(arguments: &[S]) -> Child {
    let mut command = cairnlog(arguments);
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap()
}

/// Checks that a command ends without an error when its output is closed early.
pub(crate) fn assert_ends_with_its_reader(command: &[&str]) {
    let mut child = spawn_piped(command);
    let mut output = child.stdout.take().unwrap();
    output.read_exact(&mut [0; 100]).unwrap();
    drop(output);
    let ended = child.wait_with_output().unwrap();
    assert_eq!(stderr(&ended), "", "{command:?}");
    assert_eq!(ended.status.code(), Some(0), "{command:?}");
}

/// Runs the tool with this input and waits for its end.
pub(crate) fn run_with_input(arguments: &[&str], input: &[u8]) -> Output {
    let mut child = spawn_piped(arguments);
    let mut stdin = child.stdin.take().unwrap();
    let input = input.to_vec();
    let writer = std::thread::spawn(move || {
        // A tool that ends early does not read all input.
        let _ = stdin.write_all(&input);
    });
    let output = child.wait_with_output().unwrap();
    writer.join().unwrap();
    output
}

/// Runs the tool without input.
pub(crate) fn run(arguments: &[&str]) -> Output {
    cairnlog(arguments).output().unwrap()
}

/// Standard output as text. Checks that the exit status is 0.
pub(crate) fn stdout_of(output: &Output) -> String {
    assert_eq!(output.status.code(), Some(0), "{}", stderr(output));
    String::from_utf8(output.stdout.clone()).unwrap()
}

pub(crate) fn stderr(output: &Output) -> String {
    String::from_utf8_lossy(&output.stderr).into_owned()
}

/// Checks the exit status. Also checks that standard error is one line `cairnlog: ...` that
/// contains these parts.
pub(crate) fn assert_fails(output: &Output, status: i32, parts: &[&str]) {
    let text = stderr(output);
    assert_eq!(output.status.code(), Some(status), "{text}");
    assert_eq!(text.lines().count(), 1, "{text}");
    assert!(text.starts_with("cairnlog: "), "{text}");
    for part in parts {
        assert!(text.contains(part), "no {part:?} in {text}");
    }
}

/// Checks that the next run has printed all but the lines that were read. macOS does not tell that
/// the last of them was read.
#[track_caller]
pub(crate) fn assert_rest(printed: &str, lines: &[String], read: usize) {
    let may_repeat = cfg!(any(target_os = "macos", cairnlog_portable));
    let has_repeated = may_repeat && printed == lines[read - 1..].concat();
    assert!(printed == lines[read..].concat() || has_repeated, "{printed}");
}

/// One JSON value per line.
pub(crate) fn json_lines(text: &[u8]) -> Vec<Value> {
    std::str::from_utf8(text)
        .unwrap()
        .lines()
        .map(|line| serde_json::from_str(line).unwrap())
        .collect()
}

/// A new directory, and the path of a store in it that does not exist yet.
pub(crate) fn new_store() -> (TempDir, String) {
    let directory = tempfile::tempdir().unwrap();
    let path = text(&directory.path().join("store"));
    (directory, path)
}

/// A path as text.
pub(crate) fn text(path: &Path) -> String {
    path.to_str().unwrap().to_owned()
}

/// Appends lines to a store of small files.
pub(crate) fn append_lines(store: &str, topic: &str, lines: &str) -> Output {
    let arguments = ["append", store, "-t", topic, "--segment-size", "64K"];
    let output = run_with_input(&arguments, lines.as_bytes());
    assert_eq!(output.status.code(), Some(0), "{}", stderr(&output));
    output
}

/// Appends long lines with these arguments of the tool, past the end of the first log file. After
/// each line, `next` must return it: this is what another process prints that follows the store.
pub(crate) fn append_while_followed<const N: usize>(
    arguments: [&str; N],
    count: usize,
    mut next: impl FnMut() -> String,
) {
    let mut writer =
        cairnlog(arguments).stdin(Stdio::piped()).stdout(Stdio::null()).spawn().unwrap();
    let mut input = writer.stdin.take().unwrap();
    for number in 0..count {
        let line = format!("{number} {}\n", "x".repeat(1000));
        input.write_all(line.as_bytes()).unwrap();
        assert_eq!(next(), line);
    }
    drop(input);
    writer.wait().unwrap();
}

pub(crate) fn records(store: &str) -> Vec<Value> {
    let output = run(&["inspect", store, "records", "--json"]);
    assert_eq!(output.status.code(), Some(0), "{}", stderr(&output));
    let mut lines = json_lines(&output.stdout);
    lines.retain(|line| line.get("blank").is_none());
    lines
}

pub(crate) fn fixtures() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../tests/fixtures")
}

/// The manifests of all fixtures, by fixture name.
pub(crate) fn manifests() -> BTreeMap<String, Value> {
    let all: BTreeMap<_, _> = fs::read_dir(fixtures())
        .unwrap()
        .map(|entry| entry.unwrap().path())
        .filter(|path| path.join("manifest.json").exists())
        .map(|path| {
            let name = text(Path::new(path.file_name().unwrap()));
            let manifest = fs::read_to_string(path.join("manifest.json")).unwrap();
            (name, serde_json::from_str(&manifest).unwrap())
        })
        .collect();
    assert!(all.len() >= 11, "fixtures are missing");
    all
}

/// The original store of a fixture. Do not change it.
pub(crate) fn fixture_store(name: &str) -> String {
    text(&fixtures().join(name).join("store"))
}

/// A copy of a fixture's store, which a test may change.
pub(crate) fn fixture_copy(name: &str) -> (TempDir, String) {
    let (directory, store) = new_store();
    copy_directory(Path::new(&fixture_store(name)), Path::new(&store));
    (directory, store)
}

/// Writes a `broker.conf` beside a copied fixture, with the file sizes of the fixture.
pub(crate) fn fixture_conf(name: &str, directory: &TempDir) -> String {
    let lines: Vec<String> = manifests()[name]["config"]
        .as_object()
        .unwrap()
        .iter()
        .map(|(name, value)| {
            let value = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
            format!("{name}={value}\n")
        })
        .collect();
    let path = directory.path().join("broker.conf");
    fs::write(&path, lines.concat()).unwrap();
    text(&path)
}

/// Writes a `broker.conf` with these lines into a directory, and returns its path.
pub(crate) fn conf_with(directory: &TempDir, lines: &str) -> String {
    let path = directory.path().join("broker.conf");
    fs::write(&path, lines).unwrap();
    text(&path)
}

/// Lines for `--conf`, with which an append does not time out on a slow machine.
pub(crate) const PATIENT: &str = "sync_flush_timeout_ms=60s\npage_cache_busy_timeout_ms=60s\n";

/// All paths below a directory, with content and modification time.
pub(crate) fn snapshot(
    directory: &Path,
) -> BTreeMap<PathBuf, Option<(Vec<u8>, std::time::SystemTime)>> {
    let mut found = BTreeMap::new();
    for entry in fs::read_dir(directory).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            found.extend(snapshot(&path));
            found.insert(path, None);
        } else {
            let modified = path.metadata().unwrap().modified().unwrap();
            found.insert(path.clone(), Some((fs::read(&path).unwrap(), modified)));
        }
    }
    found
}

/// Flips the bits of `mask` in one byte of a file.
pub(crate) fn flip(path: &Path, at: u64, mask: u8) {
    let mut bytes = fs::read(path).unwrap();
    bytes[usize::try_from(at).unwrap()] ^= mask;
    fs::write(path, bytes).unwrap();
}

/// Waits until `is_so` returns true. Fails after [`PATIENCE`].
pub(crate) fn wait_until(what: &str, mut is_so: impl FnMut() -> bool) {
    let started = Instant::now();
    while !is_so() {
        assert!(started.elapsed() < PATIENCE, "this did not happen: {what}");
        std::thread::sleep(Duration::from_millis(10));
    }
}

/// Sends the signal that Ctrl-C sends.
pub(crate) fn interrupt(child: &Child) {
    let pid = i32::try_from(child.id()).unwrap();
    let pid = rustix::process::Pid::from_raw(pid).unwrap();
    rustix::process::kill_process(pid, rustix::process::Signal::INT).unwrap();
}

/// One line of `--acks`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Ack {
    pub(crate) line: u64,
    pub(crate) physical_offset: u64,
    pub(crate) queue_id: i64,
    pub(crate) queue_offset: u64,
}

/// Reads acknowledgements. Fails if the last line is not complete.
pub(crate) fn acks(text: &str) -> Vec<Ack> {
    assert!(text.is_empty() || text.ends_with('\n'), "a torn line");
    text.lines()
        .map(|line| {
            let fields: Vec<u64> = line.split(' ').map(|f| f.parse().unwrap()).collect();
            let [line, physical_offset, queue_id, queue_offset] = fields[..] else {
                panic!("not four fields: {line}");
            };
            Ack { line, physical_offset, queue_id: i64::try_from(queue_id).unwrap(), queue_offset }
        })
        .collect()
}

/// Checks that each acknowledged line is in the store, complete, at the position that its
/// acknowledgement names.
pub(crate) fn assert_acknowledged_is_stored(store: &str, acks: &[Ack], lines: &[&str]) {
    let output = run(&["cat", store, "--json"]);
    let by_offset: BTreeMap<u64, Value> = json_lines(&output.stdout)
        .into_iter()
        .map(|message| (message["physical_offset"].as_u64().unwrap(), message))
        .collect();
    for ack in acks {
        let message = &by_offset[&ack.physical_offset];
        let index = usize::try_from(ack.line).unwrap() - 1;
        assert_eq!(message["body"], lines[index], "line {}", ack.line);
        assert_eq!(message["queue_id"], ack.queue_id);
        assert_eq!(message["queue_offset"], ack.queue_offset);
    }
}

/// Makes the log file that begins at a physical offset a file without pages.
pub(crate) fn empty_log_file(store: &str, start: u64, size_bytes: u64) {
    let path = format!("{store}/commitlog/{start:020}");
    fs::File::create(path).unwrap().set_len(size_bytes).unwrap();
}

/// Runs a script on a full tmpfs, and returns its output. There, `store` is a sparse copy of the
/// store, and `$0` is the tool. `None` if the test is not allowed to mount a file system.
pub(crate) fn on_full_disk(store: &str, script: &str) -> Option<String> {
    let disk = TempDir::new().unwrap();
    // The mount is in a separate namespace and disappears when the shell ends.
    let fill = r#"
        mount -t tmpfs -o size=2M none "$1" || exit 99
        cp -r --sparse=always "$2" "$1/store" && cd "$1" || exit 1
        cat /dev/zero > fill 2>&-"#;
    let output = Command::new("unshare")
        .args(["-rm", "sh", "-c", &format!("{fill}\n{script}"), tool_path()])
        .args([&text(disk.path()), store])
        .output()
        .ok()?;
    let is_refused = output.status.code() == Some(99) || stderr(&output).starts_with("unshare:");
    (!is_refused).then(|| stdout_of(&output))
}
