//! Bytes that peers received from each other, as counted by the system.
//!
//! `ss` reports the received bytes of each TCP connection. Both ends of a connection
//! between two nodes are on this machine, so the sum over all ends is what all nodes
//! received. It includes the overhead of encryption and multiplexing, but not TCP
//! headers.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::process::Command;

/// Received bytes of each connection end, by its local and peer address.
pub(super) type BytesByConnection = BTreeMap<(String, String), u64>;

/// Returns all connection ends between nodes that listen on these addresses; `None`
/// without `ss`, or if they are in other network namespaces.
pub(super) async fn read_received_bytes(listening: &[SocketAddr]) -> Option<BytesByConnection> {
    if listening.len() < 2 {
        return None;
    }
    let look = || {
        Command::new("ss")
            .args(["-tinHO", "state", "established"])
            .output()
    };
    let output = tokio::task::spawn_blocking(look).await.ok()?.ok()?;
    if !output.status.success() {
        return None;
    }
    let text = String::from_utf8(output.stdout).ok()?;
    let listening: Vec<String> = listening.iter().map(SocketAddr::to_string).collect();
    Some(parse(&text, &listening)).filter(|ends| !ends.is_empty())
}

/// Returns the bytes received between two measurements; `None` if a connection closed in
/// between, because its count is lost.
pub(super) fn received_between(
    before: &BytesByConnection,
    after: &BytesByConnection,
) -> Option<u64> {
    if before.keys().any(|end| !after.contains_key(end)) {
        return None;
    }
    let all: u64 = after.values().sum();
    let had: u64 = before.values().sum();
    all.checked_sub(had)
}

/// Parses the output of `ss`: receive queue, send queue, local address, peer address, and
/// details.
fn parse(text: &str, listening: &[String]) -> BytesByConnection {
    let mut ends = BytesByConnection::new();
    for line in text.lines() {
        let mut words = line.split_whitespace().skip(2);
        let (Some(local), Some(far)) = (words.next(), words.next()) else {
            continue;
        };
        let is_ours = |at: &str| listening.iter().any(|listening| listening == at);
        if !is_ours(local) && !is_ours(far) {
            continue;
        }
        let received = words.find_map(|word| word.strip_prefix("bytes_received:"));
        // `ss` omits the count if nothing was received yet.
        let received = received.and_then(|count| count.parse().ok()).unwrap_or(0);
        ends.insert((local.to_owned(), far.to_owned()), received);
    }
    ends
}

#[cfg(test)]
mod tests {
    use super::*;

    const BEFORE: &str = "\
0      0      127.0.9.1:26656 127.0.0.1:50000 cubic wscale:7,7 bytes_sent:5 bytes_received:1000 segs_in:9
0      0      127.0.0.1:50000 127.0.9.1:26656 cubic bytes_sent:1000 bytes_acked:1000 segs_in:9
0      0      127.0.0.1:50001 127.0.9.1:26657 cubic bytes_received:77
";

    fn ends(text: &str) -> BytesByConnection {
        parse(text, &["127.0.9.1:26656".to_owned()])
    }

    #[test]
    fn only_connections_between_nodes_count() {
        let before = ends(BEFORE);
        assert_eq!(before.values().copied().collect::<Vec<_>>(), [0, 1000]);
        let after = ends(&BEFORE.replace("segs_in:9", "bytes_received:30"));
        assert_eq!(received_between(&before, &after), Some(30));
    }

    #[test]
    fn closed_connection_makes_the_count_unknown() {
        let before = ends(BEFORE);
        let (_, fewer) = BEFORE.split_once('\n').unwrap();
        assert_eq!(received_between(&before, &ends(fewer)), None);
        let other = BEFORE.replace("50000", "50009").replace("1000", "9000");
        assert_eq!(received_between(&before, &ends(&other)), None);
        // A new connection is allowed.
        assert_eq!(received_between(&ends(fewer), &before), Some(1000));
    }
}
