//! Formats generated code.

use proc_macro2::TokenStream;
use quote::ToTokens;
use syn::{File, Item, ItemMacro, MacroDelimiter};

/// Formats a file, with empty lines between items of more than one line. Returns unformatted code if it cannot be
/// parsed.
pub(crate) fn file(tokens: &TokenStream) -> String {
    let Ok(File { shebang, attrs, items }) = syn::parse2(tokens.clone()) else { return format!("\n{tokens}\n") };
    let mut text = format!("\n{}", prettyplease::unparse(&File { shebang, attrs, items: Vec::new() }));
    let mut was_line = false;
    for item in items {
        let item = macro_with_items(&item)
            .unwrap_or_else(|| prettyplease::unparse(&File { shebang: None, attrs: Vec::new(), items: vec![item] }));
        let is_line = item.trim_end().lines().count() == 1;
        if !(was_line && is_line) {
            text.push('\n');
        }
        text.push_str(&item);
        was_line = is_line;
    }
    text
}

/// Formats a call of one of rpcnet's macros, whose input has the syntax of items.
fn macro_with_items(item: &Item) -> Option<String> {
    let Item::Macro(ItemMacro { mac, .. }) = item else { return None };
    let MacroDelimiter::Brace(_) = mac.delimiter else { return None };
    let input = prettyplease::unparse(&syn::parse2(mac.tokens.clone()).ok()?);
    let path = mac.path.to_token_stream().to_string().replace(' ', "");
    let lines: String = input.lines().map(|line| format!("    {line}\n")).collect();
    Some(format!("{path}! {{\n{lines}}}\n"))
}
