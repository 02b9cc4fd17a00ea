//! ABCI server: reads the requests of all connections into one queue.

use std::io;

use pyralog_io::listener::accept;
use tendermint_abci::Application;
use tokio::io::{AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinSet;

use crate::codec::{encode_response, read_message};
use crate::proto::{Request, ResponseEcho, ResponseException, ResponseFlush, request, response};
use crate::text_fields;

/// Maximum number of connections. `CometBFT` opens four; those of a killed process close at once.
const CONNECTION_COUNT_MAX: usize = 16;

/// Request that waits for its response. Dropping it closes its connection, which stops `CometBFT`.
#[derive(Debug)]
pub struct PendingRequest {
    /// The request; never `Echo` or `Flush`.
    pub request: request::Value,
    /// Receiver of the response.
    pub reply: oneshot::Sender<response::Value>,
}

/// Serves connections until the receiver of the requests is dropped.
pub async fn serve(listener: TcpListener, requests: mpsc::Sender<PendingRequest>) {
    let mut connections = JoinSet::new();
    loop {
        tokio::select! {
            () = requests.closed() => return,
            Some(ended) = connections.join_next() => {
                if let Ok(Err(error)) = ended {
                    tracing::warn!(%error, "ABCI connection failed");
                }
            }
            (stream, _) = accept(&listener), if connections.len() < CONNECTION_COUNT_MAX => {
                connections.spawn(serve_connection(stream, requests.clone()));
            }
        }
    }
}

/// Responds to the requests of a connection, in order.
async fn serve_connection(
    stream: TcpStream,
    requests: mpsc::Sender<PendingRequest>,
) -> io::Result<()> {
    stream.set_nodelay(true)?;
    let mut stream = BufReader::new(stream);
    while let Some(Request { value }) = read_message(&mut stream, text_fields::REQUEST).await? {
        let response = match value {
            Some(request::Value::Echo(echo)) => response::Value::Echo(ResponseEcho {
                message: echo.message,
            }),
            Some(request::Value::Flush(_)) => response::Value::Flush(ResponseFlush {}),
            Some(request) => {
                let (reply, response) = oneshot::channel();
                // If the queue is closed, the sender of the reply is dropped too.
                let _ = requests.send(PendingRequest { request, reply }).await;
                let Ok(response) = response.await else { break };
                response
            }
            None => response::Value::Exception(ResponseException {
                error: "unknown request; use CometBFT 0.38 or 1 with the mempool type \"flood\""
                    .to_owned(),
            }),
        };
        stream.write_all(&encode_response(response)).await?;
    }
    Ok(())
}

/// Passes a request to an application. The server of `tendermint-abci` does the same, but bounds neither messages nor
/// connections.
pub fn dispatch(app: &impl Application, request: request::Value) -> response::Value {
    use request::Value as Request;
    use response::Value as Response;
    match request {
        Request::Flush(_) => Response::Flush(app.flush()),
        Request::Commit(_) => Response::Commit(app.commit()),
        Request::ListSnapshots(_) => Response::ListSnapshots(app.list_snapshots()),
        Request::Echo(request) => Response::Echo(app.echo(request)),
        Request::Info(request) => Response::Info(app.info(request)),
        Request::InitChain(request) => Response::InitChain(app.init_chain(request)),
        Request::Query(request) => Response::Query(app.query(request)),
        Request::CheckTx(request) => Response::CheckTx(app.check_tx(request)),
        Request::OfferSnapshot(request) => Response::OfferSnapshot(app.offer_snapshot(request)),
        Request::LoadSnapshotChunk(request) => {
            Response::LoadSnapshotChunk(app.load_snapshot_chunk(request))
        }
        Request::ApplySnapshotChunk(request) => {
            Response::ApplySnapshotChunk(app.apply_snapshot_chunk(request))
        }
        Request::PrepareProposal(request) => {
            Response::PrepareProposal(app.prepare_proposal(request))
        }
        Request::ProcessProposal(request) => {
            Response::ProcessProposal(app.process_proposal(request))
        }
        Request::ExtendVote(request) => Response::ExtendVote(app.extend_vote(request)),
        Request::VerifyVoteExtension(request) => {
            Response::VerifyVoteExtension(app.verify_vote_extension(request))
        }
        Request::FinalizeBlock(request) => Response::FinalizeBlock(app.finalize_block(request)),
    }
}
