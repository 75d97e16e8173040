//! Reads service definitions, and separates the services from the other items.

use std::cell::RefCell;
use std::mem;
use std::ops::Range;
use std::path::{Path, PathBuf};

use proc_macro2::{Ident, LexError, TokenStream};
use quote::ToTokens;
use rpcnet_codegen::{Expansion, input};
use syn::spanned::Spanned;
use syn::{AttrStyle, Attribute, File, Item, ItemTrait, ItemUse, Meta, UseTree, Visibility};

use crate::diagnostic::Diagnostic;
use crate::error::{Error, Kind};
use crate::folder;
use crate::lock;
use crate::rules;

/// A parsed definition file, with the generated code of its services.
pub(crate) struct Input {
    pub(crate) path: PathBuf,
    /// The attributes of the file, such as its documentation and lints.
    pub(crate) attributes: Vec<Attribute>,
    /// The imports from other crates and modules.
    pub(crate) imports: Vec<ItemUse>,
    /// Whether the file has items other than services and imports.
    pub(crate) has_items: bool,
    /// Whether the file defines macros.
    pub(crate) has_macros: bool,
    /// The source text without the services and the file's attributes.
    pub(crate) text: String,
    /// The services, in the order of the file. Never empty.
    pub(crate) services: Vec<Service>,
}

pub(crate) struct Service {
    pub(crate) name: Ident,
    pub(crate) folder: String,
    pub(crate) expansion: Expansion,
    /// The path of the lock file, which may not exist yet.
    pub(crate) lock: Option<PathBuf>,
}

impl Input {
    pub(crate) fn read(path: &Path) -> Result<Self, Error> {
        let source = input::read_text(path).map_err(|error| Error::reading(path, error))?;
        // Line endings depend on the checkout, and must not affect the output.
        let source = source.replace("\r\n", "\n");
        let refused = |error| Error(Kind::Refused(Diagnostic::all(error, path, &source)));
        let tokens: TokenStream = source.parse().map_err(|error: LexError| refused(error.into()))?;
        input::check_depth(tokens.clone()).map_err(refused)?;
        let file = syn::parse2(tokens).map_err(refused)?;
        let input = Self::of(path, &source, file).map_err(refused)?;
        if input.services.is_empty() { Err(Error(Kind::NoService(path.to_owned()))) } else { Ok(input) }
    }

    /// Returns the file name without the path, which would depend on where rpcnet-gen was run.
    pub(crate) fn name(&self) -> String {
        self.path.file_name().unwrap_or_default().to_string_lossy().into_owned()
    }

    fn of(path: &Path, source: &str, file: File) -> syn::Result<Self> {
        let mut errors = Vec::new();
        let mut cut: Vec<Range<usize>> = file.attrs.iter().map(|attribute| attribute.span().byte_range()).collect();
        let mut services = Vec::new();
        let mut rest = Vec::new();
        for item in file.items {
            rules::item(&item, &mut errors);
            let range = item.span().byte_range();
            match definition(item) {
                Ok(definition) => {
                    cut.push(range);
                    services.push(definition);
                }
                Err(item) => rest.push(*item),
            }
        }
        let names = Names::of(&rest);
        let mut expanded = Vec::new();
        for definition in services {
            rules::service(&definition.service, &names.private, &mut errors);
            match definition.expand(path) {
                Ok(service) => expanded.push(service),
                Err(error) => errors.push(error),
            }
        }
        let mut errors = errors.into_iter();
        if let Some(mut first) = errors.next() {
            first.extend(errors);
            return Err(first);
        }
        let is_macro = |item: &Item| matches!(item, Item::Macro(item) if item.ident.is_some());
        Ok(Self {
            path: path.to_owned(),
            attributes: file.attrs,
            has_items: rest.iter().any(|item| !matches!(item, Item::Use(_))),
            has_macros: rest.iter().any(is_macro),
            imports: rest.into_iter().filter_map(|item| import(item, &names.own)).collect(),
            text: without(source, &cut),
            services: expanded,
        })
    }
}

/// A trait with `#[rpcnet::service]`, and the options of the attribute.
struct Definition {
    options: TokenStream,
    service: ItemTrait,
}

impl Definition {
    /// Expands the service. `path` is the path of the definition file.
    fn expand(self, path: &Path) -> syn::Result<Service> {
        let Self { options, service } = self;
        let name = service.ident.clone();
        let found = RefCell::new(None);
        let read = |name: &str| {
            let path = lock::path(path, name)?;
            let (text, error) = input::read_lock(&path).map_or_else(|error| (None, Some(error)), |text| (text, None));
            found.replace(Some((path, error)));
            text
        };
        let expansion = rpcnet_codegen::expand_service(options, service.into_token_stream(), read)?;
        match found.into_inner() {
            Some((path, Some(error))) => {
                Err(syn::Error::new(name.span(), format!("cannot read the lock file `{}`: {error}", path.display())))
            }
            found => Ok(Service { folder: folder::of(&name), name, expansion, lock: found.map(|(path, _)| path) }),
        }
    }
}

/// Returns `item` as a service, or unchanged if it is not one.
fn definition(item: Item) -> Result<Definition, Box<Item>> {
    let Item::Trait(mut service) = item else { return Err(Box::new(item)) };
    let mut attributes = mem::take(&mut service.attrs);
    let is_service = |attribute: &Attribute| {
        let last = attribute.path().segments.last();
        last.is_some_and(|last| last.ident == "service") && attribute.style == AttrStyle::Outer
    };
    let found = attributes.iter().position(is_service).map(|position| attributes.remove(position));
    service.attrs = attributes;
    match found.map(|attribute| attribute.meta) {
        Some(Meta::List(list)) => Ok(Definition { options: list.tokens, service }),
        Some(Meta::Path(_)) => Ok(Definition { options: TokenStream::new(), service }),
        // Leave `#[service = ".."]` to rustc, which reports it as an error.
        Some(Meta::NameValue(_)) | None => Err(Box::new(Item::Trait(service))),
    }
}

/// The names of the items in the definition.
#[derive(Default)]
struct Names {
    own: Vec<Ident>,
    /// The names of private items.
    private: Vec<Ident>,
}

impl Names {
    fn of(items: &[Item]) -> Self {
        let mut names = Self::default();
        for item in items {
            if let Some((name, visibility)) = named(item) {
                names.own.push(name.clone());
                names.private.extend(matches!(visibility, Visibility::Inherited).then(|| name.clone()));
            }
        }
        // Private imports from modules of the definition count as private items, because only `types.rs` can use them.
        for item in items {
            if let Item::Use(import) = item
                && matches!(import.vis, Visibility::Inherited)
                && is_own(import, &names.own)
            {
                bound(&import.tree, &mut names.private);
            }
        }
        names
    }
}

fn named(item: &Item) -> Option<(&Ident, &Visibility)> {
    match item {
        Item::Enum(item) => Some((&item.ident, &item.vis)),
        Item::Mod(item) => Some((&item.ident, &item.vis)),
        Item::Struct(item) => Some((&item.ident, &item.vis)),
        Item::Trait(item) => Some((&item.ident, &item.vis)),
        Item::Type(item) => Some((&item.ident, &item.vis)),
        Item::Union(item) => Some((&item.ident, &item.vis)),
        _ => None,
    }
}

fn import(item: Item, own: &[Ident]) -> Option<ItemUse> {
    match item {
        Item::Use(mut import) if !is_own(&import, own) => {
            // The import becomes private, because the generated modules do not re-export it.
            import.attrs.retain(|attribute| attribute.path().is_ident("cfg"));
            import.vis = Visibility::Inherited;
            Some(import)
        }
        _ => None,
    }
}

/// Returns whether the import refers to an item of the definition.
fn is_own(import: &ItemUse, own: &[Ident]) -> bool {
    let mut tree = &import.tree;
    while let UseTree::Path(path) = tree {
        if path.ident != "self" {
            return import.leading_colon.is_none() && own.contains(&path.ident);
        }
        tree = &path.tree;
    }
    false
}

/// Collects the names that an import defines. Ignores globs.
fn bound(tree: &UseTree, names: &mut Vec<Ident>) {
    match tree {
        UseTree::Path(path) => bound(&path.tree, names),
        UseTree::Name(name) => names.push(name.ident.clone()),
        UseTree::Rename(rename) => names.push(rename.rename.clone()),
        UseTree::Group(group) => group.items.iter().for_each(|tree| bound(tree, names)),
        UseTree::Glob(_) => {}
    }
}

/// Returns `source` without the ranges in `cut`. Leaves at most one empty line in their place.
fn without(source: &str, cut: &[Range<usize>]) -> String {
    let mut text = String::new();
    let mut position = 0;
    for range in cut {
        join(&mut text, source.get(position..range.start).unwrap_or_default());
        position = range.end;
    }
    join(&mut text, source.get(position..).unwrap_or_default());
    text.trim_matches('\n').trim_end().to_owned()
}

fn join(text: &mut String, part: &str) {
    let kept = text.trim_end().len();
    text.truncate(kept);
    let part = part.trim_start_matches(['\n', ' ']);
    if !text.is_empty() && !part.is_empty() {
        text.push_str("\n\n");
    }
    text.push_str(part);
}
