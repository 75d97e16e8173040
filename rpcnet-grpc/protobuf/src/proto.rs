//! Compiles `.proto` files, without `protoc`.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    path::Path,
};

use prost_reflect::DescriptorPool;
use protox::{
    Compiler,
    file::{ChainFileResolver, FileResolver, GoogleFileResolver},
};

use crate::{
    ProtoError,
    sources::{self, Folder, OptionsFile, Texts},
};

/// Compiled `.proto` files, with the parts of them that are not served.
///
/// The files `google/protobuf/*.proto` are built in. A file has up to 16 MiB, and is in proto3 or proto2: editions are
/// not supported.
///
/// ```
/// let proto = rpcnet_protobuf::Proto::parse(
///     r#"syntax = "proto3";
///        package shop;
///        service Shop { rpc Place(Order) returns (Order); }
///        message Order { uint64 id = 1; string coupon = 2; }"#,
/// )?
/// .exclude("shop.Order.coupon");
/// # Ok::<(), rpcnet_protobuf::ProtoError>(())
/// ```
#[derive(Clone)]
pub struct Proto {
    pub(crate) pool: DescriptorPool,
    /// The files that are only imported, whose services need no trait.
    pub(crate) imports: BTreeSet<String>,
    pub(crate) exclusions: BTreeSet<String>,
}

/// The name of the file of [`Proto::parse`].
pub(crate) const FILE_NAME: &str = "service.proto";

impl Proto {
    /// Compiles the text of one file.
    ///
    /// # Errors
    ///
    /// Fails if the text is invalid, or imports a file that is not built in.
    pub fn parse(text: &str) -> Result<Self, ProtoError> {
        Self::parse_files(&[(FILE_NAME, text)])
    }

    /// Compiles several files. Each has the name by which the others import it, and its text.
    ///
    /// # Errors
    ///
    /// Fails if a text is invalid, or an import is missing.
    pub fn parse_files(files: &[(&str, &str)]) -> Result<Self, ProtoError> {
        let texts: BTreeMap<_, _> = files.iter().map(|&(name, text)| (name.to_owned(), text.to_owned())).collect();
        if texts.len() < files.len() {
            return Err(ProtoError("two .proto files have the same name: pass each file once".to_owned()));
        }
        Self::compile(Texts(texts), files.iter().map(|(name, _)| name))
    }

    /// Reads and compiles files. They and their imports must be in `include_folders`, as for `protoc -I`.
    ///
    /// # Errors
    ///
    /// Fails if a file is invalid or cannot be read.
    pub fn open(
        files: impl IntoIterator<Item = impl AsRef<Path>>,
        include_folders: impl IntoIterator<Item = impl AsRef<Path>>,
    ) -> Result<Self, ProtoError> {
        let mut resolver = ChainFileResolver::new();
        include_folders.into_iter().for_each(|folder| resolver.add(Folder(folder.as_ref().to_owned())));
        Self::compile(resolver, files)
    }

    /// Reads an encoded `FileDescriptorSet`, as `buf build` and `protoc --include_imports` write it.
    ///
    /// # Errors
    ///
    /// Fails if the set is invalid, or lacks an import that is not built in.
    pub fn from_descriptor_set(set: &[u8]) -> Result<Self, ProtoError> {
        let failed = |reason| ProtoError(format!("cannot read the descriptor set: {reason}"));
        let (resolver, names) = sources::descriptor_set(set).map_err(failed)?;
        Self::compile(resolver, names)
    }

    /// Declares that a part has no partner, by its full name, such as `shop.v1.Order.coupon`.
    ///
    /// - A service or a method is not served.
    /// - A request that sets an excluded field or enum value is refused.
    /// - A field that only Rust has is left out of responses, and has its default in requests. Its full name starts
    ///   with that of the message.
    ///
    /// Binding fails if the name stands for nothing.
    #[must_use]
    pub fn exclude(mut self, name: impl AsRef<str>) -> Self {
        self.exclusions.insert(name.as_ref().trim_start_matches('.').replace('/', "."));
        self
    }

    /// Checks that the files declare a service, by its full name. A gateway does not serve a trait that they lack.
    ///
    /// # Errors
    ///
    /// Fails if no file declares the service.
    pub fn require_service(&self, name: &str) -> Result<(), ProtoError> {
        self.pool.get_service_by_name(name).map(drop).ok_or_else(|| {
            ProtoError(format!(
                "the .proto files have no service `{name}`: pass the descriptor set with its file, or run `rpcnet \
                 import` again if the service was removed"
            ))
        })
    }

    /// Returns the encoded `FileDescriptorSet` of the files and their imports.
    pub fn descriptor_set(&self) -> Vec<u8> {
        self.pool.encode_to_vec()
    }

    fn compile(
        given: impl FileResolver + 'static,
        files: impl IntoIterator<Item = impl AsRef<Path>>,
    ) -> Result<Self, ProtoError> {
        let mut resolver = ChainFileResolver::new();
        resolver.add(OptionsFile);
        resolver.add(given);
        resolver.add(GoogleFileResolver::new());
        let mut compiler = Compiler::with_file_resolver(resolver);
        if let Err(error) = compiler.open_files(files) {
            // protox refuses some similar names that `protoc` accepts.
            let is_clash = ["camel-case name", "JSON name"].iter().any(|words| error.to_string().contains(words));
            let remedy = match error.is_file_not_found() {
                true => ": pass it to `Proto::parse_files`, or its folder to `Proto::open`",
                false if is_clash => ": rename one of the two fields",
                false => "",
            };
            // Only the `Debug` text has the file and the line.
            return Err(ProtoError(format!("cannot compile the .proto file: {error:?}{remedy}")));
        }
        let imports = compiler.files().filter(|file| file.is_import()).map(|file| file.name().to_owned()).collect();
        Ok(Self { pool: compiler.descriptor_pool(), imports, exclusions: BTreeSet::new() })
    }
}

impl fmt::Debug for Proto {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let files: Vec<_> = self.pool.files().map(|file| file.name().to_owned()).collect();
        f.debug_struct("Proto").field("files", &files).field("exclusions", &self.exclusions).finish()
    }
}
