//! Runs the nodes as processes on this machine, with their files in a temporary folder.

use std::{
    collections::HashMap,
    fs,
    net::{Ipv4Addr, SocketAddr, TcpListener},
    path::{Path, PathBuf},
    process::Stdio,
};

use anyhow::{Context, Result};
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};
use rpcnet::{ClientConfig, ClientConfigBuilder, ServerConfig};
use rpcnet_cluster::{NodeId, StaticWorkers, WorkerInfo};
use tempfile::TempDir;
use tokio::{
    io::{AsyncReadExt, stdin},
    process::{Child, Command},
};

use crate::{
    NODES,
    client::Session,
    disk::Disks,
    node::{self, Setup},
};

/// The name in the certificate of the store's clients.
pub const CLIENT: &str = "client";
const CA: &str = "ca.pem";

#[derive(Clone, Copy, Debug)]
pub enum Transport {
    Quic,
    Tcp,
}

/// Three nodes, which end when this is dropped.
pub struct Processes {
    children: HashMap<&'static str, Child>,
    program: PathBuf,
    folder: TempDir,
    /// The target of each of the [`NODES`].
    targets: Vec<String>,
}

impl Processes {
    /// Starts `program` for each node. It must pass its arguments to [`run_node`].
    pub fn start(program: impl Into<PathBuf>, transport: Transport) -> Result<Self> {
        let folder = TempDir::new()?;
        write_certificates(folder.path())?;
        let scheme = match transport {
            Transport::Quic => "",
            Transport::Tcp => "tcp://",
        };
        let targets = free_addresses()?.iter().map(|address| format!("{scheme}{address}")).collect();
        let mut processes = Self { children: HashMap::new(), program: program.into(), folder, targets };
        for name in NODES {
            processes.restart(name)?;
        }
        Ok(processes)
    }

    pub fn restart(&mut self, name: &'static str) -> Result<()> {
        let mut command = Command::new(&self.program);
        command.arg(name).arg(self.folder.path()).args(&self.targets);
        self.children.insert(name, command.stdin(Stdio::piped()).kill_on_drop(true).spawn()?);
        Ok(())
    }

    pub async fn kill(&mut self, name: &str) -> Result<()> {
        let mut child = self.children.remove(name).context("the node is not running")?;
        Ok(child.kill().await?)
    }

    pub fn session(&self) -> Result<Session> {
        Ok(Session::new(self.nodes()?, self.client_config())?)
    }

    pub fn nodes(&self) -> Result<StaticWorkers> {
        nodes(&self.targets)
    }

    pub fn client_config(&self) -> ClientConfigBuilder {
        client_config(self.folder.path(), CLIENT)
    }
}

/// Runs a node until its parent ends.
pub async fn run_node(name: &str, folder: &Path, targets: &[String]) -> Result<()> {
    let index = NODES.iter().position(|node| *node == name).with_context(|| format!("use one of {NODES:?}"))?;
    let target = targets.get(index).context("pass a target for each node")?;
    let (certificate, key) = identity_files(folder, name);
    let server = ServerConfig::builder()
        .with_bind_addr(target.trim_start_matches("tcp://"))
        .with_tcp_fallback(true)
        .with_cert_and_key(certificate, key)
        .with_client_ca_cert(folder.join(CA));
    let data = folder.join(name);
    fs::create_dir_all(&data)?;
    let disks = Disks::open(&data)?;
    let client = client_config(folder, name);
    let _server = node::start(Setup { name: name.to_owned(), nodes: nodes(targets)?, disks, server, client }).await?;
    stdin().read_to_end(&mut Vec::new()).await?;
    Ok(())
}

/// Lists the nodes. TLS rejects a server at the address of another node.
fn nodes(targets: &[String]) -> Result<StaticWorkers> {
    let mut nodes = Vec::new();
    for (name, target) in NODES.into_iter().zip(targets) {
        let mut node = WorkerInfo::from_target(NodeId::new(name)?, target.as_str());
        node.server_name = Some(name.into());
        nodes.push(node);
    }
    Ok(StaticWorkers::new(nodes))
}

fn client_config(folder: &Path, name: &str) -> ClientConfigBuilder {
    let (certificate, key) = identity_files(folder, name);
    ClientConfig::builder().with_ca_cert(folder.join(CA)).with_cert_and_key(certificate, key)
}

fn identity_files(folder: &Path, name: &str) -> (PathBuf, PathBuf) {
    (folder.join(format!("{name}.pem")), folder.join(format!("{name}-key.pem")))
}

/// Creates a CA, and a certificate for each node and for the clients. A deployment would use `rpcnet cert`.
fn write_certificates(folder: &Path) -> Result<()> {
    let mut params = CertificateParams::default();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.distinguished_name.push(DnType::CommonName, "CA of the store");
    let ca = CertifiedIssuer::self_signed(params, KeyPair::generate()?)?;
    fs::write(folder.join(CA), ca.pem())?;
    for name in NODES.into_iter().chain([CLIENT]) {
        let key = KeyPair::generate()?;
        let certificate = CertificateParams::new([name.to_owned()])?.signed_by(&key, &ca)?;
        let (certificate_file, key_file) = identity_files(folder, name);
        fs::write(certificate_file, certificate.pem())?;
        fs::write(key_file, key.serialize_pem())?;
    }
    Ok(())
}

fn free_addresses() -> Result<Vec<SocketAddr>> {
    let listeners = NODES.map(|_| TcpListener::bind((Ipv4Addr::LOCALHOST, 0)));
    listeners.into_iter().map(|listener| Ok(listener?.local_addr()?)).collect()
}
