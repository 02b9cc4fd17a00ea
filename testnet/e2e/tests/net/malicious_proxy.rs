//! Node that lies to its clients.

use std::sync::{Arc, Mutex};

use jsonrpsee::RpcModule;
use jsonrpsee::core::client::ClientT;
use jsonrpsee::http_client::HttpClient;
use jsonrpsee::server::{Server, ServerHandle};
use jsonrpsee::types::ErrorObjectOwned;
use pyralog_api::RpcError;
use serde_json::Value;

/// Changes the result of a method.
type Tampering = Box<dyn Fn(&str, &mut Value) + Send>;

/// Server that forwards requests to a node, and changes the results.
pub(crate) struct MaliciousProxy {
    pub(crate) url: String,
    tampering: Arc<Mutex<Tampering>>,
    _server: ServerHandle,
}

impl MaliciousProxy {
    pub(crate) async fn start(node: HttpClient) -> Self {
        let tampering: Arc<Mutex<Tampering>> = Arc::new(Mutex::new(Box::new(|_, _| ())));
        let mut module = RpcModule::new((node, Arc::clone(&tampering)));
        for method in [
            "pyralog_lightBlock",
            "pyralog_lightProof",
            "pyralog_block",
            "pyralog_receipts",
            "pyralog_snapshots",
            "pyralog_snapshotChunk",
            "pyralog_submitTransaction",
            "pyralog_waitTransaction",
        ] {
            let forward =
                module.register_async_method(method, move |params, context, _| async move {
                    let result = context
                        .0
                        .request(
                            method,
                            params.parse::<Option<Vec<Value>>>()?.unwrap_or_default(),
                        )
                        .await;
                    let mut result: Value =
                        result.map_err(|error| RpcError::from_client_error(&error).unwrap())?;
                    context.1.lock().unwrap()(method, &mut result);
                    Ok::<_, ErrorObjectOwned>(result)
                });
            forward.unwrap();
        }
        let server = Server::builder().build("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", server.local_addr().unwrap());
        Self {
            url,
            tampering,
            _server: server.start(module),
        }
    }

    /// Changes all results of one method from now on.
    pub(crate) fn tamper(
        &self,
        method: &'static str,
        change: impl Fn(&mut Value) + Send + 'static,
    ) {
        *self.tampering.lock().unwrap() = Box::new(move |called, result| {
            if called == method {
                change(result);
            }
        });
    }
}
