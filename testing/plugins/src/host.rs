//! A host in a process of its own, which a test can kill or interrupt.
//!
//! | ending | behaviour after it has printed `started` |
//! |---|---|
//! | `return` | returns from `main`, without closing its client |
//! | `wait` | waits |
//! | `freeze` | waits, while a handler of the plugin blocks |
//! | `drain` | waits for Ctrl-C, prints the response to a later call, and closes its client |

use std::{error::Error, future::pending, process::Command, time::Duration};

use rpcnet::{Client, ClientConfig, Target};

use crate::service::PluginClient;

const GRACE: Duration = Duration::from_secs(2);

/// Longer than the system takes to end a process that has got a signal.
const SIGNAL_TIME: Duration = Duration::from_millis(500);

pub(crate) async fn run(mut arguments: impl Iterator<Item = String>) -> Result<(), Box<dyn Error>> {
    let ending = arguments.next().ok_or("no ending")?;
    let mut command = Command::new(arguments.next().ok_or("no program")?);
    command.args(arguments);
    let target = Target::plugin_with_grace_period(command, GRACE);
    let client = Client::connect(target, ClientConfig::without_tls().build()?).await?;
    let plugin = PluginClient::new(client.clone());
    match &*ending {
        "freeze" => drop(plugin.with_timeout(SIGNAL_TIME).freeze().await),
        #[cfg(unix)]
        "drain" => {
            let mut ctrl_c = tokio::signal::unix::signal(tokio::signal::unix::SignalKind::interrupt())?;
            println!("started");
            ctrl_c.recv().await;
            tokio::time::sleep(SIGNAL_TIME).await;
            println!("{}", plugin.echo("drained".into()).await?);
            client.close().await;
            eprintln!("closed");
            return Ok(());
        }
        _ => {}
    }
    println!("started");
    if ending == "return" { Ok(()) } else { pending().await }
}
