//! Checks that `Native.java` is what the table of native methods gives. With `BLESS=1`
//! (`make generated`), the test writes the file first.

use super::calls::CALLS;
use super::{ABI_VERSION, Entry, FORMAT_VERSION, NATIVES, abi_version_of};

const FILE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../src/main/java/io/cairnlog/Native.java");
const MAX_COLUMNS: usize = 100;

fn camel_case(name: &str) -> String {
    let words = name.split('_').map(|word| word[..1].to_uppercase() + &word[1..]);
    name[..1].to_owned() + &words.collect::<String>()[1..]
}

fn java_type(kind: &str) -> &str {
    if kind.contains('.') {
        return kind.trim_start_matches("io.cairnlog.");
    }
    // The types that are not JNI's, such as `jint`, are handles and addresses.
    kind.strip_prefix('j').unwrap_or("long")
}

/// Returns the declaration in Java for a signature of the table.
fn declaration(signature: &str) -> String {
    let signature: String = signature.split_whitespace().collect();
    let (name, rest) = signature.split_once('(').unwrap();
    let (arguments, result) = rest.split_once(')').unwrap();
    let result = result.strip_prefix("->").map_or("void", java_type);
    let arguments = arguments.split_terminator(',').map(|argument| {
        let (name, kind) = argument.split_once(':').unwrap();
        format!("{} {}", java_type(kind), camel_case(name))
    });
    let arguments: Vec<String> = arguments.collect();
    let head = format!("  static native {result} {}(", camel_case(name));
    // Uses the first layout that fits, as the formatter of Java does.
    let layout = |(first, next): (&str, &str)| format!("{head}{first}{});\n", arguments.join(next));
    let mut layouts =
        [("", ", "), ("\n      ", ", "), ("\n      ", ",\n      ")].map(layout).into_iter();
    layouts.find(|text| text.lines().all(|line| line.len() <= MAX_COLUMNS)).unwrap()
}

#[test]
fn the_class_in_java() {
    let methods: Vec<String> =
        NATIVES.iter().chain(CALLS).map(|entry| declaration(entry.signature)).collect();
    let expected = format!(
        "// `make generated` writes this file from the table in java/native/src/natives.rs.
package io.cairnlog;

/** The native methods of the engine. */
final class Native {{
  /** A hash of these methods and the version of their formats. The library must have the same. */
  static final int ABI_VERSION = {ABI_VERSION};

  private Native() {{}}

{}}}
",
        methods.join("\n")
    );
    if std::env::var_os("BLESS").is_some_and(|value| value == "1") {
        std::fs::write(FILE, &expected).unwrap();
    }
    let committed = std::fs::read_to_string(FILE).unwrap();
    let difference = committed.lines().zip(expected.lines()).find(|(old, new)| old != new);
    assert!(
        committed == expected,
        "Native.java is not up to date, first difference {difference:?}; run `make generated`"
    );
}

#[test]
fn the_abi_version_follows_signatures_and_formats() {
    let of = |signature| abi_version_of(1, &[Entry { signature, ..NATIVES[0] }]);
    let version = of("f(a: jint, b: jint)");
    assert_eq!(version, of("f(a : jint,\nb : jint)"));
    for other in ["f(b: jint, a: jint)", "f(a: jint, b: jlong)", "f(a: jint, b: jint) -> jint"] {
        assert_ne!(version, of(other), "{other}");
    }
    let whole = abi_version_of(FORMAT_VERSION, NATIVES);
    assert_ne!(whole, abi_version_of(FORMAT_VERSION + 1, NATIVES));
    assert_ne!(whole, abi_version_of(FORMAT_VERSION, &NATIVES[..NATIVES.len() - 1]));
}
