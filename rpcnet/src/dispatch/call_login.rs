//! The login of one call, from its hook to its end.

use std::{
    sync::Arc,
    task::{self, Poll, ready},
};

use futures::{FutureExt, future::BoxFuture};
use tokio::sync::SetOnce;

use crate::{
    Context, User,
    call::{OWNER, Reply},
    dispatch::authentication::Login,
    wire::Status,
};

/// The reason why a call lacks the user that it needs.
#[derive(Clone, Copy)]
pub(super) struct Denial {
    pub(super) status: Status,
    pub(super) reason: &'static str,
}

impl Denial {
    pub(super) fn reply(self) -> Reply {
        Reply::status(self.status, self.reason)
    }
}

/// With `names_owner`, the response tells the user, so that the client cannot resume the stream as another one.
pub(super) enum CallLogin {
    /// The user is that of a director or of the connection, which cancel the call when the login ends.
    Known {
        user: User,
        names_owner: bool,
    },
    /// The hook runs. Its result is `None` for a public method without a user.
    Checking {
        checked: BoxFuture<'static, Result<Option<Login>, Denial>>,
        names_owner: bool,
    },
    /// The future completes when the login ends.
    Valid(BoxFuture<'static, ()>),
    /// The call need not watch its login.
    Settled,
    Denied(Denial),
}

impl CallLogin {
    pub(super) fn is_checking(&self) -> bool {
        matches!(self, Self::Checking { .. })
    }

    /// Waits until `context` has its user, and returns whether the call may go on. Wakes the task when that changes.
    pub(super) fn poll(&mut self, context: &Context, cx: &mut task::Context<'_>) -> Poll<Result<(), Denial>> {
        loop {
            *self = match self {
                Self::Known { user, names_owner } => {
                    set_user(context, user.clone(), *names_owner);
                    Self::Settled
                }
                Self::Checking { checked, names_owner } => match ready!(checked.poll_unpin(cx)) {
                    Ok(login) => Self::begin(context, login, *names_owner),
                    Err(denial) => Self::Denied(denial),
                },
                Self::Valid(ended) => {
                    if ended.poll_unpin(cx).is_pending() {
                        return Poll::Ready(Ok(()));
                    }
                    context.cancel();
                    Self::Denied(if context.has_started() { ENDED } else { ENDED_BEFORE_START })
                }
                Self::Settled => return Poll::Ready(Ok(())),
                Self::Denied(denial) => return Poll::Ready(Err(*denial)),
            };
        }
    }

    fn begin(context: &Context, login: Option<Login>, names_owner: bool) -> Self {
        set_user(context, login.as_ref().and_then(Login::user).unwrap_or_else(User::anonymous), names_owner);
        let Some(login) = login else { return Self::Settled };
        let ended = Arc::new(SetOnce::new());
        let setter = Arc::clone(&ended);
        login.on_end(move || _ = setter.set(()));
        // A task that has used up its budget must still notice the end.
        Self::Valid(Box::pin(tokio::task::unconstrained(async move {
            tokio::select! {
                () = ended.wait() => {}
                () = login.expire() => {}
            }
        })))
    }
}

fn set_user(context: &Context, user: User, names_owner: bool) {
    context.set_user(user);
    if names_owner {
        // This cannot fail, because it is the first entry.
        let _ = context.insert_response_metadata(OWNER, context.user_id().unwrap_or_default().to_owned());
    }
}

const ENDED: Denial = Denial { status: Status::LoginEnded, reason: "" };
const ENDED_BEFORE_START: Denial = Denial { status: Status::Unauthenticated, reason: "the login has ended" };
