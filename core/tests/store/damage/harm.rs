//! What happens to one file of a store.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::PathBuf;

use proptest::prelude::RngExt;
use proptest::test_runner::TestRng;

use super::scene::{SEGMENT, Scene};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    FlipBit(u8),
    /// So many bytes become zero.
    Zero(u64),
    Shorten,
    Delete,
    /// An older copy takes its place.
    PutBack,
}

#[derive(Debug)]
pub(super) struct Harm {
    /// The file, relative to the store.
    path: PathBuf,
    /// The position in the file.
    at: u64,
    pub(super) kind: Kind,
}

impl Harm {
    /// Harms the log in half of all cases. The other directories and files have equal chances.
    pub(super) fn choose(scene: &Scene, random: &mut TestRng) -> Self {
        if random.random_ratio(1, 6) {
            return Self::put_back(scene, random);
        }
        let mut parts = BTreeMap::<_, Vec<_>>::new();
        for (path, file) in &scene.files {
            let part = parts.entry(path.iter().next().unwrap()).or_default();
            part.push((path.clone(), file.used.len()));
        }
        let log = parts.remove(std::ffi::OsStr::new("commitlog")).unwrap();
        let is_in_log = random.random();
        let other = parts.values().nth(random.random_range(0..parts.len())).unwrap();
        let files = if is_in_log { &log } else { other };
        let (path, used) = files[random.random_range(0..files.len())].clone();
        let kind = match random.random_range(0..10) {
            0..4 => Kind::FlipBit(random.random_range(0..8)),
            4..6 => Kind::Zero([8, 512, 4096, SEGMENT][random.random_range(0..4)]),
            6..8 => Kind::Shorten,
            _ => Kind::Delete,
        };
        let mut harm = Self { path, at: random.random_range(0..used.max(1)) as u64, kind };
        // Most bytes of the log are bodies, but readers depend on the headers.
        if let Some(Range { start, .. }) = harm.log_range().filter(|_| random.random())
            && let Some(hit) = scene.originals.iter().find(|it| it.range.contains(&start))
        {
            let within = if random.random() { random.random_range(0..8) } else { harm.at % 88 };
            harm.at = hit.range.start % SEGMENT + within;
        }
        if kind == Kind::Delete || !matches!(kind, Kind::FlipBit(_)) && random.random_ratio(1, 3) {
            harm.at = 0;
        }
        if let Kind::Zero(bytes) = kind {
            let rest = scene.files[&harm.path].size_bytes.saturating_sub(harm.at);
            harm.kind = Kind::Zero(bytes.min(rest));
        }
        harm
    }

    /// Chooses one of the files that have changed since their older copy.
    fn put_back(scene: &Scene, random: &mut TestRng) -> Self {
        let mut changed = Vec::new();
        for (path, older) in &scene.earlier_files {
            if scene.files.get(path).is_some_and(|file| file.used != older.used) {
                let at = older.used.len() as u64;
                changed.push(Self { path: path.clone(), at, kind: Kind::PutBack });
            }
        }
        changed.swap_remove(random.random_range(0..changed.len()))
    }

    pub(super) fn apply(&self, scene: &Scene) {
        let path = scene.path().join(&self.path);
        let file = std::fs::File::options().read(true).write(true).open(&path).unwrap();
        match self.kind {
            Kind::FlipBit(bit) => {
                let mut byte = [0];
                let read = file.read_at(&mut byte, self.at).unwrap();
                file.write_all_at(&[byte[0] ^ 1 << bit][..read], self.at).unwrap();
            }
            Kind::Zero(bytes) => {
                let zeros = vec![0; usize::try_from(bytes).unwrap()];
                file.write_all_at(&zeros, self.at).unwrap();
            }
            Kind::PutBack => scene.earlier_files[&self.path].write(&path),
            Kind::Shorten => file.set_len(self.at).unwrap(),
            Kind::Delete => std::fs::remove_file(path).unwrap(),
        }
    }

    /// Flips a bit at a physical offset, if its file is there.
    pub(super) fn flip_in_log(scene: &Scene, offset: u64) {
        let path = PathBuf::from(format!("commitlog/{:020}", offset - offset % SEGMENT));
        if scene.path().join(&path).exists() {
            Self { path, at: offset % SEGMENT, kind: Kind::FlipBit(0) }.apply(scene);
        }
    }

    pub(super) fn is_in(&self, directory: &str) -> bool {
        self.path.starts_with(directory)
    }

    pub(super) fn is_in_log(&self) -> bool {
        self.is_in("commitlog")
    }

    pub(super) fn loses_oldest_file(&self) -> bool {
        self.kind == Kind::Delete && self.log_range().is_some_and(|range| range.start == 0)
    }

    /// Whether it is in a log file that another scene has, too.
    pub(super) fn can_hit_log_of(&self, other: &Scene) -> bool {
        let files = if self.kind == Kind::PutBack { &other.earlier_files } else { &other.files };
        self.is_in_log() && files.contains_key(&self.path) && other.files.contains_key(&self.path)
    }

    /// The physical offsets that it harms. `None` if it is not in the log.
    pub(super) fn log_range(&self) -> Option<Range<u64>> {
        let name = self.path.file_name().filter(|_| self.is_in_log())?;
        let file: u64 = name.to_str()?.parse().ok()?;
        let bytes = match self.kind {
            Kind::FlipBit(_) => 1,
            Kind::Zero(bytes) => bytes,
            Kind::Shorten | Kind::Delete | Kind::PutBack => SEGMENT,
        };
        Some(file + self.at..file + SEGMENT.min(self.at + bytes))
    }
}

impl fmt::Display for Harm {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?} at {} of {}", self.kind, self.at, self.path.display())
    }
}
