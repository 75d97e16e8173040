//! A service can be defined in the body of a function.
#![deny(warnings)]

#[test]
fn main() {
    #[derive(serde::Serialize, serde::Deserialize)]
    struct Local;

    #[rpcnet::service]
    trait Greeting {
        async fn greet(&self, local: Local) -> Result<Local, String>;
    }

    struct Handler;

    impl GreetingHandler for Handler {
        async fn greet(&self, local: Local) -> Result<Local, String> {
            Ok(local)
        }
    }

    let _server = GreetingServer::new(Handler);
}

#[rpcnet::service]
pub trait Users {
    async fn outer(&self) -> u8;
}

#[test]
fn service_of_a_function_may_have_the_name_of_one_in_its_module() {
    #[rpcnet::service]
    pub trait Users {
        async fn inner(&self) -> u8;
    }

    struct Handler;

    impl UsersHandler for Handler {
        async fn inner(&self) -> u8 {
            0
        }
    }

    let _server = UsersServer::new(Handler);
}
