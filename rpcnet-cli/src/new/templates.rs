//! The files of a new project. Some templates are stored under different names, so that Cargo and Git do not use them
//! in this repository.

use toml::de::{DeTable, DeValue};

use crate::sync::outputs::{Language, Output};

/// A path in the project, and its template.
pub(super) type Template = (&'static str, &'static str);

pub(super) const LOCK: &str = include_str!("../../templates/schema.lock");

pub(super) const RUST: &[Template] = &[
    ("Cargo.toml", include_str!("../../templates/manifest.toml")),
    ("Dockerfile", include_str!("../../templates/Dockerfile")),
    (".dockerignore", include_str!("../../templates/dockerignore")),
    (".gitignore", include_str!("../../templates/gitignore")),
    ("README.md", include_str!("../../templates/README.md")),
    ("kubernetes.yaml", include_str!("../../templates/kubernetes.yaml")),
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
        ("python/.gitattributes", include_str!("../../templates/python/gitattributes")),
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
        ("nginx.conf", include_str!("../../templates/nginx.conf")),
        ("src/login.rs", include_str!("../../templates/src/login.rs")),
        ("src/web.rs", include_str!("../../templates/src/web.rs")),
        ("web/.gitignore", include_str!("../../templates/web/gitignore")),
        ("web/index.html", include_str!("../../templates/web/index.html")),
        ("web/main.ts", include_str!("../../templates/web/main.ts")),
        ("web/package.json", include_str!("../../templates/web/package.json")),
        ("web/style.css", include_str!("../../templates/web/style.css")),
        ("web/tsconfig.json", include_str!("../../templates/web/tsconfig.json")),
        ("web/vite.config.ts", include_str!("../../templates/web/vite.config.ts")),
    ],
};

impl Client {
    pub(super) fn output(&self) -> Output {
        Output {
            language: self.language,
            file: self.module.into(),
            runtime: Some(self.runtime.into()),
            _native: None,
            services: Vec::new(),
            package: None,
        }
    }

    /// Returns [`Self::output`] as a line of `Cargo.toml`.
    pub(super) fn manifest_line(&self) -> String {
        let Self { language, module, runtime, .. } = self;
        let language = format!("{language:?}").to_lowercase();
        format!("    {{ language = {language:?}, file = {module:?}, runtime = {runtime:?} }},\n")
    }
}

/// Returns a template without the carriage returns that Git may have added on Windows.
pub(super) fn with_line_feeds(template: &str) -> String {
    template.replace("\r\n", "\n")
}

/// Inserts the project's name into a template.
pub(super) fn fill(template: &str, name: &str) -> String {
    // Replaces `hello_rpc` first, because the new package name may contain this text.
    let text = template.replace("hello_rpc", &name.replace('-', "_")).replace("hello-rpc", name);
    text.replace("{image}", &image_name(name)).replace("{service}", &service_name(name))
}

/// Inserts the versions of Rust and of the libraries into the template of `Cargo.toml`. They are in the CLI's own
/// manifest, where Cargo's tools can update them.
pub(super) fn with_versions(template: &str) -> Result<String, &'static str> {
    const DAMAGED: &str = "the CLI was built without the versions for a new project; install it from unchanged source";
    let manifest = DeTable::parse(include_str!("../../Cargo.toml")).map_err(|_| DAMAGED)?;
    let manifest = DeValue::Table(manifest.into_inner());
    let libraries = ["target", "cfg(false)", "dev-dependencies"]
        .into_iter()
        .try_fold(&manifest, |table, key| Some(table.get(key)?.get_ref()))
        .and_then(DeValue::as_table)
        .ok_or(DAMAGED)?;
    let mut text = template.replace("{rust-version}", env!("CARGO_PKG_RUST_VERSION"));
    for (name, library) in libraries {
        let version = library.get_ref().get("version").and_then(|version| version.get_ref().as_str()).ok_or(DAMAGED)?;
        text = text.replace(&format!("{{{}}}", name.get_ref()), version);
    }
    Ok(text)
}

/// Returns the name of the project's objects in Kubernetes, which is a DNS label that starts with a letter.
fn service_name(name: &str) -> String {
    const LABEL_BYTES_MAX: usize = 63;
    let image = image_name(name);
    // YAML reads these as other values than text.
    let is_keyword = ["y", "n", "yes", "no", "on", "off", "null", "true", "false"].contains(&image.as_str());
    let is_valid = image.starts_with(|first: char| first.is_ascii_alphabetic()) && !is_keyword;
    let name = if is_valid { image } else { format!("app-{image}") };
    name.chars().take(LABEL_BYTES_MAX).collect::<String>().trim_end_matches('-').to_owned()
}

/// Returns the name of the project's image. Docker accepts no capitals, and separators only between words.
fn image_name(name: &str) -> String {
    let words: Vec<&str> = name.split(['-', '_']).filter(|word| !word.is_empty()).collect();
    words.join("-").to_ascii_lowercase()
}

/// Adds the HTTP port and the login to a template of [`RUST`].
pub(super) fn with_web(path: &str, template: &str) -> String {
    let edits = WEB_EDITS.iter().filter(|(file, ..)| *file == path);
    edits.fold(template.to_owned(), |text, (_, old, new)| text.replacen(old, new, 1))
}

const SERVER: &str = "src/bin/server.rs";

/// Each entry has a file, a text in it, and its replacement.
const WEB_EDITS: &[(&str, &str, &str)] = &[
    ("Cargo.toml", r#""rt-multi-thread","#, r#""net", "rt-multi-thread","#),
    (
        "Cargo.toml",
        "{dependencies}",
        r#"axum = { version = "{axum}", default-features = false, features = ["form", "http1", "tokio"] }
rand = "{rand}"
{dependencies}"#,
    ),
    (
        "Cargo.toml",
        "tracing-subscriber",
        r#"tower-http = { version = "{tower-http}", features = ["fs"] }
tracing-subscriber"#,
    ),
    (
        "README.md",
        r#"```sh
rpcnet cert --server localhost --client ada
docker build --tag {image} .
docker run --rm --user "$(id -u)" --env RPCNET_CONFIG=/certs/server.toml \
  --volume "$PWD/certs/server.toml:/certs/server.toml:ro" --volume "$PWD/certs/ca.pem:/certs/ca.pem:ro" \
  --volume "$PWD/certs/server.pem:/certs/server.pem:ro" --volume "$PWD/certs/server-key.pem:/certs/server-key.pem:ro" \
  --publish 7443:7443/udp --publish 7443:7443/tcp {image}
```"#,
        "This starts a container behind nginx, whose requests arrive from the address of Docker's bridge:

```sh
npm run build --prefix web
docker build --tag {image} .
docker run --rm --publish 127.0.0.1:7480:7480 --env RPCNET_SERVER_WITHOUT_TLS=true \\
  --env RPCNET_SERVER_ALLOWED_ORIGINS=https://localhost:8443 --env RPCNET_SERVER_TRUSTED_PROXIES=172.17.0.1 {image}
```",
    ),
    (".gitignore", "/certs", "/.nginx\n/.nginx.pid\n/certs"),
    (".dockerignore", "**/.git", ".nginx\n**/.git"),
    (
        "Dockerfile",
        "EXPOSE 7443/udp 7443/tcp",
        "# Run `npm run build --prefix web` first. README.md lists the variables for a proxy in front of this port.
COPY web/dist web/dist
EXPOSE 7480/tcp",
    ),
    (
        "Dockerfile",
        "RPCNET_SERVER_BIND_ADDR=${RPCNET_SERVER_BIND_ADDR:-0.0.0.0:${PORT:-7443}}",
        "WEB_ADDR=${WEB_ADDR:-0.0.0.0:${PORT:-7480}}",
    ),
    (
        "kubernetes.yaml",
        "          env:\n",
        "          env:
            # The page's port has no TLS. To publish it behind an ingress, replace all variables here with those in
            # README.md, and give both probes a `tcpSocket` on that port.
            - { name: WEB_ADDR, value: \"127.0.0.1:7480\" }
",
    ),
    ("src/lib.rs", "use rpcnet", "pub mod login;\npub mod web;\n\nuse rpcnet"),
    (SERVER, "use rpcnet", "use hello_rpc::{login, web};\nuse rpcnet"),
    (
        SERVER,
        "let server = Server::builder(config.build()?)",
        "let config = config.with_development_origins(web::DEVELOPMENT_ORIGINS);
    let mut builder = Server::builder(config.build()?);
    if login::IS_REQUIRED {
        builder = builder
            .authenticate(login::authenticate)
            .public(login::PUBLIC.iter().copied());
    }
    let server = builder",
    ),
    (SERVER, "match server.", "let site = web::start(&server).await?;\n    match server."),
    (
        SERVER,
        "server.shutdown_on_signal(DRAIN_TIMEOUT).await?;",
        "let site = async {
        server.monitor().draining().await;
        site.shutdown(DRAIN_TIMEOUT).await;
        Ok(())
    };
    tokio::try_join!(server.shutdown_on_signal(DRAIN_TIMEOUT), site)?;",
    ),
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn service_name_is_a_dns_label_and_text_in_yaml() {
        assert_eq!(["My_App", "_7up", "on"].map(service_name), ["my-app", "app-7up", "app-on"]);
        assert_eq!(service_name(&format!("{}-b", "a".repeat(62))), "a".repeat(62));
    }

    #[test]
    fn every_library_of_the_manifest_gets_a_version() {
        let (path, template) = RUST[0];
        let manifest = with_versions(&with_web(path, template)).expect("the versions");
        assert!(manifest.contains("tower-http = { version = \"") && !manifest.contains("\"{"), "{manifest}");
    }

    #[test]
    fn every_edit_for_the_web_finds_its_text() {
        for (file, old, _) in WEB_EDITS {
            let has_text = |template: &str| with_line_feeds(template).contains(old);
            assert!(RUST.iter().any(|(path, template)| path == file && has_text(template)), "{file}: {old}");
        }
    }
}
