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
    existing_traits: "existing-traits.md",
    concepts: "concepts.md",
    errors: "errors.md",
    calling_services: "calling-services.md",
    streaming: "streaming.md",
    testing: "testing.md",
    authentication: "authentication.md",
    interceptors: "interceptors.md",
    evolution: "evolution.md",
    both_directions: "both-directions.md",
    agents: "agents.md",
    daemons_and_plugins: "daemons-and-plugins.md",
    overload: "overload.md",
}

// The chapter "clusters/platforms.md" is missing here, because its snippets need many dependencies. `rpcnet-discovery`
// compiles it.
//
// The code of "tutorial.md", "walkthroughs/cluster.md", "walkthroughs/page-and-worker.md" and "walkthroughs/login.md"
// belongs to projects of their own. `testing/tutorials` compiles and runs it.
chapters! {
    installation: "installation.md",
    service_macro: "macro.md",
    transports: "transports.md",
    models: "models.md",
    batching: "batching.md",
    descriptions: "descriptions.md",
    arrays: "arrays.md",
    command_line: "command-line.md",
    typescript: "typescript.md",
    browser: "browser.md",
    python: "python.md",
    grpc: "grpc.md",
    http: "http.md",
    security: "security.md",
    clusters_overview: "clusters/overview.md",
    clusters_discovery: "clusters/discovery.md",
    clusters_load_balancing: "clusters/load-balancing.md",
    clusters_failures: "clusters/failures.md",
    clusters_equal_nodes: "clusters/equal-nodes.md",
    performance: "performance.md",
    checklist: "checklist.md",
    compatibility: "compatibility.md",
    glossary: "glossary.md",
    production: "production.md",
    observability: "observability.md",
    metrics: "metrics.md",
    configuration: "configuration.md",
    migration: "migration.md",
    reference: "reference.md",
    troubleshooting: "troubleshooting.md",
    reference_clusters: "reference/clusters.md",
    reference_gateways: "reference/gateways.md",
    reference_models: "reference/models.md",
    reference_operation: "reference/operation.md",
    reference_python: "reference/python.md",
    reference_rust: "reference/rust.md",
    reference_schema_changes: "reference/schema-changes.md",
    reference_security: "reference/security.md",
    reference_typescript: "reference/typescript.md",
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
