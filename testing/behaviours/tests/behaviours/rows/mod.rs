//! The rows of the table, and their exceptions.

mod access;
mod calls;
mod cancellation;
mod deadlines;
mod errors;
mod flow;
mod handlers;
mod login;
mod metadata;
mod metrics;
mod shutdown;
mod sizes;
mod slots;

use futures::future::LocalBoxFuture;
use rpcnet::{Context, transport::Carrier};

use crate::{
    columns::{Column, Entrance, Start},
    rig::Rig,
    sessions::Login,
};
use Exception::NotApplicable;

/// Creates the row of an `async fn(&Rig)`, with the rules for its exceptions.
macro_rules! row {
    ($check:path $(, $rule:expr)*) => {
        Row {
            name: stringify!($check),
            check: |rig| Box::pin($check(rig)),
            rules: &[$($rule),*],
            login: Login::NotRequired,
            spoils_rig: false,
        }
    };
}

pub(crate) fn table() -> Vec<Row> {
    vec![
        row!(calls::unary_call_runs_once),
        row!(calls::items_arrive_before_the_stream_ends),
        row!(calls::items_arrive_while_the_next_one_is_computed),
        row!(calls::upload_keeps_its_order, NEEDS_REQUEST_STREAMS),
        row!(calls::bidirectional_call_takes_turns, NEEDS_REQUEST_STREAMS),
        row!(calls::empty_calls_succeed),
        row!(calls::plain_values_arrive),
        row!(calls::burst_from_one_task_completes),
        row!(handlers::first_poll_runs_where_it_is_forced_to),
        row!(handlers::more_handlers_can_block_than_there_are_workers),
        row!(handlers::calls_of_a_connection_share_its_data),
        row!(metadata::trace_reaches_the_handler),
        row!(metadata::baggage_reaches_the_handler),
        row!(metadata::credentials_reach_only_the_first_server),
        row!(metadata::caller_cannot_add_to_the_calls_of_a_handler),
        row!(metadata::response_metadata_reaches_the_caller),
        row!(metadata::trailers_follow_a_stream),
        row!(metadata::trailers_follow_a_failed_stream),
        row!(access::allow_admits_a_listed_caller, NEEDS_IDENTITY),
        row!(access::allow_refuses_other_callers),
        row!(access::interceptor_surrounds_each_call_once),
        row!(access::interceptor_refuses_before_the_handler),
        row!(metrics::each_call_is_recorded_with_its_status),
        row!(metrics::server_counts_calls_slots_and_bytes, NEEDS_SERVER),
        row!(metrics::live_view_has_the_calls_and_errors_of_each_method, NEEDS_SERVER),
        row!(slots::higher_priority_goes_first, NEEDS_SLOTS),
        row!(slots::cancelled_call_leaves_the_queue, NEEDS_SLOTS),
        row!(cancellation::dropped_call_stops_its_handler),
        row!(cancellation::dropped_stream_stops_its_handler),
        row!(cancellation::no_cancel_handler_runs_to_its_end),
        row!(sizes::large_message_passes),
        row!(sizes::oversized_request_is_refused, NEEDS_SERVER),
        row!(sizes::oversized_item_fails_an_upload, NEEDS_SERVER, NEEDS_REQUEST_STREAMS),
        row!(sizes::oversized_response_fails_as_executed, NEEDS_SERVER),
        row!(flow::waiting_uploads_slow_only_themselves, NEEDS_NO_SLOTS, NEEDS_REQUEST_STREAMS, NEEDS_CREDIT),
        row!(flow::burst_beyond_the_budget_waits, NEEDS_SERVER, NEEDS_NO_SLOTS, NEEDS_WAITING_REQUESTS),
        row!(errors::typed_error_keeps_its_class),
        row!(errors::typed_error_ends_each_kind_of_call),
        row!(errors::unexpected_error_hides_its_text),
        row!(errors::invalid_argument_names_its_field),
        row!(errors::panic_fails_only_its_call),
        row!(deadlines::handler_sees_the_deadline, NEEDS_DEADLINES),
        row!(deadlines::deadline_stops_the_handler, NEEDS_DEADLINES).spoiling_rig(),
        row!(deadlines::timeout_of_the_method_stops_the_handler).spoiling_rig(),
        row!(slots::call_expires_in_the_queue, NEEDS_SLOTS).spoiling_rig(),
        row!(slots::stream_expires_in_the_queue, NEEDS_SLOTS, NEEDS_DEADLINES).spoiling_rig(),
        row!(shutdown::worker_completes_its_calls, NEEDS_SERVER).spoiling_rig(),
        row!(shutdown::stream_that_a_drain_has_cut_fails, NEEDS_SERVER).spoiling_rig(),
        row!(shutdown::director_completes_its_calls, NEEDS_DIRECTOR).spoiling_rig(),
        row!(login::handler_learns_the_user_of_each_token, NEEDS_SERVER).with_login(Login::Token),
        row!(login::call_without_a_user_is_refused, NEEDS_SERVER).with_login(Login::Token),
        row!(login::public_method_runs_with_and_without_a_user, NEEDS_SERVER).with_login(Login::Token),
        row!(login::expired_login_is_refused, NEEDS_SERVER).with_login(Login::Token),
        row!(login::metadata_cannot_forge_a_user, NEEDS_SERVER).with_login(Login::Token),
        row!(login::faulty_hook_admits_nobody, NEEDS_SERVER).with_login(Login::Token),
        row!(login::logout_stops_the_calls_of_a_token, NEEDS_SERVER).with_login(Login::Token),
        row!(login::expiry_stops_running_calls, NEEDS_SERVER).with_login(Login::Token).spoiling_rig(),
        row!(login::handler_learns_the_user_without_a_token, NEEDS_SERVER).with_login(Login::Implicit),
        row!(login::logout_stops_the_calls_without_a_token, NEEDS_SERVER).with_login(Login::Implicit).spoiling_rig(),
    ]
}

/// Applies to every row.
const NEEDS_VALID_COLUMN: Rule = Rule {
    columns: |column| column.entrance == Entrance::InProcess && (column.has_slots || column.start == Start::Inline),
    exception: NotApplicable("`InProcess` has no slots, and runs each handler as a task"),
};

const NEEDS_SERVER: Rule = Rule {
    columns: |column| column.entrance == Entrance::InProcess,
    exception: NotApplicable("`InProcess` has no server, and so no limits, load, login or shutdown"),
};

const NEEDS_SLOTS: Rule =
    Rule { columns: |column| !column.has_slots, exception: NotApplicable("without slots, there is no queue") };

const NEEDS_NO_SLOTS: Rule =
    Rule { columns: |column| column.has_slots, exception: NotApplicable("slots make calls wait for each other") };

const NEEDS_CREDIT: Rule = Rule {
    columns: |column| column.entrance == Entrance::Grpc,
    exception: NotApplicable("unread requests share the window of their HTTP/2 connection"),
};

const NEEDS_WAITING_REQUESTS: Rule = Rule {
    columns: |column| column.entrance == Entrance::Grpc,
    exception: NotApplicable("requests cannot wait in HTTP/2, so the gateway has a maximum instead of the budget"),
};

const NEEDS_DIRECTOR: Rule =
    Rule { columns: |column| !column.has_director(), exception: NotApplicable("there is no director") };

const NEEDS_REQUEST_STREAMS: Rule =
    Rule { columns: is_http, exception: NotApplicable("HTTP clients cannot send a stream of requests") };

const NEEDS_DEADLINES: Rule =
    Rule { columns: is_http, exception: NotApplicable("HTTP clients cannot send a deadline") };

const NEEDS_IDENTITY: Rule = Rule {
    columns: |column| {
        matches!(column.entrance, Entrance::Connection(Carrier::Unix) | Entrance::ServerChannel | Entrance::Http)
    },
    exception: NotApplicable("callers on a Unix socket, `server.channel()` and plain HTTP have no certificate"),
};

fn is_http(column: Column) -> bool {
    column.entrance == Entrance::Http
}

pub(crate) struct Row {
    pub(crate) name: &'static str,
    pub(crate) check: fn(&Rig) -> LocalBoxFuture<'_, ()>,
    rules: &'static [Rule],
    pub(crate) login: Login,
    pub(crate) spoils_rig: bool,
}

impl Row {
    fn with_login(self, login: Login) -> Self {
        Self { login, ..self }
    }

    /// Gives the next row new servers, because this one stops a server or may leave a request on its way.
    fn spoiling_rig(self) -> Self {
        Self { spoils_rig: true, ..self }
    }

    pub(crate) fn exception(&self, column: Column) -> Option<Exception> {
        [NEEDS_VALID_COLUMN].iter().chain(self.rules).find(|rule| (rule.columns)(column)).map(|rule| rule.exception)
    }
}

struct Rule {
    columns: fn(Column) -> bool,
    exception: Exception,
}

#[derive(Clone, Copy)]
pub(crate) enum Exception {
    /// The cell is not run, for this reason.
    NotApplicable(&'static str),
    /// The cell is run, and must fail because of this fault.
    #[expect(dead_code, reason = "no fault is known")]
    KnownFault(&'static str),
}

fn context() -> Context {
    Context::current().expect("a handler")
}
