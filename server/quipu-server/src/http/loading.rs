//! An HTTP connection while the server reads its data directory. The server is alive, and not ready.

use axum::extract::Request;
use axum::http::HeaderValue;
use axum::http::header::{CONNECTION, CONTENT_TYPE};
use axum::response::IntoResponse;
use tokio::net::TcpStream;

use super::problem::Problem;
use super::timeouts::TimedWriter;
use super::{ResponseFuture, TIMEOUT, serve_http1};
use crate::client::loading::LOADING;
use crate::net::stream::open;
use crate::net::tls::TlsAcceptor;
use crate::registry::Buffers;

/// Answers one request: `/health` as usual, and any other with `LOADING`.
pub(crate) async fn serve(socket: TcpStream, acceptor: Option<TlsAcceptor>, requires_tls: bool) {
    let Ok((reader, writer)) = open(socket, acceptor, requires_tls).await else {
        return;
    };

    let respond = |request: Request| -> ResponseFuture {
        let mut response = if request.uri().path() == "/health" {
            (
                [(CONTENT_TYPE, "application/json")],
                r#"{"status":"alive"}"#,
            )
                .into_response()
        } else {
            Problem::of_reply(LOADING).into_response()
        };
        response
            .headers_mut()
            .insert(CONNECTION, HeaderValue::from_static("close"));
        Box::pin(async { Ok(response) })
    };

    let buffers = Buffers::default();
    let writer = TimedWriter::new(writer, TIMEOUT, &buffers);
    serve_http1(reader, writer, TIMEOUT, &respond).await;
}
