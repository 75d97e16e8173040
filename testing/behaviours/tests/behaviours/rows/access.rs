//! `allow` and interceptors.

use rpcnet::{ErrorKind, Executed, RpcError};

use super::metadata::look_up;
use crate::{callers::Failure, rig::Rig, service::Method};

pub(super) async fn allow_admits_a_listed_caller(rig: &Rig) {
    rig.call(Method::Allowed, &["a"]).await.assert_answers(&["a"]);
}

pub(super) async fn allow_refuses_other_callers(rig: &Rig) {
    for method in [Method::Forbidden, Method::Secrets] {
        rig.call(method, &["a"]).await.assert_failure(Failure::rpc(ErrorKind::PermissionDenied, Executed::No));
    }
    assert_eq!(rig.handler.started.len(), 0);
}

pub(super) async fn interceptor_surrounds_each_call_once(rig: &Rig) {
    rig.handler.intercept_with(|call| call.metadata_mut().insert("user", "Ada"));
    rig.handler.answer_with(look_up);
    for kind in rig.kinds() {
        rig.call(kind, &["user", "user"]).await.assert_answers(&["Ada", "Ada"]);
        assert_eq!(rig.handler.intercepted.take(), [kind.full_name()]);
    }
}

pub(super) async fn interceptor_refuses_before_the_handler(rig: &Rig) {
    rig.handler.intercept_with(|_| Err(RpcError::unauthenticated("no token")));
    for kind in rig.kinds() {
        rig.call(kind, &["a"]).await.assert_failure(Failure::rpc(ErrorKind::Unauthenticated, Executed::No));
    }
    assert_eq!(rig.handler.started.len(), 0);
}
