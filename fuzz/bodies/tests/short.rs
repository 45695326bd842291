//! Runs every target with the saved inputs, and with some thousand more that a generator makes from
//! them. `make fuzz-short` runs it, with the stable compiler.
//!
//! - `CAIRNLOG_SEED`: the seed of the generator. A failure names its seed, so that it can be
//!   repeated.
//! - `CAIRNLOG_FUZZ_INPUTS`: the number of generated inputs, in percent of the default.
#![allow(missing_docs, clippy::print_stdout, reason = "a test")]

use std::collections::BTreeMap;
use std::fmt::Write;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use cairnlog_fuzz_bodies::mutate::{Random, mutated};
use cairnlog_fuzz_bodies::{TARGETS, Target, abi, panics};

const SEED: u64 = 1;
/// If an input takes longer than this, it counts as a hang.
const MAX_TIME: Duration = Duration::from_secs(60);
/// The most memory of the whole process in KiB, because no input may make it use any amount of
/// memory.
const MAX_MEMORY_KIB: u64 = 1 << 20;
/// The name of the threads that run targets. They handle their own panics.
const OWN_THREADS: &str = "target";

/// The number of generated inputs for a target. It is lower for targets that open stores, because
/// these take a thousand times as long.
fn inputs(target: &str) -> u64 {
    let usual = match target {
        "recovery" | "queues" => 150,
        "abi" | "sharing" => 300,
        "state" => 10_000,
        _ => 40_000,
    };
    usual * number("CAIRNLOG_FUZZ_INPUTS", 100) / 100
}

fn number(variable: &str, otherwise: u64) -> u64 {
    let text = std::env::var(variable).ok().filter(|text| !text.is_empty());
    text.map_or(otherwise, |text| text.parse().expect("a number"))
}

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}

/// The inputs in a directory, with their paths.
fn kept(kind: &str, target: &str) -> BTreeMap<PathBuf, Vec<u8>> {
    let directory = root().join(kind).join(target);
    let Ok(entries) = std::fs::read_dir(&directory) else {
        return BTreeMap::new();
    };
    let paths = entries.map(|entry| entry.expect("an entry").path());
    let inputs = paths.filter(|path| path.extension().is_none_or(|ending| ending != "md"));
    inputs.map(|path| (path.clone(), std::fs::read(path).expect("an input"))).collect()
}

/// Checks that each input ends in time.
#[derive(Default)]
struct Watch {
    since: Mutex<BTreeMap<&'static str, (Instant, Vec<u8>)>>,
    ended: AtomicBool,
}

impl Watch {
    fn run(&self) {
        while !self.ended.load(Ordering::Relaxed) {
            std::thread::sleep(Duration::from_millis(200));
            for (target, (since, input)) in self.since.lock().expect("a lock").iter() {
                if since.elapsed() > MAX_TIME {
                    println!("{target} hangs: {}", save(target, input).display());
                    std::process::exit(1);
                }
            }
        }
    }
}

/// Saves an input that failed.
fn save(target: &str, input: &[u8]) -> PathBuf {
    let directory = root().join("artifacts").join(target);
    std::fs::create_dir_all(&directory).expect("a directory");
    let hash = input.iter().fold(0xCBF2_9CE4_8422_2325u64, |hash, byte| {
        (hash ^ u64::from(*byte)).wrapping_mul(0x100_0000_01B3)
    });
    let path = directory.join(format!("short-{hash:016x}"));
    std::fs::write(&path, input).expect("a file");
    path
}

/// Runs a target with an input. Returns the error if it fails.
fn run(watch: &Watch, (name, target): Target, input: &[u8]) -> Result<(), String> {
    watch.since.lock().expect("a lock").insert(name, (Instant::now(), input.to_vec()));
    let outcome = catch_unwind(AssertUnwindSafe(|| target(input)));
    watch.since.lock().expect("a lock").remove(name);
    let elsewhere = panics::take();
    match outcome {
        Ok(()) => elsewhere.map_or(Ok(()), Err),
        Err(_) => Err(panics::own()),
    }
}

/// Runs a target with all its inputs. Returns their number, or the first error.
fn run_all(watch: &Watch, target: Target, seed: u64) -> Result<u64, String> {
    let name = target.0;
    let seeds = kept("seeds", name);
    if seeds.is_empty() {
        return Err(format!("{name} has no seeds"));
    }
    let found = kept("found", name);
    for (path, input) in seeds.iter().chain(&found) {
        if let Err(what) = run(watch, target, input) {
            return Err(format!("{name} fails on {}: {what}", path.display()));
        }
    }
    let inputs: Vec<Vec<u8>> = seeds.values().chain(found.values()).cloned().collect();
    // Each target has its own generator, so that it gets the same inputs if it runs alone.
    let mut random = Random::new(
        name.bytes().fold(seed, |sum, byte| sum.wrapping_mul(31).wrapping_add(u64::from(byte))),
    );
    let made = self::inputs(name);
    for _ in 0..made {
        let input = mutated(&mut random, &inputs);
        if let Err(what) = run(watch, target, &input) {
            let path = save(name, &input);
            return Err(format!("{name} fails with seed {seed} on {}: {what}", path.display()));
        }
    }
    Ok(inputs.len() as u64 + made)
}

/// The most memory that this process has used at any time, in KiB.
fn memory_kib() -> Option<u64> {
    let status = std::fs::read_to_string("/proc/self/status").ok()?;
    let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:"))?;
    line.trim().strip_suffix("kB")?.trim().parse().ok()
}

#[test]
fn every_target_holds_over_kept_and_made_inputs() {
    let seed = number("CAIRNLOG_SEED", SEED);
    // The first call of the C ABI installs a panic hook, so make it before ours is installed.
    abi::run(&[]);
    panics::watch(OWN_THREADS);
    let watch = Watch::default();
    let (counts, failures) = (Mutex::new(BTreeMap::new()), Mutex::new(Vec::new()));
    // Panics on other threads can come only from targets that open stores. These targets run one
    // after the other, so that it is clear which one caused a panic.
    let opens = |target: &Target| ["abi", "queues", "recovery", "sharing"].contains(&target.0);
    let started = Instant::now();
    let work = |targets: Vec<Target>| {
        for target in targets {
            match run_all(&watch, target, seed) {
                Ok(count) => {
                    counts.lock().expect("a lock").insert(target.0, count);
                }
                Err(what) => failures.lock().expect("a lock").push(what),
            }
        }
    };
    let parts: [Vec<Target>; 2] = [
        TARGETS.into_iter().filter(|target| opens(target)).collect(),
        TARGETS.into_iter().filter(|target| !opens(target)).collect(),
    ];
    std::thread::scope(|scope| {
        let guard = scope.spawn(|| watch.run());
        let work = &work;
        let threads: Vec<_> = parts
            .into_iter()
            .map(|targets| {
                let named = std::thread::Builder::new().name(OWN_THREADS.to_owned());
                named.spawn_scoped(scope, move || work(targets)).expect("a thread")
            })
            .collect();
        let outcomes: Vec<_> = threads.into_iter().map(|thread| thread.join()).collect();
        watch.ended.store(true, Ordering::Relaxed);
        guard.join().expect("the watch");
        assert!(outcomes.iter().all(Result::is_ok), "{outcomes:?}");
    });
    panics::watch_no_more();
    let failures = failures.into_inner().expect("a lock");
    assert!(failures.is_empty(), "{}", failures.join("\n"));
    let memory = memory_kib();
    assert!(memory.is_none_or(|memory| memory < MAX_MEMORY_KIB), "{memory:?} KiB");
    let counts = counts.into_inner().expect("a lock");
    tell(seed, &counts, started.elapsed(), memory);
}

/// Prints the results and saves them beside the figures of the other commands.
fn tell(seed: u64, counts: &BTreeMap<&str, u64>, took: Duration, memory: Option<u64>) {
    let total: u64 = counts.values().sum();
    println!("fuzz: {total} inputs in {:.1} s, seed {seed}: {counts:?}", took.as_secs_f64());
    let mut json = format!("{{\n  \"seed\": {seed},\n  \"inputs\": {{");
    for (index, (target, count)) in counts.iter().enumerate() {
        let comma = if index > 0 { "," } else { "" };
        write!(json, "{comma}\n    \"{target}\": {count}").expect("text");
    }
    let (seconds, memory) = (took.as_secs_f64(), memory.unwrap_or(0));
    write!(json, "\n  }},\n  \"seconds\": {seconds:.1},\n  \"memory_kib\": {memory}\n}}\n")
        .expect("text");
    if let Some(directory) = std::env::var_os("CARGO_TARGET_DIR") {
        let path = PathBuf::from(directory).join("fuzz-short.json");
        std::fs::write(path, json).expect("a file");
    }
}
