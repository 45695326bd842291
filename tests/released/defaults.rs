//! Prints the defaults of the engine, one in each line, as in `defaults.txt`.

use std::fmt::Debug;

/// Prints each field of a struct, or each element of a list.
fn print(name: &str, value: &dyn Debug) {
    let text = format!("{value:#?}");
    let mut field = String::new();
    for line in text.lines().filter(|line| line.starts_with(' ')) {
        field += line.trim();
        let is_nested = line.starts_with("     ");
        if !is_nested && line.ends_with(',') {
            println!("{name} {}", field.trim_end_matches(','));
            field.clear();
        }
    }
}

fn main() {
    print("StoreOptions", &cairnlog::StoreOptions::default());
    print("StoreOptions::NAMES", &cairnlog::StoreOptions::NAMES);
    print("ConsumerOptions", &cairnlog::ConsumerOptions::default());
    print("PushOptions", &cairnlog::PushOptions::default());
    print("Message", &cairnlog::Message::new("topic", b""));
    print("ReadRequest", &cairnlog::ReadRequest::new("topic", 0, 0));
    print("DelayQuery", &cairnlog::DelayQuery::default());
}
