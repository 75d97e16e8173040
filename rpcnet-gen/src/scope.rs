//! Finds the names that the items of a definition define.

use proc_macro2::{Ident, TokenStream, TokenTree};
use quote::quote;
use syn::{Attribute, Item, ItemTrait, ItemUse, TypeParamBound, UseTree, Visibility, WherePredicate, parse_quote};

/// The names of the items in the definition.
#[derive(Default)]
pub(crate) struct Scope {
    /// The names of types and modules.
    pub(crate) own: Vec<Ident>,
    /// The names of private types and modules.
    pub(crate) private: Vec<Ident>,
    /// The names of private functions, constants and statics.
    pub(crate) private_values: Vec<Ident>,
    pub(crate) imported: Vec<Ident>,
    pub(crate) macros: Vec<Ident>,
    /// All items with a name.
    pub(crate) items: Vec<Named>,
}

/// The name of an item, and what an import of it has to repeat.
#[derive(Clone)]
pub(crate) struct Named {
    name: Ident,
    visibility: Visibility,
    attributes: Vec<Attribute>,
}

impl Scope {
    pub(crate) fn of(items: &[Item]) -> Self {
        let mut scope = Self::default();
        for item in items {
            scope.add(item);
        }
        // Private imports from modules of the definition count as private items, because only `types.rs` can use them.
        for item in items {
            if let Item::Use(import) = item
                && matches!(import.vis, Visibility::Inherited)
                && is_own(import, &scope.own)
            {
                bound(&import.tree, &mut scope.private);
            }
        }
        scope
    }

    fn add(&mut self, item: &Item) {
        match item {
            Item::Enum(item) => self.add_type(Named::new(&item.ident, &item.vis, &item.attrs)),
            Item::Mod(item) => self.add_type(Named::new(&item.ident, &item.vis, &item.attrs)),
            Item::Struct(item) => self.add_type(Named::new(&item.ident, &item.vis, &item.attrs)),
            Item::Trait(item) => self.add_type(Named::new(&item.ident, &item.vis, &item.attrs)),
            Item::Type(item) => self.add_type(Named::new(&item.ident, &item.vis, &item.attrs)),
            Item::Union(item) => self.add_type(Named::new(&item.ident, &item.vis, &item.attrs)),
            Item::Const(item) if item.ident != "_" => self.add_value(Named::new(&item.ident, &item.vis, &item.attrs)),
            Item::Fn(item) => self.add_value(Named::new(&item.sig.ident, &item.vis, &item.attrs)),
            Item::Static(item) => self.add_value(Named::new(&item.ident, &item.vis, &item.attrs)),
            Item::Use(item) => bound(&item.tree, &mut self.imported),
            Item::Macro(item) => self.macros.extend(item.ident.clone()),
            _ => {}
        }
    }

    fn add_type(&mut self, item: Named) {
        self.own.push(item.name.clone());
        self.private.extend(item.is_private().then(|| item.name.clone()));
        self.add_item(item);
    }

    fn add_value(&mut self, item: Named) {
        self.private_values.extend(item.is_private().then(|| item.name.clone()));
        self.add_item(item);
    }

    fn add_item(&mut self, item: Named) {
        // One import covers a type and a value with the same name.
        if !self.items.iter().any(|other| other.name == item.name && other.attributes == item.attributes) {
            self.items.push(item);
        }
    }
}

impl Named {
    pub(crate) fn new(name: &Ident, visibility: &Visibility, attributes: &[Attribute]) -> Self {
        let attributes = attributes.iter().filter_map(|attribute| match attribute.path().get_ident() {
            Some(name) if name == "cfg" => Some(attribute.clone()),
            Some(name) if name == "deprecated" => Some(parse_quote!(#[allow(deprecated)])),
            _ => None,
        });
        Self { name: name.clone(), visibility: visibility.clone(), attributes: attributes.collect() }
    }

    pub(crate) fn is_private(&self) -> bool {
        match &self.visibility {
            Visibility::Inherited => true,
            Visibility::Restricted(restricted) => restricted.path.is_ident("self"),
            Visibility::Public(_) => false,
        }
    }

    pub(crate) fn import_from(&self, module: &Ident) -> TokenStream {
        let Self { name, visibility, attributes } = self;
        quote!(#(#attributes)* #visibility use #module::#name;)
    }
}

/// Returns whether the import refers to an item of the definition.
pub(crate) fn is_own(import: &ItemUse, own: &[Ident]) -> bool {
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
pub(crate) fn bound(tree: &UseTree, names: &mut Vec<Ident>) {
    match tree {
        UseTree::Path(path) => bound(&path.tree, names),
        UseTree::Name(name) => names.push(name.ident.clone()),
        UseTree::Rename(rename) => names.push(rename.rename.clone()),
        UseTree::Group(group) => group.items.iter().for_each(|tree| bound(tree, names)),
        UseTree::Glob(_) => {}
    }
}

/// Returns the supertraits that are named without a module.
pub(crate) fn supertraits(service: &ItemTrait) -> Vec<Ident> {
    let name = |bound: &TypeParamBound| match bound {
        TypeParamBound::Trait(bound) if bound.path.segments.len() == 1 => Some(bound.path.segments[0].ident.clone()),
        _ => None,
    };
    let predicates = service.generics.where_clause.iter().flat_map(|clause| &clause.predicates);
    let further = predicates
        .filter_map(|predicate| if let WherePredicate::Type(of) = predicate { Some(&of.bounds) } else { None });
    service.supertraits.iter().chain(further.flatten()).filter_map(name).collect()
}

pub(crate) fn has_glob(tree: &UseTree) -> bool {
    match tree {
        UseTree::Path(path) => has_glob(&path.tree),
        UseTree::Group(group) => group.items.iter().any(has_glob),
        UseTree::Glob(_) => true,
        UseTree::Name(_) | UseTree::Rename(_) => false,
    }
}

/// Returns the first identifier in `tokens` that is one of `names`, and is not the name of an attribute.
pub(crate) fn mentioned(tokens: TokenStream, names: &[Ident]) -> Option<Ident> {
    let mut follows_pound = false;
    tokens.into_iter().find_map(|token| {
        let is_attribute = follows_pound;
        follows_pound = matches!(&token, TokenTree::Punct(punct) if punct.as_char() == '#');
        match token {
            TokenTree::Ident(ident) => names.contains(&ident).then_some(ident),
            TokenTree::Group(group) => mentioned(group.stream().into_iter().skip(is_attribute.into()).collect(), names),
            TokenTree::Punct(_) | TokenTree::Literal(_) => None,
        }
    })
}
