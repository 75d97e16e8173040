//! `rpcnet import`, which writes Rust source for `.proto` files.

use std::{
    collections::BTreeSet,
    error::Error,
    fs, io,
    path::{Path, PathBuf},
    process::ExitCode,
};

use rpcnet::__internal::{
    encoding::method_id,
    input::{read_bytes, read_text},
};
use rpcnet_protobuf::{Imported, Proto, ProtoError, TypePaths, import, import_traits};
use similar::TextDiff;

use crate::output::{print_line, print_note, printable};

/// Write traits and types for .proto files, with the names that tonic and prost give them
///
/// The result is source that you own and may edit. It embeds the files, for the gRPC gateway. With
/// --types, it has only the traits, over the types that your build generates with prost.
#[derive(Debug, clap::Args)]
pub(crate) struct Import {
    /// .proto files, or one descriptor set
    #[arg(required = true, value_name = "FILE")]
    files: Vec<PathBuf>,

    /// Folder that contains the files or their imports; can be repeated [default: the folders of the files]
    #[arg(short = 'I', long = "include", value_name = "FOLDER")]
    folders: Vec<PathBuf>,

    /// Rust file to write, such as `src/api.rs`
    #[arg(short, long, value_name = "FILE")]
    output: PathBuf,

    /// Write only traits, over prost's types in a module, such as `shop.v1=crate::pb`; can be repeated
    ///
    /// The name is a package, a message, or `.` for a module with all packages. As for prost's `extern_path`, the
    /// longest matching name applies.
    #[arg(long, value_name = "NAME=PATH")]
    types: Vec<String>,

    /// Write nothing; print a diff and fail if the .proto files have changed since the import
    ///
    /// With `--types`, fails only if the traits have changed.
    #[arg(long)]
    check: bool,

    /// Replace the output even if it was edited
    #[arg(long, conflicts_with = "check")]
    force: bool,
}

/// The start of the first line, which ends with a checksum of the rest.
const MARKER: &str = "// Written by `rpcnet import`. You may edit this file. Checksum: ";

impl Import {
    pub(crate) fn run(self) -> Result<ExitCode, Box<dyn Error>> {
        let path = printable(&self.output.to_string_lossy());
        let existing = match read_text(&self.output) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => String::new(),
            text => text.map_err(|error| format!("cannot read `{path}`: {error}"))?,
        };
        let imported = self.import(&existing)?;
        for note in &imported.notes {
            print_note(note)?;
        }
        let (licence, written) = existing.split_at(existing.find(MARKER).unwrap_or_default());
        let text = format!("{licence}{MARKER}{}\n{}", checksum(&imported.source), imported.source);
        // Traits embed no files, so only their text shows whether they are current.
        let has_same_files = self.types.is_empty() && imported.is_embedded_in(&existing);
        let is_edited = is_edited(written);
        // An earlier release has written other code for the same files, which starts with other attributes.
        let is_earlier = imported.source.lines().next().is_some_and(|head| !essence(written).contains(&essence(head)));
        let is_equivalent = is_earlier && !is_edited && has_same_files && outline(&existing) == outline(&text);
        if essence(&existing) == essence(&text) || (self.check && is_equivalent) {
            print_line(&format!("{path} is up to date"))?;
        } else if is_edited && has_same_files && !self.force {
            print_line(&format!("{path} has changes of its own, and embeds the current files"))?;
        } else if self.check {
            let changes = printable(&changes(&existing, &text, &imported));
            print_line(&format!("{changes}{path} is outdated: run the command without --check"))?;
            return Ok(ExitCode::FAILURE);
        } else if is_edited && !self.force {
            let remedy = "commit it, run the command with --force, and merge your changes again";
            return Err(format!("`{path}` has changes that would be lost: {remedy}").into());
        } else {
            let created = self.output.parent().map_or(Ok(()), fs::create_dir_all);
            created
                .and_then(|()| fs::write(&self.output, text))
                .map_err(|error| format!("cannot write `{path}`: {error}"))?;
            print_line(&format!("wrote {path}"))?;
        }
        Ok(ExitCode::SUCCESS)
    }

    fn import(&self, existing: &str) -> Result<Imported, Box<dyn Error>> {
        let is_text = |file: &Path| file.extension().is_some_and(|extension| extension.eq_ignore_ascii_case("proto"));
        if let [set] = &self.files[..]
            && !is_text(set)
        {
            let set = read_bytes(set).map_err(|error| unreadable(set, &error))?;
            return Ok(self.source(&Proto::from_descriptor_set(&set)?)?);
        }
        let folders: Vec<_> = self.folders.iter().map(|folder| absolute(folder)).collect::<Result<_, _>>()?;
        // As for `protoc`, a name may also be relative to an include folder.
        let find = |file: &PathBuf| match folders.iter().map(|folder| folder.join(file)).find(|path| path.exists()) {
            Some(included) if !file.exists() => Ok(included),
            _ => absolute(file),
        };
        let files: BTreeSet<_> = self.files.iter().map(find).collect::<Result<_, _>>()?;
        if !folders.is_empty() {
            return self.import_files(&files, folders);
        }
        let folders: BTreeSet<_> = files.iter().filter_map(|file| file.parent()).collect();
        let outer_first = self.import_files(&files, &folders);
        if folders.len() == 1 || outer_first.as_ref().is_ok_and(|imported| imported.is_embedded_in(existing)) {
            return outer_first;
        }
        // A file in an inner folder has two names. The imports may use the shorter one, and so may the existing source.
        match self.import_files(&files, folders.iter().rev()) {
            Ok(imported) if outer_first.is_err() || imported.is_embedded_in(existing) => Ok(imported),
            _ => outer_first,
        }
    }

    fn import_files(
        &self,
        files: &BTreeSet<PathBuf>,
        folders: impl IntoIterator<Item = impl AsRef<Path>>,
    ) -> Result<Imported, Box<dyn Error>> {
        let for_command = |error: String| {
            error.replace("pass it to `Proto::parse_files`, or its folder to `Proto::open`", "pass its folder with -I")
        };
        Ok(self.source(&Proto::open(files, folders).map_err(|error| for_command(error.to_string()))?)?)
    }

    fn source(&self, proto: &Proto) -> Result<Imported, ProtoError> {
        if self.types.is_empty() { import(proto) } else { import_traits(proto, &TypePaths::parse(&self.types)?) }
    }
}

fn absolute(path: &Path) -> Result<PathBuf, String> {
    dunce::canonicalize(path).map_err(|error| unreadable(path, &error))
}

fn unreadable(path: &Path, error: &io::Error) -> String {
    format!("cannot read `{}`: {error}", path.display())
}

/// Returns a diff of two sources, in which the names of the changed files stand for their embedded bytes.
fn changes(existing: &str, text: &str, imported: &Imported) -> String {
    let [old, new] = [existing, text].map(Imported::without_embedded_bytes);
    let mut changes = TextDiff::from_lines(&old, &new).unified_diff().header("existing", "imported").to_string();
    for name in imported.files_missing_in(existing) {
        changes += &format!("the declarations of `{name}` have changed\n");
    }
    changes
}

/// Returns the documentation and the names of the items, which the embedded files do not determine.
fn outline(source: &str) -> Vec<&str> {
    const STARTS: [&str; 4] = ["///", "pub struct ", "pub enum ", "pub trait "];
    let lines = source.lines().map(|line| line.trim_start().trim_end_matches([' ', '{', '}']));
    lines.filter(|line| STARTS.iter().any(|start| line.starts_with(start))).collect()
}

/// Returns whether a file has content that the command has not written.
fn is_edited(text: &str) -> bool {
    match text.strip_prefix(MARKER).and_then(|rest| rest.split_once('\n')) {
        Some((recorded, source)) => recorded.trim() != checksum(source),
        None => !text.trim().is_empty(),
    }
}

fn checksum(source: &str) -> String {
    format!("{:016x}", method_id(&essence(source)))
}

/// Returns source without the characters that rustfmt and git add or remove.
fn essence(source: &str) -> String {
    source.chars().filter(|letter| !letter.is_whitespace() && !matches!(letter, ',' | '{' | '}')).collect()
}
