//! The browser decides which certificates a page trusts.

fn main() {
    let _ = rpcnet::ClientConfig::builder().with_ca_cert("ca.pem").build();
}
