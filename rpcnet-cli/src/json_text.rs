//! Formats JSON text without converting its values, so that large numbers keep all their digits.

/// Returns the text with line breaks and indentation for people, or without any whitespace between its tokens.
pub(crate) fn format(text: &str, indented: bool) -> String {
    let mut formatted = String::with_capacity(text.len());
    let mut depth = 0_usize;
    let mut after_opening = false;
    let mut in_string = false;
    let mut escaped = false;
    for character in text.chars() {
        if in_string {
            formatted.push(character);
            in_string = character != '"' || escaped;
            escaped = character == '\\' && !escaped;
            continue;
        }
        if character.is_ascii_whitespace() {
            continue;
        }
        let closes = matches!(character, '}' | ']');
        depth = depth.saturating_sub(closes.into());
        // Empty lists and objects stay on one line.
        if indented && closes != after_opening {
            new_line(&mut formatted, depth);
        }
        formatted.push(character);
        match character {
            ',' if indented => new_line(&mut formatted, depth),
            ':' if indented => formatted.push(' '),
            '"' => in_string = true,
            _ => {}
        }
        after_opening = matches!(character, '{' | '[');
        depth += usize::from(after_opening);
    }
    formatted
}

fn new_line(formatted: &mut String, depth: usize) {
    formatted.push('\n');
    formatted.extend(std::iter::repeat_n("  ", depth));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn formats_like_serde_json() {
        let texts = [
            r#"{"a":[1,{"b":null},[],{}],"c":"x, \"y\": [\\","d":-1.5}"#,
            r#"[[["{"]],"\\\"]"]"#,
            r#""text""#,
            "7",
            "{}",
        ];
        for text in texts {
            let value: serde_json::Value = serde_json::from_str(text).expect("valid JSON");
            let pretty = serde_json::to_string_pretty(&value).expect("valid JSON");
            assert_eq!(format(text, true), pretty);
            assert_eq!(format(&pretty, false), text);
        }
    }

    #[test]
    fn numbers_keep_their_digits() {
        assert_eq!(
            format("[ 340282366920938463463374607431768211455,\n0.10 ]", false),
            "[340282366920938463463374607431768211455,0.10]"
        );
    }
}
