//! Reads lock files and service definitions, and limits their size and depth.

use std::{
    env,
    fs::File,
    io::{self, Read},
    path::Path,
};

use proc_macro2::{Delimiter, TokenStream, TokenTree};

/// Reads a text file, and removes its byte order mark.
///
/// # Errors
///
/// Fails if the file can't be read, is larger than 16 MiB, or is not encoded as UTF-8.
pub fn read_text(path: &Path) -> io::Result<String> {
    let mut bytes = Vec::new();
    File::open(path)?.take(BYTES_MAX + 1).read_to_end(&mut bytes)?;
    let reason = match str::from_utf8(&bytes) {
        _ if bytes.len() as u64 > BYTES_MAX => "it is larger than 16 MiB",
        Ok(text) => return Ok(text.trim_start_matches('\u{feff}').to_owned()),
        Err(_) => "it is not valid UTF-8: save the file as UTF-8",
    };
    Err(io::Error::new(io::ErrorKind::InvalidData, reason))
}

/// Returns the content of a lock file. Returns `None` if it does not exist yet, or if `RPCNET_LOCK=write` is set, so
/// that the service's generated test can replace it.
///
/// # Errors
///
/// Fails like [`read_text`]. Ignoring such a file would let a breaking change pass.
pub fn read_lock(path: &Path) -> io::Result<Option<String>> {
    if env::var_os("RPCNET_LOCK").is_some_and(|value| value == "write") {
        return Ok(None);
    }
    match read_text(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        text => text.map(Some),
    }
}

/// Checks the nesting of brackets and generic arguments, because parsing recurses for each level.
///
/// # Errors
///
/// Returns an error at the first token that is nested more than 64 levels deep.
pub fn check_depth(tokens: TokenStream) -> syn::Result<()> {
    check_depth_below(tokens, 0)
}

fn check_depth_below(tokens: TokenStream, outer: usize) -> syn::Result<()> {
    // `prefixes` counts operators in a row, as in `&&&T`.
    let mut generics = 0_usize;
    let mut prefixes = 0;
    let mut previous = None;
    for token in tokens {
        let punct = if let TokenTree::Punct(punct) = &token { Some(punct.as_char()) } else { None };
        match (previous, punct) {
            // A shift, or a comparison.
            (Some('<'), Some('<' | '=')) => generics = generics.saturating_sub(1),
            (_, Some('<')) => generics += 1,
            (Some('-'), Some('>')) => {}
            (_, Some('>')) => generics = generics.saturating_sub(1),
            (_, Some(';')) => generics = 0,
            _ => {}
        }
        prefixes = if matches!(punct, Some('&' | '*' | '-' | '!')) { prefixes + 1 } else { 0 };
        previous = punct;
        if outer + generics + prefixes > DEPTH_MAX {
            let message =
                format!("this is nested more than {DEPTH_MAX} levels deep: move a part into a type of its own");
            return Err(syn::Error::new(token.span(), message));
        }
        if let TokenTree::Group(group) = token {
            check_depth_below(group.stream(), outer + generics + 1)?;
            if group.delimiter() == Delimiter::Brace {
                generics = 0;
            }
        }
    }
    Ok(())
}

const BYTES_MAX: u64 = 16 * 1024 * 1024;
const DEPTH_MAX: usize = 64;

#[cfg(test)]
mod tests {
    use super::*;

    fn is_refused(source: &str) -> bool {
        check_depth(source.parse().expect("tokens")).is_err()
    }

    #[test]
    fn refuses_deep_nesting_of_any_kind() {
        for (open, close) in
            [("Vec<", ">"), ("(", ",)"), ("[", "; 1]"), ("Map<u8, (", ",)>"), ("&", ""), ("Vec<&", ">")]
        {
            assert!(is_refused(&format!("{}u8{}", open.repeat(500), close.repeat(500))), "{open}");
            assert!(!is_refused(&format!("{}u8{}", open.repeat(20), close.repeat(20))), "{open}");
        }
    }

    #[test]
    fn long_flat_definitions_are_accepted() {
        for item in ["a: Vec<Option<u8>>,", "A = X << 1,", "if a < b { c(); }", "fn f() -> Vec<u8> {}"] {
            assert!(!is_refused(&item.repeat(500)), "{item}");
        }
    }
}
