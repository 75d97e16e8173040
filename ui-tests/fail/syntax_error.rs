// rustc reports a syntax error before it calls the macro. The other methods remain usable.
// Remedy: complete the method.

#[rpcnet::service]
pub trait Lamp {
    #[rpc(idempotent)]
    async fn brightness(&self) -> u8;
    async fn dim(&self, level: );
}

pub async fn show(lamp: LampClient) -> Option<u8> {
    lamp.brightness().await.ok()
}

fn main() {}
