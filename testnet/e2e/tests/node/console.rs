//! The port of the web console. `sdk/tests/console.js` tests its pages in a browser.

use pyralog_testnet::{NodeCommand, Sandbox};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

/// Sends a GET request with further header lines, and returns the whole response.
async fn get(address: &str, path: &str, headers: &str) -> String {
    let mut stream = TcpStream::connect(address).await.unwrap();
    let request = format!("GET {path} HTTP/1.1\r\nConnection: close\r\n{headers}\r\n");
    stream.write_all(request.as_bytes()).await.unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).await.unwrap();
    response
}

#[tokio::test]
async fn console_serves_its_files_and_the_api_to_its_own_pages_only() {
    let sandbox = Sandbox::new();
    let node = NodeCommand::development(&sandbox).start().await.unwrap();
    let banner = node.stdout();
    let console = banner
        .lines()
        .find_map(|line| line.strip_prefix("  console  http://"))
        .unwrap();

    let directory = std::fs::read_dir("../../node/console").unwrap();
    let names = directory.map(|entry| entry.unwrap().file_name().into_string().unwrap());
    for name in names.chain(["verifier.js", "trust-anchor.json"].map(String::from)) {
        let path = format!("/{}", name.replace("index.html", ""));
        let response = get(console, &path, "").await;
        assert!(response.starts_with("HTTP/1.1 200"), "{path}: {response}");
        assert!(
            response.contains("content-security-policy: default-src 'none'"),
            "{path}"
        );
        assert!(
            !get(node.endpoint(), &path, "")
                .await
                .starts_with("HTTP/1.1 200"),
            "{path}"
        );
    }

    assert!(
        get(console, "/", "Host: rebound.example\r\n")
            .await
            .starts_with("HTTP/1.1 403")
    );
    for (address, host, origin, status) in [
        (console, "10.0.0.1:1317", "http://10.0.0.1:1317", "200"),
        (console, "10.0.0.1:1317", "http://10.0.0.2:1317", "403"),
        (
            console,
            "rebound.example:1317",
            "http://rebound.example:1317",
            "403",
        ),
        (
            node.endpoint(),
            "10.0.0.1:1317",
            "http://10.0.0.1:1317",
            "403",
        ),
    ] {
        let response = get(
            address,
            "/v1/health",
            &format!("Host: {host}\r\nOrigin: {origin}\r\n"),
        )
        .await;
        assert!(
            response.starts_with(&format!("HTTP/1.1 {status}")),
            "{origin}: {response}"
        );
    }
}
