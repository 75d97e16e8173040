//! Authentication with a cookie. It asks for no password, which a real application would check here.

use std::sync::Arc;

use axum::{
    Form,
    extract::State,
    http::{StatusCode, header::SET_COOKIE},
    response::{IntoResponse, Redirect},
    routing::{MethodRouter, post},
};
use rpcnet::{Credentials, RpcError, User};
use serde::Deserialize;

use crate::store::Store;

const NAME_BYTES_MAX: usize = 64;

#[derive(Deserialize)]
struct Login {
    name: String,
}

pub fn route(store: Arc<Store>) -> MethodRouter {
    post(log_in).with_state(store)
}

async fn log_in(State(store): State<Arc<Store>>, Form(login): Form<Login>) -> Result<impl IntoResponse, StatusCode> {
    let name = login.name.trim();
    if name.is_empty() || name.len() > NAME_BYTES_MAX {
        return Err(StatusCode::BAD_REQUEST);
    }
    let session = format!("{:032x}", rand::random::<u128>());
    let saved = store.change(|data| data.sessions.insert(session.clone(), name.to_owned()));
    saved.map_err(|_| StatusCode::INTERNAL_SERVER_ERROR)?;
    Ok(([(SET_COOKIE, format!("session={session}; HttpOnly; SameSite=Strict"))], Redirect::to("/")))
}

/// Returns the user of the cookie that the browser has sent with its WebSocket.
pub fn user_of(store: &Store, caller: &Credentials) -> Result<User, RpcError> {
    let name = caller.cookie("session").and_then(|session| store.watch().borrow().sessions.get(session).cloned());
    name.map(User::named).ok_or_else(|| RpcError::unauthenticated("not logged in"))
}
