//! The lists of options, statuses and read outcomes in other languages are what the engine's tables
//! give.
//!
//! `make generated` writes them anew.

use std::fs::read_to_string;

use crate::common::{Number, compare_or_bless, read_outcomes, root_directory, statuses, wrap};
use engine::bindings::OptionInfo;
use engine::{ConsumerOptions, PushOptions, StoreOptions};

/// Replaces the line of each option. `line` gives its beginning, by which it is found, and the
/// rest. A new option gets a line after the option that it follows in the table.
fn generate(
    table: Vec<OptionInfo>,
    text: &str,
    line: impl Fn(&OptionInfo) -> (String, String),
) -> String {
    let mut lines: Vec<String> = text.lines().map(str::to_owned).collect();
    let mut last = 0;
    for option in table {
        let (start, rest) = line(&option);
        match lines.iter().position(|line| line.starts_with(&start)) {
            Some(found) => last = found,
            None => {
                last += 1;
                lines.insert(last, String::new());
            }
        }
        lines[last] = start + &rest;
    }
    lines.join("\n") + "\n"
}

/// Writes the further paragraphs of each option at the end of the section that has its row.
fn with_rare_cases(table: &[OptionInfo], page: &str) -> String {
    let marker = "\n<!-- The rest of this section is written by `make generated`. -->\n";
    let mut sections = Vec::new();
    for section in page.split("\n## ") {
        let by_hand = section.split(marker).next().unwrap();
        let mut cases = String::new();
        for option in table {
            let further: Vec<String> =
                option.paragraphs().into_iter().skip(1).map(|text| wrap(text, "")).collect();
            if !further.is_empty() && by_hand.contains(&format!("\n| `{}` |", option.name)) {
                cases += &format!("\n### `{}`\n\n{}\n", option.name, further.join("\n\n"));
            }
        }
        let marker = if cases.is_empty() { "" } else { marker };
        sections.push(format!("{by_hand}{marker}{cases}"));
    }
    sections.join("\n## ")
}

#[test]
fn the_page_of_options() {
    let path = root_directory().join("docs/reference/options.md");
    let page = read_to_string(&path).unwrap();
    let (stores, consumers) = page.split_at(page.find("## Consumers\n").unwrap());
    let code = |text: &str, none: &str| match text {
        "" => none.to_owned(),
        _ => format!("`{text}`"),
    };
    let cells = |OptionInfo { default, limits, .. }: &OptionInfo| {
        let limits = if limits.is_empty() { limits } else { &format!("{limits} ") };
        format!(" {} | {limits}|", code(default, "none"))
    };
    let start = |option: &OptionInfo| format!("| `{}` |", option.name);
    let stores = generate(StoreOptions::table(), stores, |option| {
        let summary = option.paragraphs()[0];
        // A column stands for this sentence. The preset is kept, too, and says so in its own words.
        let text = summary.trim_end_matches(" A shared store keeps it.");
        let kept = if text != summary || option.name == "preset" { " yes |" } else { " |" };
        let rocketmq = code(option.rocketmq, "-");
        (start(option), format!(" {rocketmq} |{}{kept} {text} |", cells(option)))
    });
    let consumers = generate(ConsumerOptions::table(), consumers, |option| {
        (start(option), format!("{} {} |", cells(option), option.paragraphs()[0]))
    });
    let mut all = StoreOptions::table();
    all.extend(ConsumerOptions::table());
    let page = with_rare_cases(&all, &(stores + &consumers));
    compare_or_bless(&path, &page);

    let others = format!("{:#?}", PushOptions::default());
    for (name, default) in others.lines().filter_map(|line| line.trim().split_once(": ")) {
        let default = default.trim_end_matches(',');
        let row = page.lines().find(|line| line.starts_with(&format!("| `{name}` | ")));
        let cell = row.and_then(|row| row.split(" | ").nth(1)).unwrap_or("no row");
        assert_eq!(cell.trim_matches('`').trim_end_matches(" ms"), default, "{name}");
    }
}

/// The type of an option in Python.
fn python_type(option: &OptionInfo) -> String {
    match option.kind {
        "bool" => "bool".to_owned(),
        "String" | "Secret" => "str".to_owned(),
        "Vec<PathBuf>" => "StorePaths".to_owned(),
        "SocketAddr" => "str | tuple[str, int]".to_owned(),
        "u64" if option.name.ends_with("_ms") || option.name.ends_with("_hours") => {
            "Span".to_owned()
        }
        "u32" | "u64" | "usize" => "Size".to_owned(),
        _ => {
            assert!(!option.limits.is_empty(), "{} names no values", option.kind);
            let modes = option.limits.replace(" or ", ", ").replace(", ", "\", \"");
            format!("Literal[\"{modes}\"]")
        }
    }
}

#[test]
fn the_enums_in_java_have_the_values_of_their_options() {
    for option in StoreOptions::table().iter().filter(|it| python_type(it).starts_with("Literal")) {
        let path = format!("java/src/main/java/io/cairnlog/{}.java", option.kind);
        let source = read_to_string(root_directory().join(&path)).expect(&path);
        for value in option.limits.replace(" or ", ", ").to_uppercase().split(", ") {
            assert!(source.contains(&format!("\n  {value}")), "{path} lacks {value}");
        }
    }
}

#[test]
fn the_arguments_in_python() {
    let path = root_directory().join("python/cairnlog/_native.pyi");
    let stub = generate(StoreOptions::table(), &read_to_string(&path).unwrap(), |option| {
        let kind = python_type(option).replace("S", "_S").replace("_StorePaths", "_Paths");
        (format!("        {}: ", option.name), format!("{kind} | None = ...,"))
    });
    compare_or_bless(&path, &stub);

    let mut own = String::new();
    let mut rocketmq = String::new();
    for option in StoreOptions::table() {
        let kind = python_type(&option);
        own += &format!("    {}: {kind} | None\n", option.name);
        if !option.rocketmq.is_empty() {
            rocketmq += &format!("    {}: {kind} | None\n", option.rocketmq);
        }
    }
    let file = "python/cairnlog/_options.py";
    let first = "    # These are written by `make generated`.\n";
    let class = "\n\nclass StoreOptions(";
    write_between(file, first, class, &rocketmq);
    write_between(file, "    # The rest is written by `make generated`.\n", "", &own);
}

#[test]
fn the_arguments_of_consumers_in_python() {
    let mut fields = String::new();
    for option in ConsumerOptions::table() {
        let kind = match option.kind {
            "u64" if option.name.ends_with("_ms") => "int | str | timedelta",
            "i32" | "u64" | "usize" => "int",
            "StartFrom" => "Literal[\"auto\", \"last\", \"first\"] | Moment",
            "Option<Rate>" => "str | None",
            "Vec<Duration>" => "Sequence[str | Seconds]",
            _ => &python_type(&option),
        };
        fields += &format!("    {}: {kind}\n", option.name);
    }
    let marker = "    # The rest is written by `make generated`.\n";
    write_between("python/cairnlog/_arguments.py", marker, "", &fields);
}

#[test]
fn the_help_in_python() {
    let first_sentence = |text: &str| text.split(". ").next().unwrap().to_owned();
    write_help("python/src/store/open.txt", StoreOptions::table(), first_sentence);
    write_help("python/src/store/consumer.txt", ConsumerOptions::table(), str::to_owned);
}

/// Writes the line of each option in a help text. `shorten` gives the part of its summary to show.
fn write_help(file: &str, table: Vec<OptionInfo>, shorten: impl Fn(&str) -> String) {
    let path = root_directory().join(file);
    // Long lines continue with six spaces.
    let text = read_to_string(&path).unwrap().replace("\n      ", " ");
    let text = generate(table, &text, |option| {
        let OptionInfo { name, default, limits, .. } = option;
        let mut line = format!(" {}", shorten(option.paragraphs()[0]).trim_end_matches('.'));
        if !limits.is_empty() {
            line += &format!("; {limits}");
        }
        let default = match &**default {
            "true" => "True",
            "false" => "False",
            "" => "none",
            other => other,
        };
        (format!("  {name}:"), format!("{line}; default {default}"))
    });
    let wrapped: Vec<String> = text.lines().map(|line| wrap(line, "      ")).collect();
    compare_or_bless(&path, &(wrapped.join("\n") + "\n"));
}

#[test]
fn the_methods_in_java() {
    write_methods("StoreOptions", StoreOptions::table());
    let mut plain = ConsumerOptions::table();
    // Their methods take types of Java that need a conversion, so they are written by hand.
    plain.retain(|option| !["start_from", "retry_delays"].contains(&option.name));
    write_methods("ConsumerOptions", plain);
}

/// Writes a method for each option at the end of the builder of a class.
fn write_methods(class: &str, table: Vec<OptionInfo>) {
    let mut methods = String::new();
    for option in table {
        let text = option.paragraphs()[0].to_owned();
        let OptionInfo { name, kind, default, limits, .. } = option;
        let number = if name.ends_with("_ms") || name.ends_with("_bytes") { "long" } else { "int" };
        let kind = match kind {
            "bool" => "boolean",
            "i32" | "u32" | "u64" | "usize" => number,
            "Option<Rate>" | "Secret" => "String",
            "Vec<PathBuf>" => "Path...",
            "SocketAddr" => "InetSocketAddress",
            other => other,
        };
        let limits = if limits.is_empty() { limits } else { limits + "; " };
        let default = if default.is_empty() { "none" } else { &default };
        let mut value = format!("{limits}default {default}.");
        value[..1].make_ascii_uppercase();
        let words = name.split('_').map(|word| word[..1].to_uppercase() + &word[1..]);
        let method = name[..1].to_owned() + &words.collect::<String>()[1..];
        methods += &format!(
            "\n    /**\n{}\n     */\n    public Builder {method}({kind} value) {{\n      \
             return set(\"{name}\", value);\n    }}\n",
            wrap(&format!("     * {} {value}", javadoc(&text)), "     * "),
        );
    }
    let marker = "    // The rest is written by `make generated`.\n";
    let file = format!("java/src/main/java/io/cairnlog/{class}.java");
    write_between(&file, marker, "  }\n}\n", &methods);
}

#[test]
fn the_numbers_in_python() {
    for (file, numbers) in [("status", statuses()), ("outcome", read_outcomes())] {
        let mut list = String::new();
        for Number { number, name, text } in numbers {
            let text = format!("    \"\"\"{}\"\"\"", text.replace('`', "``"));
            list += &format!("    {name} = {number}\n{}\n", wrap(&text, "    "));
        }
        let marker = "    # The rest is written by `make generated`.\n\n";
        write_between(&format!("python/cairnlog/{file}.py"), marker, "", &list);
    }
}

#[test]
fn the_numbers_in_java() {
    for (class, numbers) in [("Status", statuses()), ("ReadOutcome", read_outcomes())] {
        let constant = |Number { number, name, text }: &Number| {
            let text = javadoc(text);
            let comment = match format!("  /** {text} */") {
                short if short.len() <= 100 => short,
                _ => format!("  /**\n{}\n   */", wrap(&format!("   * {text}"), "   * ")),
            };
            format!("{comment}\n  {name}({number})")
        };
        let list: Vec<String> = numbers.iter().map(constant).collect();
        let file = format!("java/src/main/java/io/cairnlog/{class}.java");
        let marker = "  // These are written by `make generated`.\n\n";
        write_between(&file, marker, "\n  private final int code;\n", &(list.join(",\n") + ";\n"));
    }
}

/// Replaces what is between two texts of a file. The second one may be the end of the file.
fn write_between(file: &str, start: &str, end: &str, list: &str) {
    let path = root_directory().join(file);
    let text = read_to_string(&path).unwrap();
    let (before, rest) = text.split_once(start).unwrap();
    let (_, after) = rest.rsplit_once(end).unwrap();
    compare_or_bless(&path, &[before, start, list, end, after].concat());
}

/// A text with `{@code a}` in place of a in backquotes.
fn javadoc(text: &str) -> String {
    let code = |(index, part)| match index % 2 {
        0 => String::from(part),
        _ => format!("{{@code {part}}}"),
    };
    text.split('`').enumerate().map(code).collect()
}
