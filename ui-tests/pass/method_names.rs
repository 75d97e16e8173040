//! Methods and traits can have the names of the clients' own functions and of type parameters.
#![deny(warnings)]

use rpcnet::InProcess;

#[rpcnet::service(blocking)]
pub trait H {
    async fn connect(&self, peer: String) -> String;
    async fn clone(&self, url: String) -> String;
    async fn serve(&self, handler: u8, handler_: u8) -> u8;
    async fn find(&self, limit: usize, offset: isize) -> usize;
}

#[rpcnet::service]
pub trait C {
    async fn r#connect(&self, r#handler: u8);
    async fn into(&self);
}

struct Tunnel;

impl H for Tunnel {
    async fn connect(&self, peer: String) -> String {
        peer
    }

    async fn clone(&self, url: String) -> String {
        url
    }

    async fn serve(&self, handler: u8, handler_: u8) -> u8 {
        handler - handler_
    }

    async fn find(&self, limit: usize, offset: isize) -> usize {
        limit.saturating_add_signed(offset)
    }
}

#[test]
fn main() {
    let client = HBlockingClient::new(async { Ok(InProcess::new(HServer::new(Tunnel))) }).expect("a runtime");
    assert_eq!(client.connect("peer".into()).expect("a response"), "peer");
    assert_eq!(Clone::clone(&client).clone("url".into()).expect("a response"), "url");
    assert_eq!(client.serve(3, 1).expect("a response"), 2);
    assert_eq!(client.find(5, -1).expect("a response"), 4);
}
