# Alert rules for Prometheus. docs/src/run/monitoring.md has the first step for each.
# The times suit a block every few seconds; raise them for proof of work and proof of stake.
groups:
  - name: pyralog
    rules:
      - alert: PyralogDown
        expr: up{job="pyralog"} == 0
        for: 2m
        labels: { severity: critical }
        annotations: { summary: Prometheus cannot reach the node }
      - alert: PyralogNoNewBlocks
        expr: changes(pyralog_consensus_height[5m]) == 0
        for: 1m
        labels: { severity: critical }
        annotations: { summary: No block has become final for five minutes }
      - alert: PyralogClusterQuorumAtRisk
        expr: min without (group) (pyralog_cluster_reachable_voters - floor(pyralog_cluster_voters / 2)) <= 1
        for: 5m
        labels: { severity: critical }
        annotations: { summary: The cluster tolerates no further failure }
      - alert: PyralogRecoveryUnfinished
        expr: pyralog_cluster_recovering == 1
        for: 15m
        labels: { severity: critical }
        annotations: { summary: The recovered node does not sign yet }
      - alert: PyralogSignerDown
        expr: pyralog_consensus_signer_down == 1
        for: 1m
        labels: { severity: critical }
        annotations: { summary: The validator cannot reach its remote signer }
      - alert: PyralogSigningRefused
        expr: increase(pyralog_consensus_sign_refusals_total[1h]) > 0
        labels: { severity: warning }
        annotations: { summary: The signing guard has refused to sign }
      - alert: PyralogSyncLagging
        expr: pyralog_blocksync_syncing == 1
        for: 30m
        labels: { severity: warning }
        annotations: { summary: The node has been behind the network for half an hour }
      - alert: PyralogFewPeers
        expr: pyralog_p2p_peers == 0 or pyralog_p2p_peers < 3 and pyralog_p2p_peers < pyralog_consensus_validators - 1
        for: 10m
        labels: { severity: warning }
        annotations: { summary: The node has too few peers }
      - alert: PyralogHighConsensusRounds
        expr: avg_over_time((pyralog_consensus_rounds > bool 0)[30m:1m]) > 0.15
        for: 5m
        labels: { severity: warning }
        annotations: { summary: Many blocks need more than one round }
      - alert: PyralogValidatorMissingBlocks
        expr: pyralog_consensus_validator_consecutive_missed_blocks >= 20 unless pyralog_blocksync_syncing == 1
        for: 5m
        labels: { severity: critical }
        annotations: { summary: The validator is missing blocks }
      - alert: PyralogValidatorNearJail
        expr: 2 * pyralog_consensus_validator_window_missed_blocks > pyralog_consensus_validator_window_missed_blocks_max
        labels: { severity: critical }
        annotations: { summary: The validator has missed half of the blocks that it may }
      - alert: PyralogValidatorJailed
        expr: pyralog_consensus_validator_jailed == 1
        labels: { severity: critical }
        annotations: { summary: The validator is jailed }
      - alert: PyralogDiskFilling
        expr: pyralog_store_free_bytes < 5e9 or predict_linear(pyralog_store_free_bytes[6h], 3 * 86400) < 0
        for: 30m
        labels: { severity: warning }
        annotations: { summary: "The disk is nearly full, or will be within three days" }
      - alert: PyralogSlowDisk
        expr: rate(pyralog_store_commit_seconds_sum[10m]) / rate(pyralog_store_commit_seconds_count[10m]) > 0.25
        for: 15m
        labels: { severity: warning }
        annotations: { summary: Writing a block takes more than 250 ms on average }
      - alert: PyralogSqlDeadlocks
        expr: increase(pyralog_sql_deadlocks_total[30m]) > 0
        labels: { severity: warning }
        annotations: { summary: SQL transactions have deadlocked }
      - alert: PyralogSqlLockContention
        expr: pyralog_sql_lock_waiters > 20
        for: 5m
        labels: { severity: warning }
        annotations: { summary: Many SQL sessions wait for locks }
      - alert: PyralogAnchoringStalled
        expr: pyralog_sql_unanchored_records > 0 and resets(pyralog_sql_unanchored_records[15m]) == 0
        for: 15m
        labels: { severity: warning }
        annotations: { summary: New rows of the database cannot be proved }
      - alert: PyralogCrashLooping
        expr: changes(process_start_time_seconds{job="pyralog"}[1h]) > 2
        labels: { severity: warning }
        annotations: { summary: The node has restarted several times within an hour }
