//! A service can be defined in a module without the standard prelude.
#![no_implicit_prelude]
#![deny(warnings)]

#[derive(::serde::Serialize, ::serde::Deserialize)]
pub struct Point {
    x: i64,
    y: i64,
}

#[::rpcnet::service(name = "geometry.Plane")]
pub trait Plane {
    /// Moves a point.
    #[rpc(idempotent, timeout = "2s")]
    async fn shift(&self, point: Point, by: i64) -> ::std::result::Result<Point, ()>;
    #[rpc(no_cancel, rename = "reset")]
    async fn clear(&self) -> ::std::result::Result<(), ()>;
}

#[::rpcnet::service(blocking)]
pub trait Paths {
    async fn start(&self) -> ::std::result::Result<Point, ()>;
    async fn length(&self, points: ::rpcnet::Streaming<Point>) -> ::std::result::Result<u64, ()>;
    #[rpc(resume = "r#in", cursor = x)]
    async fn walk(
        &self,
        item: u8,
        arguments: u8,
        r#in: i64,
    ) -> ::std::result::Result<impl ::rpcnet::prelude::Stream<Item = ::std::result::Result<Point, ()>>, ()>;
}

struct Euclid;

impl Plane for Euclid {
    async fn shift(&self, point: Point, by: i64) -> ::std::result::Result<Point, ()> {
        ::std::result::Result::Ok(Point { x: point.x + by, y: point.y })
    }

    async fn clear(&self) -> ::std::result::Result<(), ()> {
        ::std::result::Result::Ok(())
    }
}

#[test]
fn main() {
    let _server = PlaneServer::new(Euclid);
}
