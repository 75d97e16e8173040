//! A handler that calls a gRPC server with tonic.

use std::{io, time::Duration};

use bytes::Bytes;
use rpcnet::{InProcess, Metadata};
use rpcnet_grpc::{Code, Status, propagate};

use crate::TestResult;

#[rpcnet::service]
trait Caller {
    /// Returns the timeout and the sorted names of the headers of an outgoing request.
    async fn headers(&self, own_timeout: Duration) -> Result<(String, Vec<String>), Status> {
        let mut request = tonic::Request::new(());
        request.set_timeout(own_timeout);
        let headers = propagate(request)?.metadata().clone().into_headers();
        let mut names: Vec<_> = headers.keys().map(ToString::to_string).collect();
        names.sort();
        Ok((headers["grpc-timeout"].to_str().map_err(Status::from_error)?.to_owned(), names))
    }
}

impl Caller for () {}

#[tokio::test(start_paused = true)]
async fn the_earlier_deadline_and_only_propagated_metadata_are_passed_on() -> TestResult {
    let mut metadata = Metadata::new();
    metadata.insert("authorization", "secret")?;
    metadata.insert_propagated("traceparent", "00")?;
    metadata.insert_propagated("tags-bin", vec![0xff])?;
    metadata.insert_propagated("tenant", "blue")?;
    let listed = rpcnet::interceptors::PropagateMetadata::new(["tags-bin"]);
    let client = CallerClient::new(InProcess::new(rpcnet::Service::with_interceptor(CallerServer::new(()), listed)));
    let client = client.with_metadata(metadata).with_timeout(Duration::from_secs(5));
    let (timeout, names) = client.headers(Duration::from_secs(60)).await?;
    assert_eq!(timeout, "5000000u");
    assert_eq!(names, ["grpc-timeout", "tags-bin", "traceparent"]);
    assert_eq!(client.headers(Duration::from_secs(1)).await?.0, "1000000u");
    Ok(())
}

#[test]
fn a_status_of_a_server_stays_and_a_failed_connection_names_no_address() {
    let sent = tonic::Status::with_details(tonic::Code::Aborted, "retry", Bytes::from("a"));
    assert_eq!(Status::from(sent), Status::with_details(Code::Aborted, "retry", Bytes::from("a")));
    let failed = Status::from(tonic::Status::from_error(Box::new(io::Error::other("10.0.0.1"))));
    assert!(!failed.message().contains("10.0.0.1"), "{failed}");
}
