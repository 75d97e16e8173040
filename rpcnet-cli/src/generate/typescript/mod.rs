//! Generates a TypeScript module for the npm package in `clients/typescript`.

mod definitions;
mod service;
mod syntax;
#[cfg(test)]
mod tests;
mod times;

use self::definitions::{Names, Types};
use super::{input::Input, names::Scope};

const IMPORTS: &str = "\nimport * as rpcnet from \"rpcnet\";\n";
/// Bundlers keep all of `codec`, so this large and rare codec has an entry point of its own.
const TENSOR_IMPORT: &str = "import { tensor as _tensor } from \"rpcnet/tensor\";\n";

const API_COMMENT: &str = "/** The methods of the client. A mock can have this type as well. */";

/// The keywords of TypeScript, and the names that the module uses itself.
const RESERVED: &str = "any arguments as async await bigint boolean break case catch class const continue debugger \
    declare default delete do else enum eval export extends false finally for function globalThis if implements import \
    in infer instanceof interface intrinsic is keyof let never new null number object of package private protected \
    public readonly return static string super switch symbol this throw true try type typeof undefined unique unknown \
    var void while with yield AsyncIterable Map Object Promise Record Uint8Array args client codec context exports \
    handler item options requests require rpcnet _tensor _Times";

pub(super) fn generate(input: &Input) -> Result<String, String> {
    let mut scope = Scope::new(RESERVED.split_whitespace());
    let names = Names::new(input, &mut scope);
    let types = Types::new(input, &names);
    let mut parts = vec![types.declarations()?];
    let mut services = Vec::new();
    for (service, schema) in &input.services {
        services.push(service::generate(service, schema.as_ref(), &types, &mut scope)?);
    }
    // These interfaces get their names last, so that a service `ShopApi` keeps its own beside a service `Shop`.
    for service in services {
        let name = scope.add(&format!("{}Api", service.name), input);
        parts.push(service.declarations);
        parts.push(format!("\n{API_COMMENT}\nexport interface {name} {}\n", service.api));
    }
    let body = parts.concat();
    let tensor_import = if body.contains("_tensor(\"") { TENSOR_IMPORT } else { "" };
    Ok(format!("{IMPORTS}{tensor_import}\nconst {{ codec }} = rpcnet;\n{body}"))
}
