//! A declarative macro can define services.
#![deny(warnings)]

macro_rules! store_of {
    ($name:ident, $item:ty, $wire:literal, $timeout:literal) => {
        #[rpcnet::service(name = $wire)]
        pub trait $name {
            #[rpc(timeout = $timeout)]
            async fn get(&self, key: u64) -> Result<$item, String>;
            async fn put(&self, key: u64, item: $item) -> Result<(), String>;
        }
    };
}

store_of!(Numbers, Vec<u64>, "store.Numbers", "250ms");
store_of!(Names, String, "store.Names", "1s");

#[test]
fn main() {
    assert_eq!(NamesMethods::get.full_name(), "store.Names.get");
}
