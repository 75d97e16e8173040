//! Chooses the names of components and operations.

use std::collections::HashSet;

/// Names that stay distinct when a generator changes their case and punctuation.
#[derive(Default)]
pub(super) struct Names(HashSet<String>);

impl Names {
    /// Returns `wanted`, with a number at its end if a similar name is taken.
    pub(super) fn unique(&mut self, wanted: &str) -> String {
        let letters = |name: &str| name.chars().filter(|c| c.is_alphanumeric()).flat_map(char::to_lowercase).collect();
        let mut name = wanted.to_owned();
        let mut number = 1;
        while !self.0.insert(letters(&name)) {
            number += 1;
            name = format!("{wanted}{number}");
        }
        name
    }

    /// Returns a unique name that has only the characters that OpenAPI allows for components.
    pub(super) fn component(&mut self, wanted: &str) -> String {
        let mut name = String::new();
        for character in wanted.chars() {
            match character {
                'a'..='z' | 'A'..='Z' | '0'..='9' | '.' | '-' => name.push(character),
                '\0'..='\x7f' => name.push('_'),
                _ => name += &format!("_u{:04x}", u32::from(character)),
            }
        }
        self.unique(&name)
    }
}
