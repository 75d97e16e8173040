//! `#[cfg(..)]` also removes all items that are generated for a method, so a removed method may refer to missing types.
#![deny(warnings)]
#![allow(clippy::non_minimal_cfg, reason = "`all()` is a condition that always holds")]

#[rpcnet::service]
pub trait Machine {
    async fn start(&self) -> Result<(), String>;

    #[cfg(any())]
    async fn weld(&self, seam: welding::Seam) -> Result<welding::Report, welding::Error>;

    #[cfg_attr(all(), cfg(any()))]
    async fn paint(&self, color: Color) -> Result<(), String>;

    #[cfg(all())]
    async fn stop(&self, reason: String) -> Result<(), String>;
    #[cfg(any())]
    async fn stop(&self, reason: Reason) -> Result<(), String>;
}

struct Handler;

impl Machine for Handler {
    async fn start(&self) -> Result<(), String> {
        Ok(())
    }

    async fn stop(&self, reason: String) -> Result<(), String> {
        Err(reason)
    }
}

#[rpcnet::service]
pub trait Idle {
    #[cfg(any())]
    async fn nothing(&self) -> Result<(), String>;
}

#[test]
fn main() {
    let _server = MachineServer::new(Handler);
    assert_eq!(MachineMethods::SERVICE.methods().len(), 2);
    assert_eq!(IdleMethods::SERVICE.methods().len(), 0);
}
