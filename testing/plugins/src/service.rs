//! The services of the plugin and of its host.

#[rpcnet::service]
pub trait Plugin {
    async fn echo(&self, text: String) -> String;
    /// Returns the name that the host tells.
    async fn ask_host(&self) -> Option<String>;
    #[rpc(timeout = "1h")]
    async fn print(&self, text: String);
    /// Writes to the standard error.
    async fn log(&self, text: String);
    /// Runs a program that reads its input to the end, and prints. Returns whether it has succeeded.
    async fn run_tool(&self) -> bool;
    /// With `leaves_child`, another process keeps the standard output open.
    #[rpc(idempotent, timeout = "1h")]
    async fn exit(&self, code: i32, leaves_child: bool);
    /// Blocks a thread forever.
    async fn freeze(&self);
    /// Makes `main` panic.
    #[rpc(timeout = "1h")]
    async fn panic_in_main(&self);
}

#[rpcnet::service]
pub trait Host {
    async fn name(&self) -> String;
}
