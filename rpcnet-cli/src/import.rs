//! `rpcnet import`, which writes Rust source for `.proto` files.

use std::{
    error::Error,
    fs,
    io::{self, Write},
    path::{Path, PathBuf},
    process::ExitCode,
};

use rpcnet::__internal::{
    encoding::method_id,
    input::{read_bytes, read_text},
};
use rpcnet_protobuf::Proto;
use similar::TextDiff;

use crate::output::printable;

/// Write traits and types for .proto files, with the names that tonic and prost give them
///
/// The result is source that you own and may edit. It embeds the files, for the gRPC gateway.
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

    /// Write nothing; print a diff and fail if the .proto files have changed since the import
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
        let imported = rpcnet_protobuf::import(&self.read_files()?)?;
        let path = printable(&self.output.to_string_lossy());
        let mut stdout = io::stdout();
        let existing = match read_text(&self.output) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => String::new(),
            text => text.map_err(|error| format!("cannot read `{path}`: {error}"))?,
        };
        let (licence, written) = existing.split_at(existing.find(MARKER).unwrap_or_default());
        let text = format!("{licence}{MARKER}{}\n{}", checksum(&imported.source), imported.source);
        let has_same_files = essence(&existing).contains(&essence(&imported.descriptors));
        let is_edited = is_edited(written);
        if essence(&existing) == essence(&text) {
            writeln!(stdout, "{path} is up to date")?;
        } else if is_edited && has_same_files && !self.force {
            writeln!(stdout, "{path} has changes of its own, and embeds the current files")?;
        } else if self.check {
            let diff = TextDiff::from_lines(&existing, &text).unified_diff().header("existing", "imported").to_string();
            writeln!(stdout, "{}{path} is outdated: run the command without --check", printable(&diff))?;
            return Ok(ExitCode::FAILURE);
        } else if is_edited && !self.force {
            let remedy = "commit it, run the command with --force, and merge your changes again";
            return Err(format!("`{path}` has changes that would be lost: {remedy}").into());
        } else {
            let created = self.output.parent().map_or(Ok(()), fs::create_dir_all);
            created
                .and_then(|()| fs::write(&self.output, text))
                .map_err(|error| format!("cannot write `{path}`: {error}"))?;
            writeln!(stdout, "wrote {path}")?;
        }
        Ok(ExitCode::SUCCESS)
    }

    fn read_files(&self) -> Result<Proto, Box<dyn Error>> {
        let unreadable = |file: &Path, error| format!("cannot read `{}`: {error}", file.display());
        let is_text = |file: &Path| file.extension().is_some_and(|extension| extension.eq_ignore_ascii_case("proto"));
        if let [set] = &self.files[..]
            && !is_text(set)
        {
            return Ok(Proto::from_descriptor_set(&read_bytes(set).map_err(|error| unreadable(set, error))?)?);
        }
        let absolute = |path: &PathBuf| dunce::canonicalize(path).map_err(|error| unreadable(path, error));
        let mut folders: Vec<_> = self.folders.iter().map(absolute).collect::<Result<_, _>>()?;
        // As for `protoc`, a name may also be relative to an include folder.
        let find = |file: &PathBuf| match folders.iter().map(|folder| folder.join(file)).find(|path| path.exists()) {
            Some(included) if !file.exists() => Ok(included),
            _ => absolute(file),
        };
        let files: Vec<_> = self.files.iter().map(find).collect::<Result<_, _>>()?;
        if folders.is_empty() {
            folders.extend(files.iter().filter_map(|file| file.parent()).map(Path::to_owned));
        }
        let for_command = |error: String| {
            error.replace("pass it to `Proto::parse_files`, or its folder to `Proto::open`", "pass its folder with -I")
        };
        Ok(Proto::open(files, folders).map_err(|error| for_command(error.to_string()))?)
    }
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
