//! Each command takes the name of a task in place of its topic.

use crate::common::*;

fn append(store: &str, topic: &str, flags: &[&str]) -> std::process::Output {
    let arguments = ["append", store, "-t", topic, "--preset", "jobs", "--keys", "k"];
    run_with_input(&[&arguments, flags].concat(), b"ada\n")
}

#[test]
fn each_command_finds_a_task_by_its_name() {
    for (name, topic) in
        [("mail.send", "mail%2Esend"), ("a b:\u{e9}%", "a%20b%3A%C3%A9%25"), ("a|b", "a%7Cb")]
    {
        let (_directory, store) = new_store();
        stdout_of(&append(&store, topic, &[]));
        stdout_of(&append(&store, name, &[]));
        stdout_of(&append(&store, name, &["--delay", "1h"]));
        for (line, expected) in [
            ("cat -t NAME", "ada\nada\n"),
            ("query -t NAME --key k", "ada"),
            ("delays --list -t NAME", "ada"),
            ("jobs -t NAME", &format!("{topic} 2 0 1 0")),
            ("consume -g NAME -t NAME --max 1", "ada"),
            ("jobs -g NAME -t NAME --state ready", topic),
            ("groups -g NAME -t NAME", topic),
            ("pause -g NAME", topic),
            ("resume -g NAME", topic),
            ("pause -g NAME -t NAME", topic),
            ("resume -g NAME -t NAME", topic),
            ("work -g NAME -t NAME --idle 0 -- cat", "ada"),
            ("cancel NAME k", ""),
            ("jobs -t NAME", &format!("{topic} 0 0 0 0")),
            ("topics --purge NAME", &format!("{topic} is purged")),
            ("topics --delete NAME", &format!("{topic} is deleted")),
        ] {
            let words = line.split(' ').map(|word| if word == "NAME" { name } else { word });
            let mut arguments: Vec<_> = words.collect();
            arguments.insert(1, &store);
            let printed = stdout_of(&run(&arguments));
            assert!(printed.contains(expected), "{arguments:?}: {printed}");
        }
    }
}

#[test]
fn a_task_with_only_a_scheduled_job_is_found_and_a_misspelt_one_is_refused() {
    let (_directory, store) = new_store();
    stdout_of(&append(&store, "mail%2Esend", &["--delay", "1h"]));
    assert!(stdout_of(&run(&["jobs", &store, "-t", "mail.send"])).contains("mail%2Esend 0 0 1"));
    assert!(stderr(&append(&store, "mail.sent", &[])).contains("illegal character"));
}

#[test]
fn a_topic_with_the_typed_name_comes_first() {
    let (_directory, store) = new_store();
    for topic in ["a|b", "a%7Cb", "a|b"] {
        stdout_of(&append(&store, topic, &[]));
    }
    assert_eq!(stdout_of(&run(&["cat", &store, "-t", "a%7Cb"])), "ada\n");
}
