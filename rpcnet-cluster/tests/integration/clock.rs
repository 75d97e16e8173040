//! Checks that no timing depends on the wall clock, so that clock changes have no effect.

use std::{fs, path::Path};

/// The files that may read the wall clock. `environment` provides the date for the number of a node's current run
/// (its generation), and `snapshot` stores the time of a snapshot.
const READERS: [&str; 2] = ["src/environment.rs", "src/snapshot.rs"];

#[test]
fn only_generations_and_snapshots_read_the_wall_clock() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let (mut folders, mut readers) = (vec![root.join("src")], Vec::new());
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(folder).expect("a folder of this crate") {
            let path = entry.expect("it can be read").path();
            if path.is_dir() {
                folders.push(path);
            } else if fs::read_to_string(&path).expect("source text").contains("SystemTime") {
                readers.push(path.strip_prefix(root).expect("it is in there").to_owned());
            }
        }
    }
    readers.sort_unstable();
    assert_eq!(readers, READERS.map(Path::new));
}
