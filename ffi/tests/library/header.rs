//! The committed header is what the sources give, and keeps its promises.
//!
//! `make header` writes it anew.

use std::path::{Path, PathBuf};
use std::sync::{LazyLock, Once};

use crate::common::{
    Number, blessing, committed_header, compare_or_bless, crate_directory, header_path,
    read_outcomes, statuses, wrap,
};

/// The macros that name the version a program was compiled with, from the package's own version.
fn version_macros() -> String {
    let part = |text: &str| text.parse::<u32>().unwrap();
    let major = part(env!("CARGO_PKG_VERSION_MAJOR"));
    let minor = part(env!("CARGO_PKG_VERSION_MINOR"));
    let patch = part(env!("CARGO_PKG_VERSION_PATCH"));
    format!(
        "// The version of this header; cairn_version_number() tells that of the loaded library.\n\
         #define CAIRN_VERSION_MAJOR {major}\n\
         #define CAIRN_VERSION_MINOR {minor}\n\
         #define CAIRN_VERSION_PATCH {patch}\n\
         #define CAIRN_VERSION_NUMBER {}\n\
         #define CAIRN_VERSION_STRING \"{}\"",
        major * 1_000_000 + minor * 1_000 + patch,
        env!("CARGO_PKG_VERSION"),
    )
}

/// The comments of the enums that the engine lists.
const STATUS: &str = "\
/// The result of a call: 0 for success, otherwise the cause.
///
/// 1 to 99: the call was wrong. 100 to 199: the state of the store does not allow it. 200 to 299:
/// the operating system refused something. 300 to 399: data is damaged. 900: a bug of cairnlog.
/// Numbers never change. Later versions can add some, so treat an unknown number by its range.
";
const READ_OUTCOME: &str = "\
/// The outcome of a read. To find nothing is not an error. The numbers below 100 are RocketMQ's.
///
/// docs/reference/c.md lists the next offset for each outcome.
";

/// Writes these enums for cbindgen, which cannot read the engine's macro.
fn write_enums() -> PathBuf {
    let mut source = String::new();
    for (about, name, numbers) in [
        (STATUS, "cairn_status", statuses()),
        (READ_OUTCOME, "cairn_read_outcome", read_outcomes()),
    ] {
        source += &format!("{about}#[repr(i32)]\npub enum {name} {{\n");
        for Number { number, name, text } in numbers {
            let comment = wrap(&format!("    /// {text}"), "    /// ");
            source += &format!("{comment}\n    {name} = {number},\n");
        }
        source += "}\n";
    }
    let path = Path::new(env!("CARGO_TARGET_TMPDIR")).join("enums.rs");
    std::fs::write(&path, source).unwrap();
    path
}

/// The functions in each file of the sources, and the titles above the files in `lib.rs`.
fn chapters() -> Vec<(String, String)> {
    let sources = crate_directory().join("src");
    let library = std::fs::read_to_string(sources.join("lib.rs")).unwrap();
    let mut title = String::new();
    let mut chapters = Vec::new();
    for line in library.lines() {
        if let Some(text) = line.strip_prefix("// ") {
            text.clone_into(&mut title);
        } else if let Some(module) = line.strip_prefix("pub mod ") {
            let file = sources.join(module.replace(';', ".rs"));
            chapters.push((title.clone(), std::fs::read_to_string(file).unwrap()));
        }
    }
    chapters
}

/// Puts the functions that the first comment lists before all others, and gives the others titles.
fn with_chapters(header: &str) -> String {
    let (types, rest) = header.split_once("extern \"C\" {\n#endif // __cplusplus\n\n").unwrap();
    let (functions, end) = rest.split_once("\n\n#ifdef __cplusplus").unwrap();
    let first: Vec<&str> = header
        .lines()
        .filter_map(|line| line.strip_prefix("//     cairn_")?.split(' ').next())
        .collect();
    let chapters = chapters();
    let mut sorted: Vec<(usize, &str, &str)> = functions
        .split("\n\n")
        .map(|function| {
            let code = function.lines().find(|line| !line.starts_with("//") && line.contains('('));
            let (name, _) = code.unwrap().split_once('(').unwrap();
            let name = name.rsplit("cairn_").next().unwrap();
            if let Some(place) = first.iter().position(|one| *one == name) {
                return (place, "Append, flush and replay", function);
            }
            let defined = format!(" fn cairn_{name}(");
            let (title, _) = chapters.iter().find(|(_, code)| code.contains(&defined)).unwrap();
            (first.len(), title.as_str(), function)
        })
        .collect();
    sorted.sort_by_key(|(place, ..)| *place);
    let mut text = format!("{types}extern \"C\" {{\n#endif // __cplusplus\n");
    let lite = std::fs::read_to_string(crate_directory().join("abi/symbols-lite.txt")).unwrap();
    let mut chapter = "";
    for (_, title, function) in sorted {
        if title != chapter {
            text += &format!("\n// ---- {title} ----\n");
            chapter = title;
        }
        text += &format!("\n{}\n", marked_if_lite(function, &lite));
    }
    format!("{text}\n#ifdef __cplusplus{end}")
}

/// Ends the comment of a function with a mark, if it is among the symbols of the small library.
fn marked_if_lite(function: &str, symbols: &str) -> String {
    let comment = function.split_inclusive('\n').take_while(|line| line.starts_with("//"));
    let (comment, code) = function.split_at(comment.map(str::len).sum());
    let is_lite = symbols.lines().any(|symbol| code.contains(&format!("{symbol}(")));
    let mark = if is_lite { "//\n// Also in cairnlog-lite.\n" } else { "" };
    format!("{comment}{mark}{code}")
}

/// The header that the sources give.
static GENERATED: LazyLock<String> = LazyLock::new(|| {
    let directory = crate_directory();
    let mut config = cbindgen::Config::from_file(directory.join("cbindgen.toml")).unwrap();
    config.after_includes =
        config.after_includes.map(|text| text.replace("@VERSION_MACROS@", &version_macros()));
    let builder = cbindgen::Builder::new().with_src(write_enums()).with_crate(&directory);
    let bindings = builder.with_config(config).generate().unwrap();
    let mut bytes = Vec::new();
    bindings.write(&mut bytes);
    with_chapters(&String::from_utf8(bytes).unwrap().replace("// # Safety\n", ""))
});

/// The prototypes of the header, each in one line.
fn prototypes(header: &str) -> Vec<String> {
    let code: String = header
        .lines()
        .filter(|line| !line.trim_start().starts_with("//") && !line.starts_with('#'))
        .collect::<Vec<_>>()
        .join("\n");
    code.split(';')
        .map(|statement| statement.split_whitespace().collect::<Vec<_>>().join(" "))
        .filter(|statement| statement.contains(" cairn_") || statement.contains("*cairn_"))
        .filter(|statement| statement.ends_with(')') && !statement.contains("typedef"))
        .collect()
}

/// The committed header; when blessing, only after it was written anew.
fn header() -> String {
    static WRITTEN: Once = Once::new();
    if blessing() {
        WRITTEN.call_once(|| compare_or_bless(&header_path(), &GENERATED));
    }
    committed_header()
}

#[test]
fn the_committed_header_is_what_the_sources_give() {
    assert!(!header().is_empty());
    if !blessing() {
        compare_or_bless(&header_path(), &GENERATED);
    }
}

#[test]
fn generating_writes_nothing_else_into_the_tree() {
    assert!(!Path::new(&crate_directory().join("include")).exists());
    assert!(!GENERATED.contains("@VERSION_MACROS@"), "the placeholder is filled");
}

#[test]
fn each_prototype_that_returns_a_status_must_be_checked() {
    let header = header();
    let prototypes = prototypes(&header);
    assert!(prototypes.len() > 60, "found {}", prototypes.len());
    let mut with_status = 0;
    for prototype in prototypes {
        let returns_status =
            prototype.split('(').next().is_some_and(|head| head.contains("cairn_status cairn_"));
        if returns_status {
            with_status += 1;
        }
        assert_eq!(prototype.contains("CAIRN_MUST_CHECK"), returns_status, "{prototype}");
    }
    assert!(with_status > 30, "found {with_status}");
}

#[test]
fn the_first_functions_append_flush_and_replay() {
    let header = header();
    let (_, functions) = header.split_once("// ---- ").unwrap();
    let prototypes = prototypes(functions.split_once('\n').unwrap().1);
    let first = ["open_with", "open", "append", "append_batch", "flush", "scan"];
    for (index, name) in first.into_iter().enumerate() {
        let prototype = &prototypes[index];
        assert!(prototype.contains(&format!(" cairn_store_{name}(")), "{name}: {prototype}");
    }
}

#[test]
fn each_item_and_field_is_documented() {
    let header = header();
    let lines: Vec<&str> = header.lines().collect();
    let mut items = 0;
    for (index, line) in lines.iter().enumerate() {
        if !is_item(&lines, index) {
            continue;
        }
        items += 1;
        // A prototype in two lines has its comment above the first one.
        let first = if lines[index - 1] == "CAIRN_MUST_CHECK" { index - 1 } else { index };
        let before = lines[first - 1].trim_start();
        assert!(before.starts_with("//"), "line {}: {line}", index + 1);
    }
    assert!(items > 150, "found {items}");
}

/// Whether a line begins something that wants a comment.
fn is_item(lines: &[&str], index: usize) -> bool {
    let line = lines[index];
    if line.starts_with("    ") {
        let variant = line.contains(" = ") && line.ends_with(',');
        let field = line.ends_with(';') && inside_struct(lines, index);
        return variant || field;
    }
    let kinds = [
        "enum cairn_",
        "typedef struct cairn_",
        "typedef void (*cairn_",
        "typedef int32_t (*cairn_",
        "#define CAIRN_ABI",
        "#define CAIRN_WAIT",
        "#define CAIRN_LATENCY",
    ];
    let prototype = line.contains(" cairn_") || line.contains("*cairn_");
    let other = line.starts_with([' ', '/', '#', '}']) || line.contains("template <");
    kinds.iter().any(|kind| line.starts_with(kind))
        || (prototype && line.contains('(') && !other && !line.starts_with("typedef"))
}

/// Whether a line is between the braces of a struct.
fn inside_struct(lines: &[&str], index: usize) -> bool {
    lines[..index]
        .iter()
        .rev()
        .find(|line| line.starts_with("typedef struct") || line.starts_with('}'))
        .is_some_and(|line| line.ends_with('{'))
}

#[test]
fn each_open_struct_has_its_beginning() {
    let header = header();
    let lines: Vec<&str> = header.lines().collect();
    let mut found = 0;
    for (index, line) in lines.iter().enumerate() {
        if line.trim() == "uint32_t struct_size;" {
            let name = lines[..index]
                .iter()
                .rev()
                .find_map(|line| line.strip_prefix("typedef struct "))
                .and_then(|rest| rest.strip_suffix(" {"))
                .unwrap();
            let expected = format!("#define {}_INIT CAIRN_INIT({name})", name.to_uppercase());
            assert!(header.contains(&expected), "{expected}");
            found += 1;
        }
    }
    assert_eq!(found, 24);
}

/// A program that expects one call for each job would have a data race.
#[test]
fn the_comment_of_listeners_warns_that_attempts_overlap() {
    let header = header();
    let (before, _) = header.split_once("cairn_status cairn_push_consumer_start(").unwrap();
    let comment = before.rsplit("\n\n").next().unwrap().replace("\n//", "");
    assert!(comment.contains("the retry can overlap the call that hangs"), "{comment}");
}

#[test]
fn the_header_is_in_ascii_and_not_blessed_in_ci() {
    assert!(header().is_ascii());
    assert!(!(blessing() && std::env::var_os("CI").is_some()));
}
