//! Finds the option that a misspelt name means.

use super::{LOCK_SWITCHES, StoreOptions};

/// Names in a `broker.conf` that cairnlog understands but that are not in the table.
const OTHER_NAMES: [&str; 3] = [LOCK_SWITCHES[0], LOCK_SWITCHES[1], "storePathRootDir"];

/// The known name that is closest to a misspelt one. Ignores case, underscores and a missing unit,
/// and allows up to two wrong letters. All other names of RocketMQ differ in more.
pub(crate) fn nearest_name(name: &str) -> Option<&'static str> {
    let letters = |name: &str| -> String {
        name.chars().filter(char::is_ascii_alphanumeric).map(|c| c.to_ascii_lowercase()).collect()
    };
    let typed = letters(name);
    let known = StoreOptions::NAMES.iter().flat_map(|(ours, theirs)| [*ours, *theirs]);
    let known = known.filter(|known| !known.is_empty()).chain(OTHER_NAMES);
    let known = known.flat_map(|known| {
        let ends = ["", "_ms", "_bytes", "_hours", "_enable"];
        ends.into_iter().filter_map(move |end| Some((known.strip_suffix(end)?, known)))
    });
    let known = known.map(|(short, known)| (letters(short), known));
    let known = known.filter(|(letters, _)| letters.len().abs_diff(typed.len()) <= 2);
    let near =
        known.map(|(letters, known)| (strsim::levenshtein(&typed, &letters), known)).min()?;
    (near.0 <= 2).then_some(near.1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_misspelt_name_is_recognised() {
        let error = StoreOptions::default().set("fileReservedTimes", "1").unwrap_err().to_string();
        assert_eq!(error, "there is no option fileReservedTimes; do you mean fileReservedTime?");
        assert_eq!(nearest_name("file_reserved_time"), Some("fileReservedTime"));
        assert_eq!(nearest_name("segmentSizeByte"), Some("segment_size_bytes"));
        assert_eq!(nearest_name("segment_size"), Some("segment_size_bytes"));
        // Names of RocketMQ that cairnlog does not use. No others are closer to a known name.
        for name in ["mappedFileSizeConsumeQueueExt", "messageIndexSafe", "storeType", "useTLS"] {
            assert_eq!(nearest_name(name), None, "{name}");
        }
    }
}
