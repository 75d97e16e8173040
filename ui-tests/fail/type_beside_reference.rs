// If a tuple or a map has references and values, the server clones the values to build it for the handler.
// Remedy: derive `Clone`, or borrow the value too.

#[derive(serde::Serialize, serde::Deserialize)]
pub struct Score;

#[rpcnet::service]
pub trait Board {
    async fn post(&self, scores: &[(&str, Score)]);
}

fn main() {}
