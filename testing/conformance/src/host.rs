//! Runs the basic cases against a program that can only dial in, such as a web page.
//!
//! The program connects to the printed address, and serves `Dialer` on that connection. For each connection that a
//! case needs, this process starts another server and tells the program to dial it.

use std::{net::SocketAddr, process::ExitCode, sync::OnceLock};

use rpcnet::Client;

use crate::{Outcome, case::Case, dialer::DialerClient, reverse, runner, server};

static DIALER: OnceLock<DialerClient<Client>> = OnceLock::new();

/// Returns the client for the program, if this process has the role `host`.
pub(crate) fn dialer() -> Option<&'static DialerClient<Client>> {
    DIALER.get()
}

/// Runs the role `host`.
pub(crate) async fn run(cases: &[Case<SocketAddr>], names: &[&str]) -> Outcome<ExitCode> {
    let host = reverse::calling_server(false).await?;
    server::announce(&host)?;
    let program = host.wait_for_peer(|_| true).await.ok_or("the server has stopped")?;
    DIALER.get_or_init(|| DialerClient::new(program.client));
    runner::run(cases, names, SocketAddr::from(([127, 0, 0, 1], 0))).await
}
