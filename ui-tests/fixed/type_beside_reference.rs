#[derive(serde::Serialize, serde::Deserialize)]
pub struct Score;

#[rpcnet::service]
pub trait Board {
    async fn post(&self, scores: &[(&str, &Score)]);
}
