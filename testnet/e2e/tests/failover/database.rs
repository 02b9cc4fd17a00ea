//! Checks of the database of a participant, which run while one of its members has failed.

use pyralog_testnet::eventually;
use tokio_postgres::{Client, NoTls};

use crate::network::{FailoverNet, MEMBER_COUNT};

/// Sessions on all members, and the number of rows that they have committed.
#[derive(Default)]
pub(crate) struct Database {
    sessions: Vec<Client>,
    row_count: i64,
}

fn url(net: &FailoverNet, member: usize) -> String {
    format!("postgresql://postgres@{}/pyralog", net.sql_address(member))
}

impl Database {
    /// Opens a session on each member, which must have all rows.
    pub(crate) async fn open_sessions(&mut self, net: &FailoverNet) {
        self.sessions.clear();
        for member in 0..MEMBER_COUNT {
            let session = eventually("a member serves SQL", async || {
                let (session, connection) = tokio_postgres::connect(&url(net, member), NoTls)
                    .await
                    .ok()?;
                tokio::spawn(connection);
                session
                    .batch_execute("CREATE TABLE IF NOT EXISTS t (id bigint PRIMARY KEY)")
                    .await
                    .ok()?;
                let count: i64 = session
                    .query_one("SELECT count(*) FROM t", &[])
                    .await
                    .ok()?
                    .get(0);
                assert_eq!(count, self.row_count, "member {member}");
                Some(session)
            });
            self.sessions.push(session.await);
        }
    }

    /// Checks that the sessions of the other members go on, see the chain, and can prove old and new rows.
    pub(crate) async fn check_without(&mut self, failed: usize, net: &FailoverNet) {
        for member in (0..MEMBER_COUNT).filter(|member| *member != failed) {
            let (session, id) = (&self.sessions[member], self.row_count);
            eventually("a commit", async || {
                // The member that has taken over the validator has not restarted.
                assert!(!session.is_closed(), "member {member}");
                session
                    .execute("INSERT INTO t VALUES ($1) ON CONFLICT DO NOTHING", &[&id])
                    .await
                    .ok()
            })
            .await;
            self.row_count += 1;
            let blocks = session
                .query_one("SELECT count(*) FROM chain.blocks", &[])
                .await;
            assert!(blocks.unwrap().get::<_, i64>(0) > 0);
            for row in [0, id] {
                tokio::task::block_in_place(|| {
                    net.run(&format!(
                        "prove row t {row} -o row.proof --force --url {}",
                        url(net, member)
                    ));
                    assert!(
                        net.run("verify row.proof --genesis cluster/member-1/genesis.toml")
                            .contains("public.t")
                    );
                });
            }
        }
    }
}
