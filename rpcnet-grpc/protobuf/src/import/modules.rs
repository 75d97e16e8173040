//! The tree of Rust modules.

use std::collections::BTreeMap;

/// The names of the modules from the root to an item.
pub(super) type ModulePath = Vec<String>;

#[derive(Default)]
pub(super) struct Module {
    items: Vec<String>,
    children: BTreeMap<String, Module>,
}

impl Module {
    pub(super) fn add(&mut self, path: &[String], item: String) {
        let module = path.iter().fold(self, |module, name| module.children.entry(name.clone()).or_default());
        module.items.push(item);
    }

    pub(super) fn is_empty(&self) -> bool {
        self.items.is_empty() && self.children.is_empty()
    }

    pub(super) fn source(&self) -> String {
        let children = self.children.iter().map(|(name, child)| block(&format!("pub mod {name}"), &child.source()));
        self.items.iter().cloned().chain(children).collect::<Vec<_>>().join("\n")
    }
}

/// Returns `head`, and the lines of `body` in braces.
pub(super) fn block(head: &str, body: &str) -> String {
    if body.is_empty() {
        return format!("{head} {{}}\n");
    }
    let indent = |line: &str| if line.is_empty() { "\n".to_owned() } else { format!("    {line}\n") };
    format!("{head} {{\n{}}}\n", body.lines().map(indent).collect::<String>())
}

/// Returns the path by which the module `from` refers to the item `name` of the module `to`.
pub(super) fn relative(from: &[String], to: &[String], name: &str) -> String {
    let common = from.iter().zip(to).take_while(|(left, right)| left == right).count();
    let up = from[common..].iter().map(|_| "super");
    up.chain(to[common..].iter().map(String::as_str)).chain([name]).collect::<Vec<_>>().join("::")
}
