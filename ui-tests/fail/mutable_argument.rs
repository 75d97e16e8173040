// A handler gets a copy of each argument, so its changes would be lost.
// Remedy: return the new value, or leave the method out with `#[rpc(skip)]`.

#[rpcnet::service]
pub trait Sorter {
    async fn sort(&self, numbers: &mut Vec<u64>);
}

fn main() {}
