//! A minimal JSON parser. `serde_json` would add five crates that the macro waits for, and 5 s of CPU time to each
//! first build (`time cargo build` of an empty crate with this dependency, on an AMD EPYC).

use std::iter::Peekable;
use std::str::Chars;

/// A JSON value. Numbers lose their value, because the comparison with a lock file does not need it.
#[derive(Debug, PartialEq)]
pub(super) enum Value {
    Text(String),
    List(Vec<Value>),
    Map(Vec<(String, Value)>),
    True,
    /// `null`, `false` or a number.
    Other,
}

impl Value {
    /// Parses a document. Returns `None` if it is invalid.
    pub(super) fn parse(text: &str) -> Option<Self> {
        let mut parser = Parser(text.chars().peekable());
        let value = parser.value(0)?;
        parser.peek().is_none().then_some(value)
    }

    /// Returns the value of a field, or [`Value::Other`] if there is none.
    pub(super) fn get(&self, name: &str) -> &Self {
        let Self::Map(fields) = self else { return &Self::Other };
        fields.iter().find(|(field, _)| field == name).map_or(&Self::Other, |(_, value)| value)
    }

    pub(super) fn items(&self) -> &[Self] {
        if let Self::List(items) = self { items } else { &[] }
    }

    /// Returns the text, or an empty string if the value has another type.
    pub(super) fn text(&self) -> &str {
        if let Self::Text(text) = self { text } else { "" }
    }
}

struct Parser<'a>(Peekable<Chars<'a>>);

impl Parser<'_> {
    /// Skips whitespace, and returns the next character without consuming it.
    fn peek(&mut self) -> Option<char> {
        while self.0.next_if(|character| character.is_ascii_whitespace()).is_some() {}
        self.0.peek().copied()
    }

    fn expect(&mut self, expected: char) -> Option<()> {
        (self.peek()? == expected).then(|| self.0.next()).map(drop)
    }

    fn value(&mut self, depth: usize) -> Option<Value> {
        match self.peek()? {
            _ if depth > DEPTH_MAX => None,
            '"' => self.string().map(Value::Text),
            '[' => self.sequence('[', ']', |parser| parser.value(depth + 1)).map(Value::List),
            '{' => self.sequence('{', '}', |parser| parser.field(depth + 1)).map(Value::Map),
            _ => {
                let mut word = String::new();
                while let Some(character) = self.0.next_if(|c| c.is_ascii_alphanumeric() || "+-.".contains(*c)) {
                    word.push(character);
                }
                let is_number = word.starts_with(|first: char| first == '-' || first.is_ascii_digit());
                match word.as_str() {
                    "true" => Some(Value::True),
                    "false" | "null" => Some(Value::Other),
                    _ => is_number.then_some(Value::Other),
                }
            }
        }
    }

    fn field(&mut self, depth: usize) -> Option<(String, Value)> {
        self.peek()?;
        let name = self.string()?;
        self.expect(':')?;
        Some((name, self.value(depth)?))
    }

    fn sequence<T>(&mut self, open: char, close: char, item: impl Fn(&mut Self) -> Option<T>) -> Option<Vec<T>> {
        self.expect(open)?;
        let mut items = Vec::new();
        while self.peek()? != close {
            if !items.is_empty() {
                self.expect(',')?;
            }
            items.push(item(self)?);
        }
        self.expect(close)?;
        Some(items)
    }

    fn string(&mut self) -> Option<String> {
        self.expect('"')?;
        let mut text = String::new();
        loop {
            match self.0.next()? {
                '"' => return Some(text),
                '\\' => text.push(self.escaped()?),
                character => text.push(character),
            }
        }
    }

    fn escaped(&mut self) -> Option<char> {
        Some(match self.0.next()? {
            'n' => '\n',
            't' => '\t',
            'r' => '\r',
            'b' => '\u{8}',
            'f' => '\u{c}',
            'u' => {
                let code: String = self.0.by_ref().take(4).collect();
                char::from_u32(u32::from_str_radix(&code, 16).ok()?).unwrap_or(char::REPLACEMENT_CHARACTER)
            }
            character => character,
        })
    }
}

/// The limit of `serde_json`, with which the generated test reads the same file.
const DEPTH_MAX: usize = 128;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_json() {
        let value = Value::parse(r#" [{"name": "\u0061\n\"ä", "list": [], "n": -1.5e+3}, true, null, {}] "#);
        let value = value.expect("valid JSON");
        assert_eq!(value.items().len(), 4);
        assert_eq!(value.items()[0].get("name").text(), "a\n\"ä");
        assert_eq!(value.items()[1], Value::True);
        assert_eq!(value.items()[3].get("name").text(), "");
    }

    #[test]
    fn refuses_invalid_json() {
        assert_eq!(Value::parse(&"[".repeat(100_000)), None);
        for text in ["", "[", "[1 2]", "[1] 2", "{\"a\"}", "{a: 1}", "\"a", "yes", "[,]"] {
            assert_eq!(Value::parse(text), None, "{text}");
        }
    }
}
