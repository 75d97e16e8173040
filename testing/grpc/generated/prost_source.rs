//! Writes prost's types for the descriptor set `files/NAME.binpb` of each argument to `src/prost/NAME/mod.rs`.

use std::{env, error::Error, fs};

use prost::Message;

fn main() -> Result<(), Box<dyn Error>> {
    for name in env::args().skip(1) {
        let set = prost_types::FileDescriptorSet::decode(&*fs::read(format!("files/{name}.binpb"))?)?;
        let folder = format!("src/prost/{name}");
        fs::create_dir_all(&folder)?;
        // prost panics for some names. The test then finds no module.
        let compile = || prost_build::Config::new().out_dir(&folder).include_file("mod.rs").compile_fds(set);
        if let Ok(result) = std::panic::catch_unwind(compile) {
            result?;
        }
    }
    Ok(())
}
