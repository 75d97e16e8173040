//! Parses the options of a service and of its methods.
//!
//! An invalid option is reported and ignored, so that the other options are parsed, too.

use std::fmt::Write;

use proc_macro2::{Ident, TokenStream, TokenTree};
use quote::{ToTokens, quote};
use syn::parse::{Parse, ParseStream, Parser};
use syn::punctuated::Punctuated;
use syn::{Attribute, Expr, ExprLit, Lit, LitStr, Meta, MetaNameValue, Path, Token, Type, Visibility};

use crate::duration::Duration;
use crate::errors::Errors;
use crate::peer;

/// The options in `#[rpcnet::service(..)]`.
#[derive(Default)]
pub(crate) struct ServiceOptions {
    /// `name = "wire.Name"`: the name of the service on the wire.
    pub(crate) name: Option<LitStr>,
    /// `crate = "path"`: the path of rpcnet in the user's crate.
    pub(crate) runtime: Option<Path>,
    /// `allow = "name"`: the permitted callers of all methods without their own `allow`.
    pub(crate) allow: Vec<LitStr>,
    /// `lock = "schema.lock"`: the lock file, which describes the version of the service that existing clients use. The
    /// path is relative to the root of the crate.
    pub(crate) lock: Option<LitStr>,
    /// `accept_loss = "Type.field"` or `accept_loss("Type.field", ..)`: the fields that need not arrive.
    pub(crate) accept_loss: Vec<LitStr>,
    /// `blocking`: a client that needs no runtime is generated, too.
    pub(crate) blocking: bool,
    /// `client = "Name"`, `server = "Name"` etc.: names for the generated items.
    pub(crate) items: ItemNames,
    /// `error = Type`: the type that is sent for the errors of the methods.
    pub(crate) error: Option<Type>,
    /// The key, if that option is written as `Error = Type`: the associated type may be one that no method names.
    pub(crate) associated_error: Option<Ident>,
    /// `implement` or `implement(client, remote)`.
    pub(crate) implement: Option<Implement>,
    /// `api = "Name"`: the name of the trait that is generated for an `impl` block.
    pub(crate) api: Option<Ident>,
    /// `visibility = "pub(crate)"`: the visibility of that trait. It also gets the methods with this visibility.
    pub(crate) visibility: Option<Visibility>,
}

/// The types that implement the trait by calling the service.
#[derive(Clone, Copy)]
pub(crate) struct Implement {
    pub(crate) client: bool,
    /// rpcnet's `Remote`.
    pub(crate) remote: bool,
}

impl Implement {
    pub(crate) const ALL: Self = Self { client: true, remote: true };
}

/// The user's names for generated items. By default, they are derived from the name of the trait.
#[derive(Default)]
pub(crate) struct ItemNames {
    /// The name from which they are derived instead: that of an `impl` block's type.
    pub(crate) stem: Option<Ident>,
    pub(crate) client: Option<Ident>,
    pub(crate) handler: Option<Ident>,
    pub(crate) methods: Option<Ident>,
    pub(crate) server: Option<Ident>,
}

/// The options in `#[rpc(..)]`.
#[derive(Default)]
pub(crate) struct MethodOptions {
    /// `allow = "name"` or `allow("name", ..)`: the callers that may call the method. If empty, everyone may call it.
    pub(crate) allow: Vec<LitStr>,
    /// `idempotent`: calls may be retried even if they may have been executed.
    pub(crate) idempotent: Option<Path>,
    /// `timeout = "250ms"`: the default timeout of calls.
    pub(crate) timeout: Option<Duration>,
    /// `no_cancel`: the handler always runs to completion.
    pub(crate) no_cancel: bool,
    /// `rename = "wireName"`: the name of the method on the wire.
    pub(crate) rename: Option<LitStr>,
    /// `resume = from`: the argument that says where the stream of responses continues.
    pub(crate) resume: Option<Ident>,
    /// `cursor = id`: the field of the items to which that argument is set.
    pub(crate) cursor: Option<Ident>,
    /// `error = Type`: the type that is sent for the error of this method.
    pub(crate) error: Option<Type>,
    /// `skip`: the method is no part of the service.
    pub(crate) skip: bool,
    /// `stream`: the method returns an alias of a boxed stream.
    pub(crate) stream: bool,
    /// `on_client` or `on_client = expression`.
    pub(crate) on_client: Option<OnClient>,
    /// `lazy`: the `fn` of an `impl` block may run only when its future is polled.
    pub(crate) lazy: Option<Path>,
    /// The options other than `skip`, `on_client` and `lazy`, as they are written.
    pub(crate) of_calls: Vec<Meta>,
}

/// The body of a method, or the value of a constant, where a client implements the trait.
pub(crate) struct OnClient {
    pub(crate) key: Path,
    /// `None` stands for the trait's default.
    pub(crate) body: Option<TokenStream>,
}

/// The names of the options of a method.
pub(crate) const METHOD_OPTIONS: [&str; 12] = [
    "allow",
    "cursor",
    "error",
    "idempotent",
    "lazy",
    "no_cancel",
    "on_client",
    "rename",
    "resume",
    "skip",
    "stream",
    "timeout",
];
const SERVICE_OPTIONS: [&str; 14] = [
    "accept_loss",
    "allow",
    "api",
    "blocking",
    "client",
    "crate",
    "error",
    "handler",
    "implement",
    "lock",
    "methods",
    "name",
    "server",
    "visibility",
];

impl ServiceOptions {
    /// Returns the path of rpcnet's module for generated code.
    pub(crate) fn private_path(&self) -> TokenStream {
        let runtime = self.runtime_path();
        quote!(#runtime::__private)
    }

    /// Returns the path of rpcnet.
    pub(crate) fn runtime_path(&self) -> TokenStream {
        self.runtime.as_ref().map_or_else(|| quote!(::rpcnet), ToTokens::to_token_stream)
    }

    pub(crate) fn read(attribute: TokenStream, errors: &mut Errors) -> Self {
        let mut options = Self::default();
        let entries = entries(attribute, "#[rpcnet::service(name = \"wire.Name\")]", errors);
        for (key, meta) in known(entries, &SERVICE_OPTIONS, errors) {
            match key {
                "name" => options.name = wire_name(&meta, key, "shop.Orders", errors),
                "allow" => options.allow = callers(&meta, key, errors),
                "accept_loss" => options.accept_loss = lost_fields(&meta, key, errors),
                "blocking" => options.blocking = flag(&meta, key, "rpcnet::service", errors).is_some(),
                "crate" => options.runtime = path(&meta, key, errors),
                "error" => {
                    options.error = error_type(&meta, errors);
                    options.associated_error = meta.path().get_ident().filter(|written| *written != key).cloned();
                }
                "implement" => options.implement = Some(implement(&meta, errors)),
                "lock" => options.lock = string(&meta, key, "schema.lock", errors),
                "api" => options.api = item_name(&meta, key, errors),
                "visibility" => options.visibility = visibility(&meta, errors),
                "client" => options.items.client = item_name(&meta, key, errors),
                "handler" => options.items.handler = item_name(&meta, key, errors),
                "methods" => options.items.methods = item_name(&meta, key, errors),
                "server" => options.items.server = item_name(&meta, key, errors),
                _ => unreachable!("`{key}` is in `SERVICE_OPTIONS`, but is not read"),
            }
        }
        options
    }
}

impl MethodOptions {
    pub(crate) fn read(attributes: &[Attribute], errors: &mut Errors) -> Self {
        let mut options = Self::default();
        let metas = attributes.iter().flat_map(|attribute| method_entries(attribute, errors)).collect();
        for (key, meta) in known(metas, &METHOD_OPTIONS, errors) {
            match key {
                "allow" => options.allow = callers(&meta, key, errors),
                "timeout" => options.timeout = duration(&meta, key, errors),
                "idempotent" => options.idempotent = flag(&meta, key, "rpc", errors),
                "no_cancel" => options.no_cancel = flag(&meta, key, "rpc", errors).is_some(),
                "resume" => options.resume = identifier(&meta, key, "an argument", "from", errors),
                "cursor" => options.cursor = identifier(&meta, key, "a field of the items", "id", errors),
                "rename" => options.rename = wire_name(&meta, key, "placeOrder", errors),
                "error" => options.error = error_type(&meta, errors),
                "skip" => options.skip = flag(&meta, key, "rpc", errors).is_some(),
                "on_client" => options.on_client = on_client(&meta, errors),
                "lazy" => options.lazy = flag(&meta, key, "rpc", errors),
                "stream" => options.stream = flag(&meta, key, "rpc", errors).is_some(),
                _ => unreachable!("`{key}` is in `METHOD_OPTIONS`, but is not read"),
            }
            options.of_calls.extend((!matches!(key, "skip" | "on_client" | "lazy")).then_some(meta));
        }
        options
    }
}

impl OnClient {
    /// Reads the options of an associated constant, which can have only this one.
    pub(crate) fn of_constant(attributes: &[Attribute], errors: &mut Errors) -> Option<Self> {
        let rpc = attributes.iter().filter(|attribute| is_rpc(attribute.path()));
        let metas = rpc.flat_map(|attribute| method_entries(attribute, errors)).collect();
        let (_, meta) = known(metas, &["on_client"], errors).pop()?;
        on_client(&meta, errors)
    }
}

/// Returns whether `path` names `#[rpc(..)]`, the attribute with a method's options.
pub(crate) fn is_rpc(path: &Path) -> bool {
    path.is_ident("rpc")
}

/// The example in error messages. It is safe to copy for every method, unlike `idempotent`, which allows retries of
/// calls that may have run.
const METHOD_EXAMPLE: &str = "#[rpc(timeout = \"2s\")]";

fn method_entries(attribute: &Attribute, errors: &mut Errors) -> Vec<Meta> {
    let message = match &attribute.meta {
        Meta::List(list) => return entries(list.tokens.clone(), METHOD_EXAMPLE, errors),
        Meta::Path(_) => format!("`#[rpc]` has no options: remove it, or write, for example, `{METHOD_EXAMPLE}`"),
        Meta::NameValue(_) => format!("`rpc` needs options in parentheses, such as `{METHOD_EXAMPLE}`"),
    };
    errors.at(&attribute.meta, message);
    Vec::new()
}

/// Parses the options separately, so that an invalid one is reported at its own tokens.
fn entries(tokens: TokenStream, example: &str, errors: &mut Errors) -> Vec<Meta> {
    // An expression may have any commas and angle brackets, so valid options are left to the parser.
    if let Ok(metas) = Punctuated::<Meta, Token![,]>::parse_terminated.parse2(tokens.clone())
        && metas.iter().any(|meta| meta.path().is_ident("on_client"))
    {
        return metas.into_iter().collect();
    }
    let tokens: Vec<TokenTree> = tokens.into_iter().collect();
    // A comma between generic arguments does not end an option.
    let mut open_brackets = 0_usize;
    let is_comma = |token: &TokenTree| {
        let TokenTree::Punct(punct) = token else { return false };
        match punct.as_char() {
            '<' => open_brackets += 1,
            '>' => open_brackets = open_brackets.saturating_sub(1),
            _ => {}
        }
        punct.as_char() == ',' && open_brackets == 0
    };
    let mut options: Vec<&[TokenTree]> = tokens.split(is_comma).collect();
    // The last option is empty after a trailing comma, or if there are no options.
    options.pop_if(|last| last.is_empty());
    let parsed = options.into_iter().filter_map(|option| {
        let option: TokenStream = option.iter().cloned().collect();
        let meta = syn::parse2(option.clone()).or_else(|_| with_type.parse2(option.clone()));
        meta.map_err(|_| errors.at(option, format!("expected an option, such as `{example}`"))).ok()
    });
    parsed.collect()
}

/// Parses `key = Type`, where the type is no valid expression.
fn with_type(input: ParseStream<'_>) -> syn::Result<Meta> {
    let (path, eq_token) = (input.parse()?, input.parse()?);
    let value = Expr::Verbatim(input.parse::<Type>()?.into_token_stream());
    Ok(Meta::NameValue(MetaNameValue { path, eq_token, value }))
}

/// Returns the options with known names. Reports unknown and duplicate ones.
fn known(metas: Vec<Meta>, names: &[&'static str], errors: &mut Errors) -> Vec<(&'static str, Meta)> {
    let mut known: Vec<(&'static str, Meta)> = Vec::new();
    for meta in metas {
        let written = meta.path().get_ident().map(Ident::to_string).unwrap_or_default();
        // `Error` is the usual name of an associated error type.
        let is_option = |name: &&str| *name == written || (*name == "error" && written == "Error");
        let Some(name) = names.iter().copied().find(is_option) else {
            let message = match foreign_option(&meta, names) {
                Some(advice) => format!("unknown option: {advice}"),
                None => format!("unknown option: expected one of {}", listed(names)),
            };
            errors.at(meta.path(), message);
            continue;
        };
        if known.iter().any(|(earlier, _)| *earlier == name) {
            errors.at(meta, format!("duplicate option `{name}`: remove one of them"));
        } else {
            known.push((name, meta));
        }
    }
    known
}

/// If `meta` is an option of tarpc or jsonrpsee, returns what to write instead.
fn foreign_option(meta: &Meta, names: &[&str]) -> Option<String> {
    let value = match meta {
        Meta::NameValue(pair) => string_literal(&pair.value).map(|string| string.value()),
        Meta::Path(_) | Meta::List(_) => None,
    };
    let name = meta.path().get_ident()?.to_string();
    match &*name {
        "name" if names.contains(&"rename") => {
            Some(format!("write `rename = \"{}\"`", value.as_deref().unwrap_or("wireName")))
        }
        "namespace" if names.contains(&"name") => Some(format!(
            "write the whole name of the service, such as `name = \"{}.Name\"`",
            value.as_deref().unwrap_or("shop")
        )),
        "derive" | "derive_serde" => Some("no messages are generated, so remove it".to_owned()),
        _ => None,
    }
}

fn listed(names: &[&str]) -> String {
    let mut list = String::new();
    for (index, name) in names.iter().enumerate() {
        let separator = if index == 0 { "" } else { ", " };
        // Writing to a string cannot fail.
        let _ = write!(list, "{separator}`{name}`");
    }
    list
}

fn flag(meta: &Meta, key: &str, attribute: &str, errors: &mut Errors) -> Option<Path> {
    if let Meta::NameValue(pair) = meta
        && matches!(&pair.value, Expr::Lit(ExprLit { lit: Lit::Bool(value), .. }) if !value.value)
    {
        errors.at(meta, format!("`{key}` is off by default: remove it"));
        return None;
    }
    if !matches!(meta, Meta::Path(_)) {
        errors.at(meta, format!("`{key}` has no value: write `#[{attribute}({key})]`"));
    }
    Some(meta.path().clone())
}

fn string(meta: &Meta, key: &str, example: &str, errors: &mut Errors) -> Option<LitStr> {
    if let Meta::NameValue(pair) = meta
        && let Some(string) = string_literal(&pair.value)
    {
        return Some(string.clone());
    }
    errors.at(meta, format!("`{key}` needs a string: write `{key} = \"{example}\"`"));
    None
}

/// Parses `key = name` and `key = "name"`.
fn identifier(meta: &Meta, key: &str, meaning: &str, example: &str, errors: &mut Errors) -> Option<Ident> {
    let name = value(meta);
    if name.is_none() {
        errors.at(meta, format!("`{key}` needs the name of {meaning}: write, for example, `{key} = {example}`"));
    }
    name
}

fn error_type(meta: &Meta, errors: &mut Errors) -> Option<Type> {
    let ty = value(meta);
    if ty.is_none() {
        errors.at(meta, "`error` needs the type that is sent: write, for example, `error = MyError`");
    }
    ty
}

fn on_client(meta: &Meta, errors: &mut Errors) -> Option<OnClient> {
    let body = match meta {
        Meta::Path(_) => None,
        Meta::NameValue(pair) => Some(pair.value.to_token_stream()),
        Meta::List(_) => {
            errors.at(meta, "`on_client` needs an expression: write, for example, `on_client = false`");
            return None;
        }
    };
    Some(OnClient { key: meta.path().clone(), body })
}

fn visibility(meta: &Meta, errors: &mut Errors) -> Option<Visibility> {
    let string = string(meta, "visibility", "pub(crate)", errors)?;
    let visibility = string.parse().ok().filter(|visibility| *visibility != Visibility::Inherited);
    if visibility.is_none() {
        errors.at(string, "invalid visibility: write, for example, `visibility = \"pub(crate)\"`");
    }
    visibility
}

/// Parses the value of an option, which may be in quotes.
fn value<T: Parse>(meta: &Meta) -> Option<T> {
    let value = &meta.require_name_value().ok()?.value;
    string_literal(value).map_or_else(|| syn::parse2(value.to_token_stream()), LitStr::parse).ok()
}

fn implement(meta: &Meta, errors: &mut Errors) -> Implement {
    if let Meta::Path(_) = meta {
        return Implement::ALL;
    }
    match meta.require_list().and_then(|list| list.parse_args_with(Punctuated::<Ident, Token![,]>::parse_terminated)) {
        Ok(names) if names.iter().all(|name| name == "client" || name == "remote") => {
            let has = |wanted: &str| names.iter().any(|name| name == wanted);
            Implement { client: has("client"), remote: has("remote") }
        }
        _ => {
            errors.at(
                meta,
                "invalid value: write `implement`, `implement(client)`, `implement(remote)` or `implement()`",
            );
            Implement::ALL
        }
    }
}

/// Returns the string literal in `expression`. A literal from a declarative macro may be in an invisible group.
fn string_literal(expression: &Expr) -> Option<&LitStr> {
    match expression {
        Expr::Lit(ExprLit { lit: Lit::Str(string), .. }) => Some(string),
        Expr::Group(group) => string_literal(&group.expr),
        _ => None,
    }
}

fn duration(meta: &Meta, key: &str, errors: &mut Errors) -> Option<Duration> {
    let string = string(meta, key, "250ms", errors)?;
    match Duration::parse(&string.value()) {
        Ok(duration) => Some(duration),
        Err(reason) => {
            let remedy = "write an integer and a unit (`us`, `ms`, `s`, `m` or `h`), such as `timeout = \"250ms\"`";
            errors.at(string, format!("{reason}: {remedy}"));
            None
        }
    }
}

/// Parses `key = "text"` and `key("text", "text")`. Returns no strings for any other form.
fn strings(meta: &Meta) -> Vec<LitStr> {
    match meta {
        Meta::List(list) => {
            let strings = list.parse_args_with(Punctuated::<LitStr, Token![,]>::parse_terminated);
            strings.map(|strings| strings.into_iter().collect()).unwrap_or_default()
        }
        Meta::NameValue(pair) => string_literal(&pair.value).cloned().into_iter().collect(),
        Meta::Path(_) => Vec::new(),
    }
}

fn lost_fields(meta: &Meta, key: &str, errors: &mut Errors) -> Vec<LitStr> {
    let fields = strings(meta);
    if fields.is_empty() {
        errors
            .at(meta, format!("`{key}` needs the name of each field: write, for example, `{key}(\"User.password\")`"));
    }
    fields
}

/// Parses `allow = "name"` and `allow("name", "name")`. Without a valid name, the service is refused, so that no method
/// is open to everyone by mistake.
fn callers(meta: &Meta, key: &str, errors: &mut Errors) -> Vec<LitStr> {
    let names = strings(meta);
    if names.is_empty() {
        errors.at(meta, format!("`{key}` needs the name of a caller: write `{key} = \"spiffe://prod/billing\"`"));
    }
    for name in &names {
        if let Some(problem) = peer::problem(&name.value()) {
            let remedy = "write a URI such as `spiffe://prod/billing`, all URIs below a path such as `spiffe://prod/*`, \
                          or a DNS name";
            errors.at(name, format!("{problem}: {remedy}"));
        }
    }
    names
}

fn wire_name(meta: &Meta, key: &str, example: &str, errors: &mut Errors) -> Option<LitStr> {
    let string = string(meta, key, example, errors)?;
    let name = string.value();
    // A dot separates the service from the method, so a method's name cannot contain one.
    let dots = key == "name";
    let fits = |c: char| c.is_alphanumeric() || matches!(c, '_' | '-') || (dots && c == '.');
    if !name.is_empty() && name.chars().all(fits) {
        return Some(string);
    }
    let dot = if dots { ", `.`" } else { "" };
    let message = format!("invalid name: use only letters, digits, `_`, `-`{dot}, such as `{key} = \"{example}\"`");
    errors.at(string, message);
    None
}

fn item_name(meta: &Meta, key: &str, errors: &mut Errors) -> Option<Ident> {
    if let Meta::Path(_) = meta {
        let message = format!("the {key} is always generated: remove `{key}`, or rename it with `{key} = \"MyName\"`");
        errors.at(meta, message);
        return None;
    }
    let example = "MyName";
    let string = string(meta, key, example, errors)?;
    if let Ok(name) = string.parse::<Ident>() {
        return Some(name);
    }
    errors.at(string, format!("invalid name of an item: write an identifier, such as `{key} = \"{example}\"`"));
    None
}

fn path(meta: &Meta, key: &str, errors: &mut Errors) -> Option<Path> {
    let example = "my_crate::rpcnet";
    let string = string(meta, key, example, errors)?;
    if let Ok(path) = string.parse_with(Path::parse_mod_style) {
        return Some(path);
    }
    errors.at(string, format!("invalid path: write the path of the rpcnet crate, such as `{key} = \"{example}\"`"));
    None
}
