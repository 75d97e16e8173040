//! Compares services with their lock files, in the tests that `#[rpcnet::service(lock = "…")]` generates.

use std::{
    fmt,
    fs::File,
    io::{self, Seek, Write},
    path::Path,
};

use rpcnet_schema::{Changes, Revision};
use serde::{Deserialize, Serialize};

use super::ServiceDescription;
use crate::{call::schema::Described, sys::text_of};

/// The reason why a service does not match its lock file.
pub struct LockError(String);

// Tests print errors with `Debug`.
impl fmt::Debug for LockError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// Compares a service with the lock file at `path`. `S` provides the service's schema.
///
/// Adds compatible changes to the file. If the environment variable `RPCNET_LOCK` is `write`, adds all changes. Does
/// not change the file if the variable `CI` is set, because the changes would be thrown away.
///
/// `conditional` contains the names of methods with a `cfg`. If one is missing in this build, its locked version is
/// kept.
///
/// # Errors
///
/// Returns an error if a field would be lost in calls, if a change may break clients of the locked version, if the file
/// cannot be read or written, or if it is outdated and the variable `CI` is set.
pub fn check_lock<S: Described>(path: &str, conditional: &[&str]) -> Result<(), LockError> {
    let accept = std::env::var_os("RPCNET_LOCK").is_some_and(|value| value == "write");
    let undescribed = || LockError("the types of the service cannot be described, because `Deserialize` panics".into());
    let complete = S::schema().complete().ok_or_else(undescribed)?;
    if let Some(refusal) = S::schema().refusal() {
        return Err(LockError(refusal));
    }
    let in_ci = std::env::var_os("CI").is_some_and(|value| !value.is_empty() && value != "false");
    complete.warnings().iter().chain(&complete.losses()).for_each(|warning| warn(warning));
    update(&complete.for_documented_lock_file(), conditional, path.as_ref(), accept, in_ci).map_err(LockError)
}

/// Compares `current` with the lock file, and updates the file if they differ. Fails if changes may break clients,
/// unless `accept` is `true`. If `in_ci` is `true`, writes nothing, and fails if the service has changed. A file that
/// only lacks details, as an earlier version of rpcnet wrote it, causes a warning, so that an upgrade fails no test.
fn update(
    current: &ServiceDescription,
    conditional: &[&str],
    path: &Path,
    accept: bool,
    in_ci: bool,
) -> Result<(), String> {
    let name = path.display();
    let failed = |error: io::Error| format!("cannot update `{name}`: {error}");
    let changed =
        |text: &str| changed(text, current, conditional, accept).map_err(|problem| format!("`{name}`: {problem}"));
    // First opens the file only for reading, because an unchanged file may be read-only. The file is locked,
    // because other tests may update other services in it at the same time.
    let text = match File::open(path).and_then(|file| file.lock_shared().and_then(|()| text_of(&file))) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => String::new(),
        text => text.map_err(|error| format!("cannot read `{name}`: {error}"))?,
    };
    let Some(change) = changed(&text)? else { return Ok(()) };
    let report = |change: &Change| change.warnings.iter().for_each(|doubt| warn(&format!("`{name}`: {doubt}")));
    if in_ci {
        let service = &current.name;
        let outdated =
            format!("`{name}` is outdated: run the tests of `{service}` on your machine, and commit the file");
        if !change.adds_only_details {
            return Err(outdated);
        }
        warn(&format!("{outdated}; it lacks details that generated clients need"));
        report(&change);
        return Ok(());
    }
    let file = File::options().read(true).write(true).create(true).truncate(false).open(path).map_err(failed)?;
    file.lock().map_err(failed)?;
    let before = text_of(&file).map_err(failed)?;
    let Some(change) = changed(&before)? else { return Ok(()) };
    report(&change);
    let write = |()| file.set_len(0).and_then(|()| (&file).write_all(change.text.as_bytes()));
    (&file).rewind().and_then(write).map_err(failed)
}

fn warn(text: &str) {
    // The test harness would hide the output of `eprintln!`. A warning that cannot be printed is no failure.
    let _ = writeln!(io::stderr(), "warning: {text}");
}

/// A service in a lock file.
#[derive(Serialize, Deserialize)]
struct Entry {
    /// The [`REVISION`] of the version of rpcnet that has written the entry, or 0 if it had none.
    #[serde(default)]
    revision: u32,
    /// Whether the file keeps doc comments, for generated clients. One such entry turns this on for all.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    documented: bool,
    #[serde(flatten)]
    service: ServiceDescription,
}

/// The revision of this version's descriptions. Within a revision, an unchanged service has the same description.
const REVISION: u32 = 2;
/// The first revision that describes types in full detail.
const DETAILED_REVISION: u32 = 1;
/// The first revision that records `allow` and `no_cancel`.
const PROTECTED_REVISION: u32 = 2;

/// A new version of a lock file.
#[derive(Debug, PartialEq)]
struct Change {
    text: String,
    /// The differences that may be due to the version of rpcnet that has written the file.
    warnings: Vec<String>,
    /// Whether the service itself may be unchanged.
    adds_only_details: bool,
}

/// Returns the new version of a lock file, or `None` if it already contains `current`.
fn changed(
    text: &str,
    current: &ServiceDescription,
    conditional: &[&str],
    accept: bool,
) -> Result<Option<Change>, String> {
    let mut entries: Vec<Entry> = match text.trim() {
        "" => Vec::new(),
        text => serde_json::from_str(text)
            .map_err(|error| format!("not a valid lock file: {error}; remove the file and run the test again"))?,
    };
    let documented = entries.iter().any(|entry| entry.documented);
    let current = if documented { current } else { &current.for_lock_file() };
    let (warnings, adds_only_details) = match entries.iter_mut().find(|entry| entry.service.name == current.name) {
        Some(locked) => {
            let current = with_missing(current, &locked.service, conditional);
            if locked.service == current {
                return Ok(None);
            }
            let changes = locked.service.for_lock_file().changes(revision(locked.revision), &current.for_lock_file());
            if !(accept || changes.breaking.is_empty() && changes.uncertain.is_empty()) {
                return Err(explain(&current.name, &changes));
            }
            let mut warnings = changes.warnings;
            let mut recordable = current.clone();
            if locked.revision < PROTECTED_REVISION {
                warnings.extend(unrecorded_protection(&current));
                recordable = current.without_protection();
            }
            let adds_only_details = changes.is_refinement
                || locked.service == recordable
                || locked.service == recordable.without_recent_notes();
            *locked = Entry { revision: REVISION, documented, service: current };
            (warnings, adds_only_details)
        }
        None => {
            entries.push(Entry { revision: REVISION, documented, service: current.clone() });
            (Vec::new(), false)
        }
    };
    entries.sort_by(|left, right| left.service.name.cmp(&right.service.name));
    let text = format(&entries).map_err(|error| error.to_string())?;
    Ok(Some(Change { text, warnings, adds_only_details }))
}

/// Returns a warning for each method with an option that an entry before [`PROTECTED_REVISION`] lacks.
fn unrecorded_protection(service: &ServiceDescription) -> Vec<String> {
    let mut warnings = Vec::new();
    for method in &service.methods {
        let options = [("allow", !method.allowed_callers.is_empty()), ("no_cancel", method.no_cancel)];
        warnings.extend(options.into_iter().filter(|(_, is_set)| *is_set).map(|(option, _)| {
            format!(
                "an earlier version of rpcnet has left out `{option}` of `{}.{}`, so generated handlers in Python and \
                 TypeScript ignore it: run `rpcnet sync`, or `cargo test` and then `rpcnet gen`",
                service.name, method.name
            )
        }));
    }
    warnings
}

fn revision(number: u32) -> Revision {
    if number < DETAILED_REVISION { Revision::Earlier } else { Revision::Current }
}

/// Returns the services of a lock file, each with its revision.
pub fn read_lock(text: &str) -> Result<Vec<(ServiceDescription, Revision)>, serde_json::Error> {
    let entries: Vec<Entry> = serde_json::from_str(text)?;
    Ok(entries.into_iter().map(|entry| (entry.service, revision(entry.revision))).collect())
}

/// Adds the methods that a `cfg` disables in this build, and their types, as they are in the lock file.
fn with_missing(current: &ServiceDescription, locked: &ServiceDescription, conditional: &[&str]) -> ServiceDescription {
    let mut all = current.clone();
    // `conditional` contains a name several times if the method has several `cfg` variants.
    for name in conditional {
        if !all.methods.iter().any(|method| method.name == *name)
            && let Some(missing) = locked.method(name)
        {
            all.methods.extend(missing.methods);
            for (name, definition) in missing.types {
                all.types.entry(name).or_insert(definition);
            }
            for (name, text) in missing.type_documentation {
                all.type_documentation.entry(name).or_insert(text);
            }
            for (name, details) in missing.type_details {
                all.type_details.entry(name).or_insert(details);
            }
        }
    }
    all.methods.sort_by(|left, right| left.name.cmp(&right.name));
    all
}

/// Returns the text of a lock file with these services.
pub fn schema_lock(services: &[ServiceDescription]) -> Result<String, serde_json::Error> {
    let entry = |service| Entry { revision: REVISION, documented: false, service };
    format(&Vec::from_iter(services.iter().cloned().map(entry)))
}

fn format(entries: &[impl Serialize]) -> Result<String, serde_json::Error> {
    serde_json::to_string_pretty(entries).map(|text| compact(&text))
}

/// Writes each part of a JSON document on a single line if it fits, so that a changed field is one line in a diff.
fn compact(pretty: &str) -> String {
    let lines: Vec<&str> = pretty.lines().collect();
    let indentation = |line: &str| line.len() - line.trim_start().len();
    let mut text = String::new();
    let mut at = 0;
    while let Some(line) = lines.get(at) {
        let indentation_of_line = indentation(line);
        let is_end = |other: &&str| indentation(other) == indentation_of_line;
        // A part with more lines than a line has characters does not fit.
        let end = lines[at + 1..].iter().take(LINE_LENGTH_MAX).position(is_end);
        let part = match end {
            Some(end) if line.ends_with(['{', '[']) => &lines[at..at + end + 2],
            _ => &lines[at..=at],
        };
        let joined = part.iter().map(|line| line.trim_start()).collect::<Vec<_>>().join(" ");
        let fits = indentation_of_line + joined.len() <= LINE_LENGTH_MAX;
        text.extend([&line[..indentation_of_line], if fits { &joined } else { line.trim_start() }, "\n"]);
        at += if fits { part.len() } else { 1 };
    }
    text
}

const LINE_LENGTH_MAX: usize = 100;

fn explain(service: &str, Changes { breaking, uncertain, .. }: &Changes) -> String {
    let mut text = String::new();
    if !breaking.is_empty() {
        let advice = |word, advice| if breaking.iter().any(|change| change.contains(word)) { advice } else { "" };
        text = format!(
            "`{service}` has changes that break existing clients:\n  {}\n\n\
             Clients and servers are not updated at the same moment. Until all are updated, these calls fail or lose \
             values.\n\
             {}{}\
             - Add a field as an `Option` or with `#[serde(default)]`, and keep the old one until all clients are \
             updated.\n\
             - Rename a field only in the code, with `#[serde(rename = \"old name\")]`.\n\
             - For other changes, add a method.\n",
            breaking.join("\n  "),
            advice(" variant", VARIANT_ADVICE),
            advice("send the value back", WRITE_BACK_ADVICE),
        );
    }
    if !uncertain.is_empty() {
        let list = uncertain.join("\n  ");
        text.extend([format!("`{service}` has changes that may break existing clients, so check them:\n  {list}\n\n")]);
    }
    text + "To accept the changes, run `RPCNET_LOCK=write cargo test`, and commit the file."
}

const WRITE_BACK_ADVICE: &str = "- Keep a new field out of a type that clients receive and send back: give it methods \
                                 of its own, or let the handler keep the stored value if the field is missing.\n";

const VARIANT_ADVICE: &str = "- Update all receivers of an enum before anyone sends its new variant. Give it a fallback with \
                              `#[serde(other)]`, so that later variants break nothing.\n";

#[cfg(test)]
mod tests {
    use super::*;

    fn service(arguments: &str) -> ServiceDescription {
        let text = format!(
            r#"{{"name": "Greeting", "types": {{}}, "methods": [{{"name": "greet", "arguments": [{arguments}],
                "response": {{"primitive": "string"}}, "error": {{"primitive": "string"}}}}]}}"#
        );
        serde_json::from_str(&text).expect("a valid description")
    }

    #[test]
    fn advice_on_variants_is_given_for_changed_enums() {
        let changes = |change: &str| Changes { breaking: vec![change.to_owned()], ..Changes::default() };
        let has_advice = |change: &str| explain("Jobs", &changes(change)).contains("#[serde(other)]");
        assert!(has_advice("`list response.state`: the receiver does not know the variant `Paused`"));
        assert!(!has_advice("`list` was removed"));
    }

    #[test]
    fn short_json_values_are_written_on_one_line() {
        let short = "a".repeat(40);
        let long = "b".repeat(60);
        let value = serde_json::json!([{"x": [1, {"y": "{"}]}, {"y": [short, long, {}]}]);
        let pretty = serde_json::to_string_pretty(&value).expect("valid JSON");
        let expected = format!(
            "[\n  {{ \"x\": [ 1, {{ \"y\": \"{{\" }} ] }},\n  {{\n    \"y\": [\n      \"{short}\",\n      \"{long}\",\n      \
             {{}}\n    ]\n  }}\n]\n"
        );
        assert_eq!(compact(&pretty), expected);
    }

    #[test]
    fn compatible_changes_are_written_and_others_refused() -> Result<(), String> {
        const NAME: &str = r#"{"name": "name", "type": {"primitive": "string"}}"#;
        const NOTE: &str = r#"{"name": "note", "type": {"optional": {"primitive": "u8"}}, "optional": true}"#;
        let path = std::env::temp_dir().join(format!("rpcnet-lock-{}", std::process::id()));
        let read = || std::fs::read_to_string(&path).expect("a lock file");
        update(&service(NOTE), &[], &path, false, false)?;
        let first = read();
        update(&service(NOTE), &[], &path, false, false)?;
        assert_eq!(read(), first);

        std::fs::write(&path, format!("\u{feff}{first}")).expect("written");
        update(&service(NOTE), &[], &path, false, true)?;
        std::fs::write(&path, &first).expect("written");

        let error =
            update(&service(&format!("{NOTE}, {NAME}")), &[], &path, false, false).expect_err("a required argument");
        assert!(error.contains("  `greet.name` is required, but not sent\n"), "{error}");
        assert_eq!(read(), first, "a refused change is not written");
        update(&service(&format!("{NOTE}, {NAME}")), &[], &path, true, false)?;
        let error = update(&service(NAME), &[], &path, false, false).expect_err("an uncertain change");
        assert!(error.contains("may break existing clients") && error.contains("`greet.note` is sent"), "{error}");
        update(&service(NAME), &[], &path, true, false)?;
        assert!(!read().contains("note"), "an accepted change is written");
        let extended = service(&format!("{NAME}, {NOTE}"));
        let error = update(&extended, &[], &path, false, true).expect_err("CI would lose the change");
        assert!(error.contains("is outdated"), "{error}");
        update(&extended, &[], &path, false, false)?;
        update(&extended, &[], &path, false, true)?;
        std::fs::remove_file(&path).map_err(|error| error.to_string())
    }

    #[test]
    fn file_of_an_earlier_version_passes_in_ci_and_is_completed_elsewhere() -> Result<(), Box<dyn std::error::Error>> {
        let mut traced = service(r#"{"name": "id", "type": {"opaque": {"name": "Id"}}}"#);
        traced.methods[0].timeout = Some(std::time::Duration::from_secs(7));
        let mut complete = service(r#"{"name": "id", "type": {"primitive": "u8"}}"#);
        complete.methods[0].timeout = traced.methods[0].timeout;
        let folder = tempfile::tempdir()?;
        let path = folder.path().join("schema.lock");
        let earlier = format(&[traced.without_documentation()])?;
        std::fs::write(&path, &earlier)?;

        update(&complete, &[], &path, false, true)?;
        assert_eq!(std::fs::read_to_string(&path)?, earlier);
        update(&complete, &[], &path, false, false)?;
        assert_eq!(
            std::fs::read_to_string(&path)?,
            format(&[Entry { revision: REVISION, documented: false, service: complete.clone() }])?
        );
        update(&complete, &[], &path, false, true)?;

        complete.methods[0].timeout = None;
        let error = update(&complete, &[], &path, false, true).expect_err("another timeout");
        assert!(error.contains("is outdated"), "{error}");
        update(&complete, &[], &path, false, false)?;
        Ok(())
    }

    #[test]
    fn file_that_says_nothing_about_writing_stays_valid_for_a_type_that_omits_a_field() -> Result<(), String> {
        let account = |flags: &str| {
            let text = format!(
                r#"{{"name": "Accounts", "methods": [{{"name": "get", "arguments": [], "error": "binary",
                    "response": {{"named": "Account"}}}}], "types": {{"Account": {{"struct": {{"named": [
                    {{"name": "password", "type": "binary" {flags}}}]}}}}}}}}"#
            );
            serde_json::from_str::<ServiceDescription>(&text).expect("a valid description")
        };
        let lock = format(&[account("")]).expect("a lock file");
        let change = changed(&lock, &account(r#", "omitted": true"#), &[], false)?.expect("more details");
        assert!(change.adds_only_details && change.warnings[0].contains("the sender may omit it"), "{change:?}");
        let with_default = changed(&lock, &account(r#", "omitted": true, "optional": true"#), &[], false);
        assert!(with_default.is_err_and(|error| error.contains("the sender may omit it")));

        let current_lock = changed("", &account(""), &[], false)?.expect("a new file").text;
        let omitted = changed(&current_lock, &account(r#", "omitted": true"#), &[], false);
        assert!(omitted.is_err_and(|error| error.contains("the sender may omit it")));
        Ok(())
    }

    #[test]
    fn allow_and_no_cancel_are_recorded_and_added_to_earlier_files() -> Result<(), Box<dyn std::error::Error>> {
        let open = service("");
        let mut protected = open.clone();
        protected.methods[0].allowed_callers = vec!["billing.example".into()];
        protected.methods[0].no_cancel = true;
        assert_eq!(protected.for_peers(), open.for_peers());
        for revision in 0..=REVISION {
            let lock = format(&[Entry { revision, documented: false, service: open.clone() }])?;
            assert_eq!(changed(&lock, &open, &[], false)?, None);
            let change = changed(&lock, &protected, &[], false)?.expect("new options");
            assert_eq!(read_lock(&change.text)?, [(protected.clone(), Revision::Current)]);
            let is_earlier = revision < PROTECTED_REVISION;
            assert_eq!(change.adds_only_details, is_earlier, "{revision}");
            for option in ["`allow` of `Greeting.greet`", "`no_cancel` of `Greeting.greet`"] {
                assert_eq!(change.warnings.iter().any(|warning| warning.contains(option)), is_earlier, "{change:?}");
            }
            assert!(!changed(&change.text, &open, &[], false)?.expect("removed options").adds_only_details);
        }
        Ok(())
    }

    #[test]
    fn only_a_documented_file_keeps_doc_comments() -> Result<(), String> {
        let mut current = service("");
        let plain = changed("", &current, &[], false)?.expect("a new file").text;
        current.methods[0].documentation = "Greets.".into();
        assert_eq!(changed(&plain, &current, &[], false)?, None);

        let marked = plain.replacen('{', r#"{"documented": true,"#, 1);
        let Change { text: lock, adds_only_details, .. } = changed(&marked, &current, &[], false)?.expect("a comment");
        assert!(!adds_only_details);
        assert_eq!(changed(&lock, &current, &[], false)?, None);
        current.name = "Other".into();
        let lock = changed(&lock, &current, &[], false)?.expect("a service").text;
        assert_eq!(lock.matches("Greets.").count(), 2, "{lock}");
        Ok(())
    }

    #[test]
    fn wider_or_hidden_type_outdates_a_current_file() -> Result<(), String> {
        let with_id = |ty: &str| service(&format!(r#"{{"name": "id", "type": {ty}}}"#));
        let lock = changed("", &with_id(r#"{"primitive": "u32"}"#), &[], false)?.expect("a new file").text;
        for ty in [r#"{"primitive": "u64"}"#, r#"{"opaque": {"name": "Id"}}"#] {
            assert!(!changed(&lock, &with_id(ty), &[], true)?.expect("a change").adds_only_details, "{ty}");
        }
        Ok(())
    }

    #[test]
    fn opaque_part_that_has_changed_must_be_accepted() -> Result<(), String> {
        let with_id = |ty: &str| service(&format!(r#"{{"name": "id", "type": {ty}}}"#));
        let lock = changed("", &with_id(r#"{"opaque": {"name": "Id"}}"#), &[], false)?.expect("a new file").text;
        for ty in [r#"{"primitive": "u64"}"#, r#"{"opaque": {"name": "Key"}}"#] {
            let error = changed(&lock, &with_id(ty), &[], false).expect_err(ty);
            assert!(error.contains("`greet.id` is not described in both versions"), "{error}");
        }
        Ok(())
    }

    #[test]
    fn unchanged_opaque_part_is_not_reported_beside_another_change() -> Result<(), String> {
        const ID: &str = r#"{"name": "id", "type": {"opaque": {"name": "Id"}}}"#;
        const NOTE: &str = r#"{"name": "note", "type": {"optional": "binary"}, "optional": true}"#;
        let lock = changed("", &service(ID), &[], false)?.expect("a new file").text;
        let change = changed(&lock, &service(&format!("{ID}, {NOTE}")), &[], false)?.expect("a new argument");
        assert_eq!(change.warnings, [""; 0]);
        Ok(())
    }

    #[test]
    fn unchecked_part_is_only_a_detail() -> Result<(), String> {
        let mut current = service("");
        let lock = changed("", &current, &[], false)?.expect("a new file").text;
        current.type_details.entry("Event".into()).or_default().unchecked.push("Event.id".into());
        assert!(changed(&lock, &current, &[], false)?.expect("a detail").adds_only_details);
        Ok(())
    }

    #[test]
    fn methods_disabled_by_a_cfg_stay_in_the_lock_file() -> Result<(), String> {
        let one = service("");
        let mut both = one.clone();
        both.methods.push(one.methods[0].clone());
        both.methods[1].name = "debug".into();
        both = both.without_documentation();
        let lock = changed("", &both, &[], false)?.expect("a new file").text;
        assert_eq!(changed(&lock, &one, &["debug", "debug"], false), Ok(None));
        let error = changed(&lock, &one, &[], false).expect_err("a removed method");
        assert!(error.contains("`debug` was removed"), "{error}");
        Ok(())
    }
}
