//! The echo's handlers, which respond as proglog does without doing anything.

use std::pin::Pin;

use axum::Router;
use axum::routing::post;
use axum::serve::ListenerExt;
use bytes::Bytes;
use futures_util::{Stream, StreamExt, stream};
use tokio::net::TcpListener;
use tonic::{Request, Response, Status, Streaming};

use super::{batches, v1};

/// Reads the body of each POST, and acknowledges it.
pub(crate) async fn http(listener: TcpListener) {
    const REPLY: &str = r#"{"first_offset":0,"last_offset":0,"durability":"os"}"#;
    let router = Router::new().route("/v1/records", post(async |_: Bytes| REPLY));
    let listener = listener.tap_io(|stream| stream.set_nodelay(true).expect("no delay"));
    axum::serve(listener, router).await.expect("it serves");
}

/// Responds as the server of a log would, without a log.
pub(crate) async fn grpc(listener: TcpListener) {
    let service = v1::log_server::LogServer::new(Echo)
        .max_decoding_message_size(usize::MAX)
        .max_encoding_message_size(usize::MAX);
    let incoming = tonic::transport::server::TcpIncoming::from(listener).with_nodelay(Some(true));
    tonic::transport::Server::builder()
        .initial_stream_window_size(1 << 20)
        .initial_connection_window_size(2 << 20)
        .add_service(service)
        .serve_with_incoming(incoming)
        .await
        .expect("it serves");
}

struct Echo;

type Replies<T> = Pin<Box<dyn Stream<Item = Result<T, Status>> + Send>>;

#[tonic::async_trait]
impl v1::log_server::Log for Echo {
    type ConsumeStreamStream = Replies<v1::ConsumeResponse>;
    type ProduceStreamStream = Replies<v1::ProduceResponse>;
    type ConsumeBatchStream = Replies<v1::ConsumeBatchResponse>;

    async fn produce(
        &self,
        _: Request<v1::ProduceRequest>,
    ) -> Result<Response<v1::ProduceResponse>, Status> {
        Ok(Response::new(v1::ProduceResponse::default()))
    }

    async fn produce_stream(
        &self,
        request: Request<Streaming<v1::ProduceRequest>>,
    ) -> Result<Response<Self::ProduceStreamStream>, Status> {
        let replies = request.into_inner().map(|request| {
            request?;
            Ok(v1::ProduceResponse::default())
        });
        Ok(Response::new(Box::pin(replies)))
    }

    async fn produce_batch(
        &self,
        request: Request<v1::ProduceBatchRequest>,
    ) -> Result<Response<v1::ProduceBatchResponse>, Status> {
        drop(request);
        Ok(Response::new(v1::ProduceBatchResponse::default()))
    }

    async fn consume_batch(
        &self,
        _: Request<v1::ConsumeBatchRequest>,
    ) -> Result<Response<Self::ConsumeBatchStream>, Status> {
        let records = batches::records();
        let messages = stream::repeat_with(move || {
            Ok(v1::ConsumeBatchResponse { records: records.clone(), ..Default::default() })
        });
        Ok(Response::new(Box::pin(messages)))
    }

    async fn consume(
        &self,
        _: Request<v1::ConsumeRequest>,
    ) -> Result<Response<v1::ConsumeResponse>, Status> {
        Err(Status::unimplemented("not measured"))
    }

    async fn consume_stream(
        &self,
        _: Request<v1::ConsumeRequest>,
    ) -> Result<Response<Self::ConsumeStreamStream>, Status> {
        Err(Status::unimplemented("not measured"))
    }

    async fn get_servers(
        &self,
        _: Request<v1::GetServersRequest>,
    ) -> Result<Response<v1::GetServersResponse>, Status> {
        Err(Status::unimplemented("not measured"))
    }

    async fn get_log(
        &self,
        _: Request<v1::GetLogRequest>,
    ) -> Result<Response<v1::GetLogResponse>, Status> {
        Err(Status::unimplemented("not measured"))
    }
}
