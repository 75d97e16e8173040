//! Compiles the corrected version of each program in `fail/`.
#![expect(dead_code, unreachable_pub, reason = "the programs are examples for the documentation")]

#[path = "../../fixed/all_at_once.rs"]
mod all_at_once;
#[path = "../../fixed/argument_attribute.rs"]
mod argument_attribute;
#[path = "../../fixed/argument_pattern.rs"]
mod argument_pattern;
#[path = "../../fixed/associated_item.rs"]
mod associated_item;
#[path = "../../fixed/async_trait.rs"]
mod async_trait;
#[path = "../../fixed/bad_caller.rs"]
mod bad_caller;
#[path = "../../fixed/bad_crate_path.rs"]
mod bad_crate_path;
#[path = "../../fixed/bad_duration.rs"]
mod bad_duration;
#[path = "../../fixed/bad_implement.rs"]
mod bad_implement;
#[path = "../../fixed/bad_item_name.rs"]
mod bad_item_name;
#[path = "../../fixed/bad_wire_name.rs"]
mod bad_wire_name;
#[path = "../../fixed/block_eager_future.rs"]
mod block_eager_future;
#[path = "../../fixed/block_local_option.rs"]
mod block_local_option;
#[path = "../../fixed/block_option.rs"]
mod block_option;
#[path = "../../fixed/block_parameter.rs"]
mod block_parameter;
#[path = "../../fixed/block_without_methods.rs"]
mod block_without_methods;
#[path = "../../fixed/boxed_stream.rs"]
mod boxed_stream;
#[path = "../../fixed/client_all_at_once.rs"]
mod client_all_at_once;
#[path = "../../fixed/client_blanket_bound.rs"]
mod client_blanket_bound;
#[path = "../../fixed/client_blanket_impl.rs"]
mod client_blanket_impl;
#[path = "../../fixed/client_body.rs"]
mod client_body;
#[path = "../../fixed/client_default.rs"]
mod client_default;
#[path = "../../fixed/client_error.rs"]
mod client_error;
#[path = "../../fixed/client_local_method.rs"]
mod client_local_method;
#[path = "../../fixed/client_named_return.rs"]
mod client_named_return;
#[path = "../../fixed/client_native_trait.rs"]
mod client_native_trait;
#[path = "../../fixed/client_plain_return.rs"]
mod client_plain_return;
#[path = "../../fixed/client_sent_error.rs"]
mod client_sent_error;
#[path = "../../fixed/client_supertrait.rs"]
mod client_supertrait;
#[path = "../../fixed/client_without_option.rs"]
mod client_without_option;
#[path = "../../fixed/cursor_without_resume.rs"]
mod cursor_without_resume;
#[path = "../../fixed/duplicate_argument.rs"]
mod duplicate_argument;
#[path = "../../fixed/duplicate_method.rs"]
mod duplicate_method;
#[path = "../../fixed/duplicate_option.rs"]
mod duplicate_option;
#[path = "../../fixed/duplicate_wire_name.rs"]
mod duplicate_wire_name;
#[path = "../../fixed/dynamic_error.rs"]
mod dynamic_error;
#[path = "../../fixed/dynamic_type.rs"]
mod dynamic_type;
#[path = "../../fixed/empty_trait.rs"]
mod empty_trait;
#[path = "../../fixed/foreign_attribute.rs"]
mod foreign_attribute;
#[path = "../../fixed/foreign_request_stream.rs"]
mod foreign_request_stream;
#[path = "../../fixed/generic_method.rs"]
mod generic_method;
#[path = "../../fixed/generic_trait.rs"]
mod generic_trait;
#[path = "../../fixed/handler_async_trait.rs"]
mod handler_async_trait;
#[path = "../../fixed/handler_bounds.rs"]
mod handler_bounds;
#[path = "../../fixed/handler_client.rs"]
mod handler_client;
#[path = "../../fixed/handler_future_not_send.rs"]
mod handler_future_not_send;
#[path = "../../fixed/handler_in_arc.rs"]
mod handler_in_arc;
#[path = "../../fixed/handler_missing_method.rs"]
mod handler_missing_method;
#[path = "../../fixed/handler_other_signature.rs"]
mod handler_other_signature;
#[path = "../../fixed/handler_other_stream.rs"]
mod handler_other_stream;
#[path = "../../fixed/handler_renamed_async_trait.rs"]
mod handler_renamed_async_trait;
#[path = "../../fixed/handler_stream_not_send.rs"]
mod handler_stream_not_send;
#[path = "../../fixed/handler_trait_object.rs"]
mod handler_trait_object;
#[path = "../../fixed/idempotent_stream.rs"]
mod idempotent_stream;
#[path = "../../fixed/inferred_type.rs"]
mod inferred_type;
#[path = "../../fixed/locked_version.rs"]
mod locked_version;
#[path = "../../fixed/malformed_options.rs"]
mod malformed_options;
#[path = "../../fixed/missing_receiver.rs"]
mod missing_receiver;
#[path = "../../fixed/mutable_argument.rs"]
mod mutable_argument;
#[path = "../../fixed/nested_request_stream.rs"]
mod nested_request_stream;
#[path = "../../fixed/nested_response_stream.rs"]
mod nested_response_stream;
#[path = "../../fixed/not_a_trait_function.rs"]
mod not_a_trait_function;
#[path = "../../fixed/not_a_trait_impl.rs"]
mod not_a_trait_impl;
#[path = "../../fixed/not_a_trait_struct.rs"]
mod not_a_trait_struct;
#[path = "../../fixed/not_async.rs"]
mod not_async;
#[path = "../../fixed/not_send.rs"]
mod not_send;
#[path = "../../fixed/opaque_type.rs"]
mod opaque_type;
#[path = "../../fixed/open_error.rs"]
mod open_error;
#[path = "../../fixed/option_outside_rpc.rs"]
mod option_outside_rpc;
#[path = "../../fixed/option_value.rs"]
mod option_value;
#[path = "../../fixed/pointer_type.rs"]
mod pointer_type;
#[path = "../../fixed/qualified_method.rs"]
mod qualified_method;
#[path = "../../fixed/receiver_by_value.rs"]
mod receiver_by_value;
#[path = "../../fixed/request_stream_not_last.rs"]
mod request_stream_not_last;
#[path = "../../fixed/reserved_name.rs"]
mod reserved_name;
#[path = "../../fixed/resume_request_stream.rs"]
mod resume_request_stream;
#[path = "../../fixed/resume_unknown_argument.rs"]
mod resume_unknown_argument;
#[path = "../../fixed/resume_without_stream.rs"]
mod resume_without_stream;
#[path = "../../fixed/returned_streaming.rs"]
mod returned_streaming;
#[path = "../../fixed/rpc_on_trait.rs"]
mod rpc_on_trait;
#[path = "../../fixed/self_type.rs"]
mod self_type;
#[path = "../../fixed/skipped_with_option.rs"]
mod skipped_with_option;
#[path = "../../fixed/stream_borrows_argument.rs"]
mod stream_borrows_argument;
#[path = "../../fixed/stream_error_differs.rs"]
mod stream_error_differs;
#[path = "../../fixed/stream_without_item.rs"]
mod stream_without_item;
#[path = "../../fixed/syntax_error.rs"]
mod syntax_error;
#[path = "../../fixed/too_many_arguments.rs"]
mod too_many_arguments;
#[path = "../../fixed/two_request_streams.rs"]
mod two_request_streams;
#[path = "../../fixed/type_all_at_once.rs"]
mod type_all_at_once;
#[path = "../../fixed/type_argument_not_serde.rs"]
mod type_argument_not_serde;
#[path = "../../fixed/type_beside_reference.rs"]
mod type_beside_reference;
#[path = "../../fixed/type_borrowed_not_serde.rs"]
mod type_borrowed_not_serde;
#[path = "../../fixed/type_borrowing_alias.rs"]
mod type_borrowing_alias;
#[path = "../../fixed/type_error_not_converted.rs"]
mod type_error_not_converted;
#[path = "../../fixed/type_error_not_serde.rs"]
mod type_error_not_serde;
#[path = "../../fixed/type_item_name_taken.rs"]
mod type_item_name_taken;
#[path = "../../fixed/type_of_another_framework.rs"]
mod type_of_another_framework;
#[path = "../../fixed/type_output_not_serde.rs"]
mod type_output_not_serde;
#[path = "../../fixed/type_plain_output_not_serde.rs"]
mod type_plain_output_not_serde;
#[path = "../../fixed/type_remote_object.rs"]
mod type_remote_object;
#[path = "../../fixed/type_request_not_serde.rs"]
mod type_request_not_serde;
#[path = "../../fixed/type_resume_cursor.rs"]
mod type_resume_cursor;
#[path = "../../fixed/type_resume_cursor_field.rs"]
mod type_resume_cursor_field;
#[path = "../../fixed/type_resume_position.rs"]
mod type_resume_position;
#[path = "../../fixed/type_secret.rs"]
mod type_secret;
#[path = "../../fixed/type_static_reference.rs"]
mod type_static_reference;
#[path = "../../fixed/type_stream_alias.rs"]
mod type_stream_alias;
#[path = "../../fixed/type_stream_error_differs.rs"]
mod type_stream_error_differs;
#[path = "../../fixed/type_stream_in_a_struct.rs"]
mod type_stream_in_a_struct;
#[path = "../../fixed/type_stream_item_not_serde.rs"]
mod type_stream_item_not_serde;
#[path = "../../fixed/type_stream_not_imported.rs"]
mod type_stream_not_imported;
#[path = "../../fixed/type_streaming_of_another_crate.rs"]
mod type_streaming_of_another_crate;
#[path = "../../fixed/type_unknown.rs"]
mod type_unknown;
#[path = "../../fixed/type_with_lifetime.rs"]
mod type_with_lifetime;
#[path = "../../fixed/unknown_option.rs"]
mod unknown_option;
#[path = "../../fixed/unsafe_trait.rs"]
mod unsafe_trait;
#[path = "../../fixed/unsupported_argument.rs"]
mod unsupported_argument;
#[path = "../../fixed/unsupported_output.rs"]
mod unsupported_output;
#[path = "../../fixed/visible_method.rs"]
mod visible_method;
