//! The files of a new project. Some templates are stored under different names, so that Cargo and Git do not use them
//! in this repository.

use crate::sync::outputs::{Language, Output};

/// A path in the project, and its template.
pub(super) type Template = (&'static str, &'static str);

pub(super) const LOCK: &str = include_str!("../../templates/schema.lock");

pub(super) const RUST: &[Template] = &[
    ("Cargo.toml", include_str!("../../templates/manifest.toml")),
    (".gitignore", include_str!("../../templates/gitignore")),
    ("README.md", include_str!("../../templates/README.md")),
    ("schema.lock", LOCK),
    ("src/lib.rs", include_str!("../../templates/src/lib.rs")),
    ("src/bin/server.rs", include_str!("../../templates/src/bin/server.rs")),
    ("src/bin/client.rs", include_str!("../../templates/src/bin/client.rs")),
];

/// A client in another language.
pub(super) struct Client {
    language: Language,
    pub(super) module: &'static str,
    pub(super) runtime: &'static str,
    /// A section for the project's README.
    pub(super) readme: &'static str,
    pub(super) files: &'static [Template],
}

pub(super) const PYTHON: Client = Client {
    language: Language::Python,
    module: "python/api.py",
    runtime: "python/rpcnet",
    readme: include_str!("../../templates/python/README.md"),
    files: &[
        ("python/.gitignore", include_str!("../../templates/python/gitignore")),
        ("python/client.py", include_str!("../../templates/python/client.py")),
        ("python/requirements.txt", include_str!("../../templates/python/requirements.txt")),
        ("python/run", include_str!("../../templates/python/run")),
    ],
};

pub(super) const WEB: Client = Client {
    language: Language::Typescript,
    module: "web/api.ts",
    runtime: "web/rpcnet",
    readme: include_str!("../../templates/web/README.md"),
    files: &[
        ("web/.gitignore", include_str!("../../templates/web/gitignore")),
        ("web/index.html", include_str!("../../templates/web/index.html")),
        ("web/main.ts", include_str!("../../templates/web/main.ts")),
        ("web/package.json", include_str!("../../templates/web/package.json")),
        ("web/style.css", include_str!("../../templates/web/style.css")),
        ("web/tsconfig.json", include_str!("../../templates/web/tsconfig.json")),
    ],
};

impl Client {
    pub(super) fn output(&self) -> Output {
        Output {
            language: self.language,
            file: self.module.into(),
            runtime: Some(self.runtime.into()),
            native: true,
            services: Vec::new(),
            package: None,
        }
    }

    /// Returns [`Self::output`] as a line of `Cargo.toml`.
    pub(super) fn manifest_line(&self) -> String {
        let Self { language, module, runtime, .. } = self;
        let language = format!("{language:?}").to_lowercase();
        format!("    {{ language = {language:?}, file = {module:?}, native = true, runtime = {runtime:?} }},\n")
    }
}

/// Inserts the project's name into a template.
pub(super) fn fill(template: &str, name: &str) -> String {
    // Replaces `hello_rpc` first, because the new package name may contain this text.
    template.replace("\r\n", "\n").replace("hello_rpc", &name.replace('-', "_")).replace("hello-rpc", name)
}

/// Adds the listener for the page to the server's code.
pub(super) fn with_websocket(server: &str) -> String {
    let builder = r#"ServerConfig::development()
            // For the page in `web`, because browsers do not trust a development certificate.
            .with_plaintext_websocket("127.0.0.1:7480")
            .with_allowed_origins(["http://127.0.0.1:5173", "http://localhost:5173"])"#;
    server.replace("ServerConfig::development()", builder)
}
