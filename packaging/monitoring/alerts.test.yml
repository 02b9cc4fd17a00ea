# Tests of the alert rules, for `promtool test rules`. Each rule fires for one node, and not for a healthy one.
rule_files: [alerts.yml]
tests:
  - interval: 1m
    input_series:
      - series: up{job="pyralog",instance="faulty"}
        values: 1x9 0x60
      - series: up{job="pyralog",instance="healthy"}
        values: 1x9 0 1x60
    alert_rule_test:
      - eval_time: 55m
        alertname: PyralogDown
        exp_alerts:
          - exp_labels: { job: pyralog, instance: faulty, severity: critical }
            exp_annotations: { summary: Prometheus cannot reach the node }
  - interval: 1m
    input_series:
      - series: pyralog_consensus_height{job="pyralog",instance="faulty"}
        values: 0+12x9 108x60
      - series: pyralog_consensus_height{job="pyralog",instance="healthy"}
        values: 0+12x70
    alert_rule_test:
      - eval_time: 55m
        alertname: PyralogNoNewBlocks
        exp_alerts:
          - exp_labels: { job: pyralog, instance: faulty, severity: critical }
            exp_annotations: { summary: No block has become final for five minutes }
  - interval: 1m
    input_series:
      - series: pyralog_consensus_signer_down{job="pyralog",instance="faulty"}
        values: 0x9 1x60
      - series: pyralog_consensus_signer_down{job="pyralog",instance="healthy"}
        values: 0x9 1 0x60
    alert_rule_test:
      - eval_time: 55m
        alertname: PyralogSignerDown
        exp_alerts:
          - exp_labels: { job: pyralog, instance: faulty, severity: critical }
            exp_annotations: { summary: The validator cannot reach its remote signer }
  - interval: 1m
    input_series:
      - series: pyralog_consensus_sign_refusals_total{job="pyralog",instance="faulty"}
        values: 0x9 1x60
      - series: pyralog_consensus_sign_refusals_total{job="pyralog",instance="healthy"}
        values: 0x70
    alert_rule_test:
      - eval_time: 55m
        alertname: PyralogSigningRefused
        exp_alerts:
          - exp_labels: { job: pyralog, instance: faulty, severity: warning }
            exp_annotations: { summary: The signing guard has refused to sign }
  - interval: 1m
    input_series:
      - series: pyralog_blocksync_syncing{job="pyralog",instance="faulty"}
        values: 0x9 1x60
      - series: pyralog_blocksync_syncing{job="pyralog",instance="healthy"}
        values: 1x20 0x50
    alert_rule_test:
      - eval_time: 55m
        alertname: PyralogSyncLagging
        exp_alerts:
          - exp_labels: { job: pyralog, instance: faulty, severity: warning }
            exp_annotations: { summary: The node has been behind the network for half an hour }
  - interval: 1m
    input_series:
      - series: pyralog_p2p_peers{job="pyralog",instance="faulty"}
        values: 3x9 1x60
      - series: pyralog_consensus_validators{job="pyralog",instance="faulty"}
        values: 4x70
      - series: pyralog_p2p_peers{job="pyralog",instance="healthy"}
        values: 1x70
      - series: pyralog_consensus_validators{job="pyralog",instance="healthy"}
        values: 2x70
    alert_rule_test:
      - eval_time: 55m
        alertname: PyralogFewPeers
        exp_alerts:
          - exp_labels: { job: pyralog, instance: faulty, severity: warning }
            exp_annotations: { summary: The node has too few peers }
  - interval: 1m
    input_series:
      - series: pyralog_consensus_rounds{job="pyralog",instance="faulty"}
        values: 0 0 0 1 0 0 0 1 0 0 0 1 0 0 0 1 0 0 0 1 0 0 0 1 0 0 0 1 0 0 0 1 0 0 0 1 0 0 0 1 0 0 0 1 0 0 0 1 0 0 0 1 0 0 0 1 0 0 0 1 0 0 0 1 0 0 0 1 0 0 0 1
      - series: pyralog_consensus_rounds{job="pyralog",instance="healthy"}
        values: 0x40 1 0x30
    alert_rule_test:
      - eval_time: 55m
        alertname: PyralogHighConsensusRounds
        exp_alerts:
          - exp_labels: { job: pyralog, instance: faulty, severity: warning }
            exp_annotations: { summary: Many blocks need more than one round }
  - interval: 1m
    input_series:
      - series: pyralog_consensus_validator_consecutive_missed_blocks{job="pyralog",instance="faulty"}
        values: 0x9 12+12x60
      - series: pyralog_consensus_validator_consecutive_missed_blocks{job="pyralog",instance="healthy"}
        values: 0 1 2 0 0 1 2 0 0 1 2 0 0 1 2 0 0 1 2 0 0 1 2 0 0 1 2 0 0 1 2 0 0 1 2 0 0 1 2 0 0 1 2 0 0 1 2 0 0 1 2 0 0 1 2 0 0 1 2 0 0 1 2 0 0 1 2 0 0 1 2 0
    alert_rule_test:
      - eval_time: 55m
        alertname: PyralogValidatorMissingBlocks
        exp_alerts:
          - exp_labels: { job: pyralog, instance: faulty, severity: critical }
            exp_annotations: { summary: The validator is missing blocks }
  - interval: 1m
    input_series:
      - series: pyralog_store_free_bytes{job="pyralog",instance="faulty"}
        values: 100000000000-100000000x70
      - series: pyralog_store_free_bytes{job="pyralog",instance="healthy"}
        values: 100000000000-10000x70
    alert_rule_test:
      - eval_time: 55m
        alertname: PyralogDiskFilling
        exp_alerts:
          - exp_labels: { job: pyralog, instance: faulty, severity: warning }
            exp_annotations: { summary: "The disk is nearly full, or will be within three days" }
  - interval: 1m
    input_series:
      - series: pyralog_store_commit_seconds_sum{job="pyralog",instance="faulty"}
        values: 0+12x70
      - series: pyralog_store_commit_seconds_count{job="pyralog",instance="faulty"}
        values: 0+12x70
      - series: pyralog_store_commit_seconds_sum{job="pyralog",instance="healthy"}
        values: 0+0.1x70
      - series: pyralog_store_commit_seconds_count{job="pyralog",instance="healthy"}
        values: 0+12x70
    alert_rule_test:
      - eval_time: 55m
        alertname: PyralogSlowDisk
        exp_alerts:
          - exp_labels: { job: pyralog, instance: faulty, severity: warning }
            exp_annotations: { summary: Writing a block takes more than 250 ms on average }
  - interval: 1m
    input_series:
      - series: pyralog_sql_deadlocks_total{job="pyralog",instance="faulty"}
        values: 0x40 1x30
      # An old deadlock, on a node that Prometheus has only just found.
      - series: pyralog_sql_deadlocks_total{job="pyralog",instance="new"}
        values: _x40 1x30
      - series: pyralog_sql_deadlocks_total{job="pyralog",instance="healthy"}
        values: 0x70
    alert_rule_test:
      - eval_time: 55m
        alertname: PyralogSqlDeadlocks
        exp_alerts:
          - exp_labels: { job: pyralog, instance: faulty, severity: warning }
            exp_annotations: { summary: SQL transactions have deadlocked }
  - interval: 1m
    input_series:
      - series: pyralog_sql_lock_waiters{job="pyralog",instance="faulty"}
        values: 0x9 30x60
      - series: pyralog_sql_lock_waiters{job="pyralog",instance="healthy"}
        values: 0x9 30 2x60
    alert_rule_test:
      - eval_time: 55m
        alertname: PyralogSqlLockContention
        exp_alerts:
          - exp_labels: { job: pyralog, instance: faulty, severity: warning }
            exp_annotations: { summary: Many SQL sessions wait for locks }
  - interval: 1m
    input_series:
      - series: process_start_time_seconds{job="pyralog",instance="faulty"}
        values: 1x9 2x9 3x9 4x40
      - series: process_start_time_seconds{job="pyralog",instance="healthy"}
        values: 1x9 2x60
    alert_rule_test:
      - eval_time: 55m
        alertname: PyralogCrashLooping
        exp_alerts:
          - exp_labels: { job: pyralog, instance: faulty, severity: warning }
            exp_annotations: { summary: The node has restarted several times within an hour }
  - interval: 1m
    input_series:
      - series: pyralog_sql_unanchored_records{job="pyralog",instance="faulty"}
        values: 0x9 1+3x60
      - series: pyralog_sql_unanchored_records{job="pyralog",instance="healthy"}
        values: 0x19 5x9 3x9 6x9 2x9 4x9
    alert_rule_test:
      - eval_time: 55m
        alertname: PyralogAnchoringStalled
        exp_alerts:
          - exp_labels: { job: pyralog, instance: faulty, severity: warning }
            exp_annotations: { summary: New rows of the database cannot be proved }
  - interval: 1m
    input_series:
      - series: pyralog_cluster_voters{job="pyralog",instance="faulty",group="global"}
        values: 5x60
      - series: pyralog_cluster_reachable_voters{job="pyralog",instance="faulty",group="global"}
        values: 5x9 4x50
      - series: pyralog_cluster_voters{job="pyralog",instance="faulty",group="database"}
        values: 3x60
      - series: pyralog_cluster_reachable_voters{job="pyralog",instance="faulty",group="database"}
        values: 3x9 2x50
      - series: pyralog_cluster_voters{job="pyralog",instance="two",group="database"}
        values: 2x60
      - series: pyralog_cluster_reachable_voters{job="pyralog",instance="two",group="database"}
        values: 2x60
      - series: pyralog_cluster_voters{job="pyralog",instance="four",group="database"}
        values: 4x60
      - series: pyralog_cluster_reachable_voters{job="pyralog",instance="four",group="database"}
        values: 3x60
      - series: pyralog_cluster_voters{job="pyralog",instance="healthy",group="database"}
        values: 5x60
      - series: pyralog_cluster_reachable_voters{job="pyralog",instance="healthy",group="database"}
        values: 4x60
      - series: pyralog_cluster_voters{job="pyralog",instance="restarted",group="database"}
        values: 3x60
      - series: pyralog_cluster_reachable_voters{job="pyralog",instance="restarted",group="database"}
        values: 3x52 2x3 3x5
    alert_rule_test:
      - eval_time: 55m
        alertname: PyralogClusterQuorumAtRisk
        exp_alerts:
          - exp_labels: { job: pyralog, instance: faulty, severity: critical }
            exp_annotations: { summary: The cluster tolerates no further failure }
          - exp_labels: { job: pyralog, instance: two, severity: critical }
            exp_annotations: { summary: The cluster tolerates no further failure }
          - exp_labels: { job: pyralog, instance: four, severity: critical }
            exp_annotations: { summary: The cluster tolerates no further failure }

  - interval: 1m
    input_series:
      - series: pyralog_cluster_recovering{job="pyralog",instance="faulty"}
        values: 1x60
      - series: pyralog_cluster_recovering{job="pyralog",instance="healthy"}
        values: 1x10 0x50
    alert_rule_test:
      - eval_time: 55m
        alertname: PyralogRecoveryUnfinished
        exp_alerts:
          - exp_labels: { job: pyralog, instance: faulty, severity: critical }
            exp_annotations: { summary: The recovered node does not sign yet }

  - interval: 1m
    input_series:
      - series: pyralog_consensus_validator_window_missed_blocks{job="pyralog",instance="faulty"}
        values: 26x60
      - series: pyralog_consensus_validator_window_missed_blocks_max{job="pyralog",instance="faulty"}
        values: 50x60
      - series: pyralog_consensus_validator_window_missed_blocks{job="pyralog",instance="healthy"}
        values: 25x60
      - series: pyralog_consensus_validator_window_missed_blocks_max{job="pyralog",instance="healthy"}
        values: 50x60
      - series: pyralog_consensus_validator_jailed{job="pyralog",instance="faulty"}
        values: 1x60
      - series: pyralog_consensus_validator_jailed{job="pyralog",instance="healthy"}
        values: 0x60
    alert_rule_test:
      - eval_time: 55m
        alertname: PyralogValidatorNearJail
        exp_alerts:
          - exp_labels: { job: pyralog, instance: faulty, severity: critical }
            exp_annotations: { summary: The validator has missed half of the blocks that it may }
      - eval_time: 55m
        alertname: PyralogValidatorJailed
        exp_alerts:
          - exp_labels: { job: pyralog, instance: faulty, severity: critical }
            exp_annotations: { summary: The validator is jailed }
