//! The option `crate` specifies the path of rpcnet.
#![deny(warnings)]

// The root of the test program declares `extern crate rpcnet as renamed`.
mod vendored {
    pub use renamed as network;
}

#[renamed::service(crate = "renamed")]
pub trait Greeting {
    async fn greet(&self, name: String) -> Result<String, String>;
}

#[vendored::network::service(crate = "crate::pass::renamed_dependency::vendored::network", name = "Other")]
pub trait OtherGreeting {
    async fn greet(&self, name: String) -> Result<String, String>;
}
