//! The second service uses private items, which are in the folder of the first one.

const LENGTH: usize = 4;

macro_rules! zero {
    () => {
        0
    };
}
#[allow(unused_imports)]
pub(crate) use zero;

fn first() -> u8 {
    0
}

#[rpcnet::service]
pub trait First {
    async fn key(&self) -> [u8; LENGTH];
}

#[rpcnet::service(blocking)]
pub trait Second {
    async fn connect(&self) -> [u8; LENGTH] {
        [first() + zero!(); LENGTH]
    }
}
