//! Compiles the Rust snippets of the book: `cargo test -p book-tests --doc`.
//!
//! Each chapter is the documentation of a module that only exists in doctests. The snippets use the items of this
//! crate: the guides through `build.rs`, and the other chapters through hidden lines.

/// The service that `rpcnet new` defines. The snippets use this copy.
#[allow(missing_docs)]
pub mod greeting;

/// The service that the chapter "Clusters" defines. A test checks that this file and the chapter contain the same code.
#[allow(missing_docs)]
pub mod compute;

pub use greeting::*;

/// A handler for the snippets.
#[derive(Clone, Copy, Debug, Default)]
pub struct MyGreeting;

impl Greeting for MyGreeting {
    async fn greet(&self, request: GreetRequest) -> Result<GreetResponse, GreetingError> {
        if request.name.is_empty() {
            return Err(GreetingError::EmptyName);
        }
        Ok(GreetResponse { message: format!("Hello, {}!", request.name) })
    }
}

/// Declares a module for each chapter.
macro_rules! chapters {
    ($($module:ident: $file:literal,)*) => {
        $(
            #[cfg(doctest)]
            #[doc = include_str!(concat!("../src/", $file))]
            mod $module {}
        )*
    };
}

/// Declares a module for each guide, from the copy that `build.rs` has completed.
macro_rules! guides {
    ($($module:ident: $file:literal,)*) => {
        $(
            #[cfg(doctest)]
            #[doc = include_str!(concat!(env!("OUT_DIR"), "/", $file))]
            mod $module {}
        )*
    };
}

// `pages.rs` checks that these have no hidden lines.
guides! {
    introduction: "introduction.md",
    overview: "overview.md",
    services: "services.md",
    concepts: "concepts.md",
    errors: "errors.md",
    streaming: "streaming.md",
    testing: "testing.md",
    authentication: "authentication.md",
    interceptors: "interceptors.md",
    evolution: "evolution.md",
    existing_traits: "existing-traits.md",
    daemons_and_plugins: "daemons-and-plugins.md",
    python: "python.md",
    python_workers: "python-workers.md",
    typescript: "typescript.md",
    grpc: "grpc.md",
    http: "http.md",
    types: "types.md",
    agents: "agents.md",
    models: "models.md",
    security: "security.md",
    transports: "transports.md",
    overload: "overload.md",
}

// The code of "tutorial.md" belongs to a project of its own. `testing/tutorials` compiles and runs it.
chapters! {
    installation: "installation.md",
    clusters_overview: "clusters/overview.md",
    clusters_discovery: "clusters/discovery.md",
    clusters_load_balancing: "clusters/load-balancing.md",
    clusters_equal_nodes: "clusters/equal-nodes.md",
    checklist: "checklist.md",
    configuration: "configuration.md",
    production: "production.md",
    observability: "observability.md",
    troubleshooting: "troubleshooting.md",
    reference: "reference.md",
    command_line: "command-line.md",
    metrics: "metrics.md",
    compatibility: "compatibility.md",
    migration: "migration.md",
}

chapters! {
    readme: "../../README.md",
    readme_of_rpcnet: "../../rpcnet/README.md",
    readme_of_rpcnet_admin: "../../rpcnet-admin/README.md",
    readme_of_rpcnet_cluster: "../../rpcnet-cluster/README.md",
    readme_of_rpcnet_grpc: "../../rpcnet-grpc/README.md",
    readme_of_rpcnet_http: "../../rpcnet-http/README.md",
    readme_of_rpcnet_opentelemetry: "../../rpcnet-opentelemetry/README.md",
}
