//! Makes one text of an exception and its causes.

const SEPARATOR: &str = "; caused by ";
const CUT: &str = "...";
/// Of a longer chain, the outermost exception and the innermost causes are kept.
const MAX_CAUSES: usize = 12;

/// Joins the texts, the outermost first. If that is longer than `max_bytes`, cuts the longest ones.
pub(in crate::delivery::group) fn chain(causes: &[String], max_bytes: usize) -> String {
    let mut texts: Vec<&str> = causes.iter().map(String::as_str).collect();
    // A wrapper often ends with the text of its cause.
    for (index, cause) in causes.iter().enumerate().skip(1) {
        let wrapper = &mut texts[index - 1];
        *wrapper =
            wrapper.strip_suffix(cause).and_then(|it| it.strip_suffix(": ")).unwrap_or(wrapper);
    }
    if texts.len() > MAX_CAUSES {
        texts.splice(1..texts.len() - (MAX_CAUSES - 2), [CUT]);
    }
    let room = max_bytes.saturating_sub(SEPARATOR.len() * texts.len().saturating_sub(1));
    let fits = |max: &usize| texts.iter().map(|it| it.len().min(*max)).sum::<usize>() <= room;
    let max = (CUT.len()..=room).rev().find(fits).unwrap_or(CUT.len());
    let shortened = |text: &&str| {
        if text.len() > max && texts.len() > 1 {
            format!("{}{CUT}", &text[..text.floor_char_boundary(max - CUT.len())])
        } else {
            (*text).to_owned()
        }
    };
    texts.iter().map(shortened).collect::<Vec<_>>().join(SEPARATOR)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn chain_of(causes: &[&str], max_bytes: usize) -> String {
        chain(&causes.iter().map(|it| (*it).to_owned()).collect::<Vec<_>>(), max_bytes)
    }

    #[test]
    fn a_wrapper_does_not_repeat_its_cause() {
        assert_eq!(chain_of(&["A: B: why", "B: why"], 100), "A; caused by B: why");
        assert_eq!(chain_of(&["A: no why", "why"], 100), "A: no why; caused by why");
    }

    #[test]
    fn long_texts_leave_room_for_the_innermost_cause() {
        let long = "\u{fc}".repeat(2000);
        let text = chain_of(&[&long, &long, "Io: no such mailbox"], 1024);
        assert!((1015..=1024).contains(&text.len()), "{}", text.len());
        assert!(text.ends_with("...; caused by Io: no such mailbox"), "{text}");

        let many: Vec<_> = (0..100).map(|number| format!("E{number}: {long}")).collect();
        let text = chain(&many, 1024);
        assert!(text.len() <= 1024 && text.starts_with("E0: ") && text.contains("E99: "), "{text}");
    }
}
