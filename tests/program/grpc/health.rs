//! What any gRPC server offers: health checks, reflection, compression, and an error for unknown methods.

use std::sync::Arc;

use futures_util::{StreamExt, stream};
use hyper::Uri;
use proglog::log::LogConfig;
use proglog::testing::service::LogRegistry;
use proglog::testing::wire::v1;
use proglog::testing::wire::v1::log_client::LogClient;
use tonic::Code;
use tonic::codec::CompressionEncoding;
use tonic_health::pb::HealthCheckRequest;
use tonic_health::pb::health_check_response::ServingStatus;
use tonic_health::pb::health_client::HealthClient;
use tonic_reflection::pb::v1::ServerReflectionRequest;
use tonic_reflection::pb::v1::server_reflection_client::ServerReflectionClient;
use tonic_reflection::pb::v1::server_reflection_request::MessageRequest;
use tonic_reflection::pb::v1::server_reflection_response::MessageResponse;

use crate::grpc::support::{Server, produce, within_patience};
use crate::in_process::{self, defaults, open_logs};

fn asking(service: &str) -> HealthCheckRequest {
    HealthCheckRequest { service: service.to_owned() }
}

#[tokio::test]
async fn health_follows_the_log_and_the_server() {
    let server = Server::start();
    let mut health = HealthClient::new(server.channel().await);
    for service in ["", "log.v1.Log", "log.v1.Logs"] {
        let response = health.check(asking(service)).await.expect("checked").into_inner();
        assert_eq!(response.status(), ServingStatus::Serving, "{service}");
    }
    let unknown = health.check(asking("log.v1.Lag")).await.expect_err("no such service");
    assert_eq!(unknown.code(), Code::NotFound);
    let mut watching = health.watch(asking("")).await.expect("watching").into_inner();
    let mut next = async || {
        within_patience(watching.next()).await.expect("a status").expect("a status").status()
    };
    assert_eq!(next().await, ServingStatus::Serving);
    server.logs().close().await.expect("closed");
    assert_eq!(next().await, ServingStatus::NotServing);
    let closed = health.check(asking("")).await.expect("checked").into_inner();
    assert_eq!(closed.status(), ServingStatus::NotServing);
    drop(watching);
    server.stop().await;
}

#[tokio::test]
async fn reflection_names_the_services() {
    let server = Server::start();
    let mut reflection = ServerReflectionClient::new(server.channel().await);
    let request = ServerReflectionRequest {
        host: String::new(),
        message_request: Some(MessageRequest::ListServices(String::new())),
    };
    let responses = reflection.server_reflection_info(stream::iter([request])).await;
    let response =
        responses.expect("a response").into_inner().next().await.expect("one").expect("one");
    let Some(MessageResponse::ListServicesResponse(list)) = response.message_response else {
        panic!("a list: {response:?}")
    };
    let names: Vec<_> = list.service.iter().map(|service| service.name.as_str()).collect();
    assert!(names.contains(&"log.v1.Log") && names.contains(&"grpc.health.v1.Health"), "{names:?}");
    server.stop().await;
}

#[tokio::test]
async fn reflection_describes_the_details_of_errors_and_what_they_import() {
    let server = Server::start();
    let mut reflection = ServerReflectionClient::new(server.channel().await);
    let names = ["rpc.ErrorInfo", "rpc.LocalizedMessage", "rpc.RetryInfo", "protobuf.Duration"];
    for name in names {
        let symbol = MessageRequest::FileContainingSymbol(format!("google.{name}"));
        let request =
            ServerReflectionRequest { host: String::new(), message_request: Some(symbol) };
        let responses = reflection.server_reflection_info(stream::iter([request])).await;
        let response = responses.expect("a response").into_inner().next().await.expect("one");
        let response = response.expect(name).message_response;
        assert!(matches!(response, Some(MessageResponse::FileDescriptorResponse(_))), "{name}");
    }
    server.stop().await;
}

#[tokio::test]
async fn responses_are_compressed_for_those_who_compress() {
    let server = Server::start();
    let gzip = CompressionEncoding::Gzip;
    let mut client = server.client().await.send_compressed(gzip).accept_compressed(gzip);
    let value = "again and again ".repeat(1000);
    let offset = client.produce(produce(&value)).await.expect("appended").into_inner().offset;
    let read = client.consume(v1::ConsumeRequest { offset }).await.expect("read");
    let said = read.metadata().get("grpc-encoding").map(|name| name.as_bytes().to_vec());
    assert_eq!(said.as_deref(), Some(&b"gzip"[..]));
    assert_eq!(read.into_inner().record.expect("a record").value, value);
    let mut accepting = server.client().await.accept_compressed(CompressionEncoding::Gzip);
    let read = accepting.consume(v1::ConsumeRequest { offset: 0 }).await.expect("read");
    assert_eq!(read.metadata().get("grpc-encoding"), None);
    let mut sending = server.client().await.send_compressed(gzip);
    let read = sending.consume(v1::ConsumeRequest { offset: 0 }).await.expect("read");
    assert_eq!(read.metadata().get("grpc-encoding"), None);
    server.stop().await;
}

#[tokio::test]
async fn health_and_reflection_accept_short_compressed_requests() {
    let server = Server::start();
    let gzip = CompressionEncoding::Gzip;
    let mut health = HealthClient::new(server.channel().await).send_compressed(gzip);
    let response = health.check(asking("")).await.expect("checked").into_inner();
    assert_eq!(response.status(), ServingStatus::Serving);
    let inflated = health.check(asking(&"x".repeat(100_000))).await.expect_err("too long");
    assert_eq!(inflated.code(), Code::ResourceExhausted);

    let mut reflection = ServerReflectionClient::new(server.channel().await).send_compressed(gzip);
    let message_request = Some(MessageRequest::ListServices(String::new()));
    let request = ServerReflectionRequest { host: String::new(), message_request };
    let responses = reflection.server_reflection_info(stream::iter([request])).await;
    responses.expect("a response").into_inner().next().await.expect("one").expect("a list");
    server.stop().await;
}

#[tokio::test]
async fn a_unary_call_with_two_messages_appends_neither() {
    let server = Server::start();
    let mut client = tonic::client::Grpc::new(server.channel().await);
    client.ready().await.expect("ready");
    let messages = tonic::Request::new(stream::iter([produce("one"), produce("two")]));
    let path = "/log.v1.Log/Produce".parse().expect("a path");
    let codec = tonic_prost::ProstCodec::<v1::ProduceRequest, v1::ProduceResponse>::default();
    let rejected = client.client_streaming(messages, path, codec).await.expect_err("rejected");
    assert_eq!(rejected.code(), Code::InvalidArgument, "{rejected}");
    assert_eq!(server.log_next().await, 0);
    server.stop().await;
}

#[tokio::test]
async fn an_unknown_method_is_unimplemented() {
    let server = Server::start();
    let mut client = tonic::client::Grpc::new(server.channel().await);
    let codec = tonic_prost::ProstCodec::<v1::ConsumeRequest, v1::ConsumeResponse>::default();
    for path in ["/log.v1.Log/Nothing", "/log.v2.Log/Consume"] {
        let uri = Uri::from_static(path).into_parts().path_and_query.expect("a path");
        let request = tonic::Request::new(v1::ConsumeRequest { offset: 0 });
        client.ready().await.expect("ready");
        let response = client.unary(request, uri, codec.clone()).await;
        assert_eq!(response.expect_err("no such method").code(), Code::Unimplemented, "{path}");
    }
    server.stop().await;
}

#[tokio::test]
async fn health_and_calls_wait_for_a_log_that_is_being_recovered() {
    let dir = tempfile::tempdir().expect("a directory");
    let registry = Arc::new(LogRegistry::default());
    let server = in_process::Server::of_registry(Arc::clone(&registry), defaults());
    let channel = server.endpoint().connect().await.expect("connected");
    let mut health = HealthClient::new(channel.clone());
    let mut watching = health.watch(asking("")).await.expect("watching").into_inner();
    let mut next = async || {
        within_patience(watching.next()).await.expect("a status").expect("a status").status()
    };
    assert_eq!(next().await, ServingStatus::NotServing);
    let mut client = LogClient::new(channel);
    let request = v1::ConsumeBatchRequest { offset: 7, ..v1::ConsumeBatchRequest::default() };
    let rejected = client.consume_batch(request).await.expect_err("it isn't open");
    assert_eq!(rejected.code(), Code::Unavailable, "{rejected}");
    open_logs(dir.path(), LogConfig::default()).offer(&registry);
    assert_eq!(next().await, ServingStatus::Serving);
    let appended = client.produce(produce("value")).await.expect("appended").into_inner();
    assert_eq!(appended.offset, 0);
    drop((watching, client, health));
    within_patience(server.stop()).await;
}
