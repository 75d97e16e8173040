//! A page has no server.

fn main() {
    let _ = rpcnet::Server::builder;
}
