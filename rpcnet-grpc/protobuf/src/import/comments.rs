//! Converts the comments of declarations to documentation in which text stays text.

use std::collections::HashMap;

use prost_reflect::{DescriptorPool, FileDescriptor};

/// The comments, by the name of the file and the path of the declaration.
pub(super) struct Comments(HashMap<(String, Vec<i32>), String>);

impl Comments {
    pub(super) fn of(pool: &DescriptorPool) -> Self {
        let mut all = HashMap::new();
        for file in pool.files() {
            for location in file.file_descriptor_proto().source_code_info.iter().flat_map(|info| &info.location) {
                let text = [location.leading_comments(), location.trailing_comments()].join("\n");
                if !text.trim().is_empty() {
                    all.insert((file.name().to_owned(), location.path.clone()), text);
                }
            }
        }
        Self(all)
    }

    /// Returns the lines of `///` for a declaration.
    pub(super) fn documentation(&self, file: &FileDescriptor, path: &[i32]) -> String {
        self.0.get(&(file.name().to_owned(), path.to_vec())).map(|text| documentation(text)).unwrap_or_default()
    }
}

const FENCE: &str = "```";

/// rustdoc would run fenced and indented blocks as tests, and read brackets as links and HTML.
fn documentation(comment: &str) -> String {
    let mut lines = Vec::new();
    let mut is_fenced = false;
    for line in comment.trim().lines() {
        let line: String = line.chars().map(|letter| if is_invisible(letter) { ' ' } else { letter }).collect();
        let is_fence = line.trim_start().starts_with(FENCE);
        is_fenced ^= is_fence;
        lines.push(match (is_fence, is_fenced) {
            (true, true) => format!("{FENCE}text"),
            (true, false) => FENCE.to_owned(),
            (false, true) => line.strip_prefix(' ').unwrap_or(&line).trim_end().to_owned(),
            (false, false) => escape(&line),
        });
    }
    lines.extend(is_fenced.then(|| FENCE.to_owned()));
    lines.iter().map(|line| format!("/// {line}").trim_end().to_owned() + "\n").collect()
}

/// Returns whether a character is a control, or changes the direction of the text, which rustc refuses.
fn is_invisible(letter: char) -> bool {
    letter.is_control() || matches!(letter, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

fn escape(line: &str) -> String {
    let line = line.split_whitespace().collect::<Vec<_>>().join(" ").replace(FENCE, "`").replace("~~~", "\\~~~");
    let has_link = line.contains("](");
    let mut escaped = String::new();
    let mut is_code = false;
    for letter in line.chars() {
        is_code ^= letter == '`';
        if !is_code && (letter == '<' || (matches!(letter, '[' | ']') && !has_link)) {
            escaped.push('\\');
        }
        escaped.push(letter);
    }
    escaped
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_text_becomes_a_test_a_link_or_code() {
        let comment = " A <b>[x]</b> `a[0]`.\r\n\n     indented();\n ```rust\n  panic!()\rfn x() {}\n";
        let expected =
            "/// A \\<b>\\[x\\]\\</b> `a[0]`.\n///\n/// indented();\n/// ```text\n///  panic!() fn x() {}\n/// ```\n";
        assert_eq!(documentation(comment), expected);
    }
}
