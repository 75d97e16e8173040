//! Formats generated code.

use proc_macro2::{Group, Literal, TokenStream, TokenTree};
use quote::ToTokens;
use syn::{Attribute, File, Item, ItemMacro, LitStr, MacroDelimiter, parse_quote};

/// The number of characters above which a string gets several lines.
const LONG_STRING: usize = 100;

/// Formats a file, with empty lines between items of more than one line. Returns unformatted code if it cannot be
/// parsed.
pub(crate) fn file(tokens: &TokenStream) -> String {
    let Ok(File { shebang, frontmatter, attrs, items }) = syn::parse2(tokens.clone()) else {
        return format!("\n{tokens}\n");
    };
    let mut text = format!("\n{}", prettyplease::unparse(&File { shebang, frontmatter, attrs, items: Vec::new() }));
    let mut was_line = false;
    for item in items {
        let item = macro_with_items(&item).unwrap_or_else(|| {
            prettyplease::unparse(&File { shebang: None, frontmatter: None, attrs: Vec::new(), items: vec![item] })
        });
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
    let Item::Macro(ItemMacro { attrs, mac, .. }) = item else { return None };
    let MacroDelimiter::Brace(_) = mac.delimiter else { return None };
    let input = prettyplease::unparse(&syn::parse2(with_broken_strings(mac.tokens.clone())).ok()?);
    let path = mac.path.to_token_stream().to_string().replace(' ', "");
    let lines: String = input.lines().map(|line| format!("    {line}\n")).collect();
    Some(format!("{}{path}! {{\n{lines}}}\n", attributes(attrs)))
}

/// Formats outer attributes, which prettyplease prints only as a part of an item.
fn attributes(attributes: &[Attribute]) -> String {
    let text = prettyplease::unparse(&parse_quote!(#(#attributes)* struct Item;));
    text.trim_end_matches("struct Item;\n").to_owned()
}

/// Breaks the long strings in `tokens`, which contain whole doc comments.
fn with_broken_strings(tokens: TokenStream) -> TokenStream {
    let convert = |token| match token {
        TokenTree::Group(group) => Group::new(group.delimiter(), with_broken_strings(group.stream())).into(),
        TokenTree::Literal(literal) => broken_string(&literal).unwrap_or(literal).into(),
        TokenTree::Ident(_) | TokenTree::Punct(_) => token,
    };
    tokens.into_iter().map(convert).collect()
}

/// Returns a literal with the same value and a line for each of its lines, if `literal` is a long string.
fn broken_string(literal: &Literal) -> Option<Literal> {
    let text = syn::parse2::<LitStr>(literal.to_token_stream()).ok()?.value();
    if text.chars().count() <= LONG_STRING {
        return None;
    }
    let escape = |line: &str| {
        let escaped = line.escape_debug().to_string().replace(r"\'", "'");
        // rustc skips the spaces after a backslash at the end of a line.
        escaped.strip_prefix(' ').map(|rest| format!(r"\x20{rest}")).unwrap_or(escaped)
    };
    let lines: Vec<_> = text.split_inclusive('\n').map(escape).collect();
    format!("\"{}\"", lines.join("\\\n        ")).parse().ok()
}
