# What `promtool test rules` expects of the alerts in deploy/helm/proglog/files/alerts.yml. Three servers: a, b, c.
rule_files: [../../../deploy/helm/proglog/files/alerts.yml]
evaluation_interval: 15s
tests:
  - name: a busy cluster raises no alert
    interval: 15s
    input_series:
      - {series: 'proglog_raft_is_leader{job="log", instance="a"}', values: '1x80'}
      - {series: 'proglog_raft_is_leader{job="log", instance="b"}', values: '0x80'}
      - {series: 'proglog_raft_quorum_reachable{job="log", instance="a"}', values: '1x80'}
      - {series: 'proglog_raft_last_contact_seconds{job="log", instance="a", peer="b"}', values: '0.2x80'}
      - {series: 'proglog_raft_peer_lag_records{job="log", instance="a", peer="b"}', values: '7 3 9 2 9 8 1 5 4 6 3 7 8 2 9 1 4 5 8 2 6 3 9 7 5 1 8 2 4 6 3 7 9 2 5 8 1 6 4 3 7 3 9 2 9'}
      - {series: 'proglog_raft_leader_changes_total{job="log", instance="a"}', values: '0x20 1x60'}
      - {series: 'proglog_raft_peer_shut_out{job="log", instance="a", peer="b"}', values: '0x80'}
      - {series: 'proglog_raft_diverged_nodes{job="log", instance="a"}', values: '0x80'}
    alert_rule_test: &quiet
      - {eval_time: 11m, alertname: ProglogDiverged}
      - {eval_time: 11m, alertname: ProglogNoLeader}
      - {eval_time: 11m, alertname: ProglogNoMajority}
      - {eval_time: 11m, alertname: ProglogPeerSilent}
      - {eval_time: 11m, alertname: ProglogPeerStuck}
      - {eval_time: 11m, alertname: ProglogLeaderChanges}
      - {eval_time: 11m, alertname: ProglogPeerShutOut}
  - name: the error rate counts the server's faults in each protocol, however many consumers poll
    interval: 1m
    input_series:
      - {series: 'proglog_requests_total{instance="a", protocol="kafka", method="Produce", code="KAFKA_STORAGE_ERROR"}', values: '0+10x15'}
      - {series: 'proglog_requests_total{instance="a", protocol="kafka", method="Fetch", code="NONE"}', values: '0+9000x15'}
      - {series: 'proglog_requests_total{instance="a", protocol="http", method="POST /v1/records", code="507"}', values: '0+10x15'}
      - {series: 'proglog_requests_total{instance="b", protocol="kafka", method="Fetch", code="CORRUPT_MESSAGE"}', values: '0+10x15'}
      - {series: 'proglog_requests_total{instance="b", protocol="kafka", method="Fetch", code="NONE"}', values: '0+10x15'}
      - {series: 'proglog_requests_total{instance="c", protocol="kafka", method="Produce", code="CORRUPT_MESSAGE"}', values: '0+10x15'}
      - {series: 'proglog_requests_total{instance="c", protocol="kafka", method="JoinGroup", code="MEMBER_ID_REQUIRED"}', values: '0+10x15'}
    alert_rule_test:
      - eval_time: 11m
        alertname: ProglogHighErrorRate
        exp_alerts:
          - exp_labels: {severity: warning, instance: a}
            exp_annotations: {summary: "a fails 100% of its requests"}
          - exp_labels: {severity: warning, instance: a, method: Produce}
            exp_annotations: {summary: "a fails 100% of its Produce requests"}
          - exp_labels: {severity: warning, instance: b, method: Fetch}
            exp_annotations: {summary: "b fails 50% of its Fetch requests"}
  - name: a server that isn't ready raises one alert, however many logs it has
    interval: 1m
    input_series:
      - {series: 'proglog_writable{job="log", instance="a"}', values: '0x5'}
      - {series: 'proglog_writable{job="log", instance="a", log="orders~0"}', values: '0x5'}
      - {series: 'proglog_writable{job="log", instance="a", log="orders~1"}', values: '0x5'}
      - {series: 'proglog_writable{job="log", instance="b"}', values: '1x5'}
      - {series: 'proglog_writable{job="log", instance="b", log="orders~0"}', values: '0x5'}
      - {series: 'proglog_writable{job="log", instance="c"}', values: '1x5'}
    alert_rule_test:
      - eval_time: 2m
        alertname: ProglogNotReady
        exp_alerts:
          - exp_labels: {severity: critical, job: log, instance: a}
            exp_annotations:
              summary: "a rejects appends to 3 of its logs"
              description: &not_ready "The query `proglog_writable == 0` lists them, and GET /readyz says why. Reads continue."
          - exp_labels: {severity: critical, job: log, instance: b}
            exp_annotations: {summary: "b rejects appends to 1 of its logs", description: *not_ready}
  - name: a server that catches up slowly raises no alert
    interval: 15s
    input_series:
      - {series: 'proglog_raft_last_contact_seconds{job="log", instance="a", peer="b"}', values: '0.2x80'}
      - {series: 'proglog_raft_peer_lag_records{job="log", instance="a", peer="b"}', values: '100000-1000x80'}
    alert_rule_test: *quiet
  - name: each trouble raises its alert
    interval: 15s
    input_series:
      - {series: 'up{job="proglog", instance="a"}', values: '1x80'}
      - {series: 'proglog_raft_is_leader{job="log", instance="a"}', values: '0x80'}
      - {series: 'proglog_raft_is_leader{job="log", instance="b"}', values: '0x80'}
      - {series: 'proglog_raft_quorum_reachable{job="log", instance="a"}', values: '0x80'}
      - {series: 'proglog_raft_last_contact_seconds{job="log", instance="a", peer="b"}', values: '0.2x80'}
      - {series: 'proglog_raft_last_contact_seconds{job="log", instance="a", peer="c"}', values: '0+15x80'}
      - {series: 'proglog_raft_last_contact_seconds{job="log", instance="b", peer="c"}', values: '0+15x80'}
      - {series: 'proglog_raft_peer_lag_records{job="log", instance="a", peer="b"}', values: '3+2x80'}
      - {series: 'proglog_raft_leader_changes_total{job="log", instance="a"}', values: '0+1x80'}
      - {series: 'proglog_raft_peer_shut_out{job="log", instance="a", peer="c"}', values: '1x80'}
      - {series: 'proglog_raft_diverged_nodes{job="log", instance="a"}', values: '1x80'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 11m
        exp_samples:
          - {labels: '{alertname="ProglogNoLeader"}', value: 1}
          - {labels: '{alertname="ProglogNoMajority"}', value: 1}
          - {labels: '{alertname="ProglogPeerSilent"}', value: 1}
          - {labels: '{alertname="ProglogPeerStuck"}', value: 1}
          - {labels: '{alertname="ProglogLeaderChanges"}', value: 1}
          - {labels: '{alertname="ProglogPeerShutOut"}', value: 1}
          - {labels: '{alertname="ProglogDiverged"}', value: 1}
  - name: only a cursor that lags and doesn't move raises an alert
    interval: 1m
    input_series:
      - {series: 'proglog_cursor_offset{log="orders", cursor="dead"}', values: '7x70'}
      - {series: 'proglog_cursor_lag_records{log="orders", cursor="dead"}', values: '3+1x70'}
      - {series: 'proglog_cursor_offset{log="orders", cursor="busy"}', values: '0+9x70'}
      - {series: 'proglog_cursor_lag_records{log="orders", cursor="busy"}', values: '50x70'}
      - {series: 'proglog_cursor_offset{cursor="idle"}', values: '7x70'}
      - {series: 'proglog_cursor_lag_records{cursor="idle"}', values: '0x70'}
    alert_rule_test:
      - eval_time: 61m
        alertname: ProglogCursorStalled
        exp_alerts:
          - exp_labels: {severity: warning, log: orders, cursor: dead}
            exp_annotations:
              summary: "Cursor dead of orders doesn't move, and lags by 4 records or more"
              description: "Check its consumer, or delete the cursor if there is none."
  - name: only a group whose lag keeps growing raises an alert, once for all nodes
    interval: 1m
    input_series:
      - {series: 'proglog_group_lag_records{instance="a", group="slow", topic="orders"}', values: '0+200x60'}
      - {series: 'proglog_group_lag_records{instance="b", group="slow", topic="orders"}', values: '0+200x60'}
      - {series: 'proglog_group_lag_records{instance="a", group="steady", topic="orders"}', values: '5000x60'}
      - {series: 'proglog_group_lag_records{instance="a", group="burst", topic="orders"}', values: '0x20 90000-1000x40'}
      - {series: 'proglog_group_behind_retention{instance="a", group="slow", topic="orders"}', values: '0x50 1x9'}
      - {series: 'proglog_group_behind_retention{instance="a", group="steady", topic="orders"}', values: '0x60'}
    alert_rule_test:
      - eval_time: 55m
        alertname: ProglogGroupLagGrows
        exp_alerts:
          - exp_labels: {severity: warning, group: slow, topic: orders}
            exp_annotations:
              summary: "Group slow falls behind in orders: it lags by 9000 records or more"
              description: "`proglog groups describe` shows its members and partitions. Add consumers, or delete the group if it is unused."
      - eval_time: 55m
        alertname: ProglogGroupBehindRetention
        exp_alerts:
          - exp_labels: {severity: warning, group: slow, topic: orders}
            exp_annotations:
              summary: "Records of orders were removed before group slow had read them"
              description: "Its consumers continue where their auto.offset.reset says. Keep records longer, or delete the group if it is unused."
  - name: a catalog raises an alert before it rejects new groups
    interval: 1m
    input_series:
      - {series: 'proglog_catalog_bytes{instance="a"}', values: '79x10 85x10'}
      - {series: 'proglog_catalog_limit_bytes{instance="a"}', values: '100x21'}
    alert_rule_test:
      - {eval_time: 10m, alertname: ProglogCatalogNearlyFull}
      - eval_time: 17m
        alertname: ProglogCatalogNearlyFull
        exp_alerts:
          - exp_labels: {severity: warning, instance: a}
            exp_annotations:
              summary: "The catalog of a is 85% full"
              description: "From 90 % on it rejects new groups and cursors. Remove unused ones with `proglog groups delete`, or set --group-retention."
  - name: a transaction raises an alert once it has been open for 15 minutes, and until it ends
    interval: 1m
    input_series:
      - {series: 'proglog_oldest_transaction_age_seconds{instance="a"}', values: '0+60x20 0x5'}
    alert_rule_test:
      - {eval_time: 14m, alertname: ProglogTransactionOpenLong}
      - eval_time: 16m
        alertname: ProglogTransactionOpenLong
        exp_alerts:
          - exp_labels: {severity: warning, instance: a}
            exp_annotations:
              summary: "A transaction on a has been open for 16m 0s"
              description: "It holds up the readers and the retention of its logs. `proglog transactions list` names it, and `proglog transactions abort` discards its records."
      - {eval_time: 22m, alertname: ProglogTransactionOpenLong}
  - name: a packer that fails again or stays behind raises an alert
    interval: 1m
    input_series:
      - {series: 'proglog_pack_failures_total{instance="a", log="prices"}', values: '0x40 1x10 2x90'}
      - {series: 'proglog_pack_dirty_bytes{instance="a"}', values: '9e9x140'}
      - {series: 'proglog_store_bytes{instance="a"}', values: '10e9x140'}
      - {series: 'proglog_pack_dirty_bytes{instance="b"}', values: '5e9x140'}
      - {series: 'proglog_store_bytes{instance="b"}', values: '10e9x140'}
    alert_rule_test:
      - {eval_time: 30m, alertname: ProglogPackerFails}
      - eval_time: 80m
        alertname: ProglogPackerFails
        exp_alerts:
          - exp_labels: {severity: warning, instance: a, log: prices}
            exp_annotations:
              summary: "a fails to pack the log prices"
              description: "No record is lost, but the log grows. The server's log has the reason, such as damage or too little free space."
      - {eval_time: 100m, alertname: ProglogPackerBehind}
      - eval_time: 130m
        alertname: ProglogPackerBehind
        exp_alerts:
          - exp_labels: {severity: warning, instance: a}
            exp_annotations:
              summary: "Most of the log @default on a waits to be packed"
              description: "Look for a holding cursor that lags, a long --compact-min-lag, or more keys than --compact-memory holds."
  - name: pods that are gone raise an alert after five minutes
    interval: 1m
    input_series:
      - {series: 'up{job="proglog/logs/proglog", instance="a"}', values: '1x9 stale'}
      - {series: 'up{job="other", instance="b"}', values: '1x20'}
    alert_rule_test:
      - {eval_time: 14m, alertname: ProglogAbsent}
      - eval_time: 16m
        alertname: ProglogAbsent
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: "Prometheus finds no server of proglog"
              description: "All pods are gone or pending. If they run, their job label must be `proglog` or begin with `proglog/`."
  - name: a failed backup job raises an alert until a later one succeeds
    interval: 1m
    input_series:
      # Job 1 succeeds. Job 2 fails at 3m. Job 3 starts at once, and succeeds at 6m.
      - {series: 'kube_cronjob_created{namespace="a", cronjob="proglog-backup"}', values: '10x9'}
      - {series: 'kube_cronjob_status_last_successful_time{namespace="a", cronjob="proglog-backup"}', values: '100x5 350x3'}
      - {series: 'kube_job_owner{namespace="a", job_name="2", owner_name="proglog-backup"}', values: '1x9'}
      - {series: 'kube_job_status_start_time{namespace="a", job_name="2"}', values: '100x9'}
      - {series: 'kube_job_failed{namespace="a", job_name="2", condition="true"}', values: '_x3 1x6'}
      - {series: 'kube_job_owner{namespace="a", job_name="3", owner_name="proglog-backup"}', values: '_x3 1x6'}
      - {series: 'kube_job_status_start_time{namespace="a", job_name="3"}', values: '_x3 180x6'}
      # No job has ever succeeded.
      - {series: 'kube_cronjob_created{namespace="b", cronjob="shop-proglog-backup"}', values: '10x9'}
      - {series: 'kube_job_owner{namespace="b", job_name="1", owner_name="shop-proglog-backup"}', values: '1x9'}
      - {series: 'kube_job_status_start_time{namespace="b", job_name="1"}', values: '20x9'}
      - {series: 'kube_job_failed{namespace="b", job_name="1", condition="true"}', values: '1x9'}
      # Another program's backup.
      - {series: 'kube_cronjob_created{namespace="c", cronjob="db-backup"}', values: '10x9'}
      - {series: 'kube_job_owner{namespace="c", job_name="1", owner_name="db-backup"}', values: '1x9'}
      - {series: 'kube_job_status_start_time{namespace="c", job_name="1"}', values: '20x9'}
      - {series: 'kube_job_failed{namespace="c", job_name="1", condition="true"}', values: '1x9'}
    promql_expr_test:
      - expr: &failed count by (namespace) (ALERTS{alertname="ProglogBackupJobFailed", alertstate="firing"})
        eval_time: 2m
        exp_samples: [{labels: '{namespace="b"}', value: 1}]
      - expr: *failed
        eval_time: 4m
        exp_samples: [{labels: '{namespace="a"}', value: 1}, {labels: '{namespace="b"}', value: 1}]
      - expr: *failed
        eval_time: 7m
        exp_samples: [{labels: '{namespace="b"}', value: 1}]
  - name: a failed backup unit raises an alert
    interval: 1m
    input_series:
      - {series: 'node_systemd_unit_state{instance="a", name="proglog-backup.service", state="failed"}', values: '1x2'}
      - {series: 'node_systemd_unit_state{instance="b", name="proglog-backup.service", state="failed"}', values: '0x2'}
      - {series: 'node_systemd_unit_state{instance="b", name="proglog-backup.service", state="inactive"}', values: '1x2'}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="ProglogBackupUnitFailed", alertstate="firing"})
        eval_time: 1m
        exp_samples: [{labels: '{instance="a"}', value: 1}]
  - name: a standby raises an alert if it is five minutes old or has no time, also between its restarts
    interval: 1m
    input_series:
      # Standby a gets over an outage of four minutes, b is cut off, c has no time, and d is mostly down.
      - {series: 'proglog_backup_age_seconds{instance="a"}', values: '1 61 121 181 241 1x5'}
      - {series: 'proglog_backup_age_seconds{instance="b"}', values: '1+60x10'}
      - {series: 'proglog_backup_age_seconds{instance="c"}', values: 'Inf Inf Inf Inf Inf Inf Inf Inf Inf'}
      - {series: 'proglog_backup_age_seconds{instance="d"}', values: '1 stale _ _ _ _ 361 stale _'}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="ProglogStandbyBehind", alertstate="firing"})
        eval_time: 4m
        exp_samples: [{labels: '{instance="c"}', value: 1}]
      - expr: count by (instance) (ALERTS{alertname="ProglogStandbyBehind", alertstate="firing"})
        eval_time: 8m
        exp_samples:
          - {labels: '{instance="b"}', value: 1}
          - {labels: '{instance="c"}', value: 1}
          - {labels: '{instance="d"}', value: 1}
  - name: a standby that is gone raises an alert, unless another has taken its place
    interval: 1m
    input_series:
      - {series: 'proglog_backup_age_seconds{job="alone", instance="a"}', values: '1x10 stale'}
      - {series: 'proglog_backup_age_seconds{job="pair", instance="b"}', values: '1x10 stale'}
      - {series: 'proglog_backup_age_seconds{job="pair", instance="c"}', values: '1x120'}
      - {series: 'proglog_backup_age_seconds{job="moved", instance="d"}', values: '1x10 stale'}
      - {series: 'proglog_backup_age_seconds{job="moved", instance="e"}', values: '_x12 1x108'}
    promql_expr_test:
      - {expr: 'ALERTS{alertname="ProglogStandbyBehind"}', eval_time: 14m, exp_samples: []}
      - expr: count by (instance) (ALERTS{alertname="ProglogStandbyBehind", alertstate="firing"})
        eval_time: 2h
        exp_samples: [{labels: '{instance="a"}', value: 1}, {labels: '{instance="b"}', value: 1}]
  - name: a backup in a bucket raises an alert if it is old or fenced, or has a problem that lasts
    interval: 1m
    input_series:
      # Server a gets over an outage of three minutes. The bucket of b stays away, and c is fenced.
      - {series: 'proglog_bucket_age_seconds{instance="a"}', values: '0 60 120 180 0x16'}
      - {series: 'proglog_bucket_problems{instance="a"}', values: '0 1 1 1 0x16'}
      - {series: 'proglog_bucket_fenced{instance="a"}', values: '0x20'}
      - {series: 'proglog_bucket_age_seconds{instance="b"}', values: '0+60x20'}
      - {series: 'proglog_bucket_problems{instance="b"}', values: '1x20'}
      - {series: 'proglog_bucket_fenced{instance="b"}', values: '0x20'}
      - {series: 'proglog_bucket_problems{instance="c"}', values: '1x20'}
      - {series: 'proglog_bucket_fenced{instance="c"}', values: '1x20'}
    alert_rule_test:
      - {eval_time: 3m, alertname: ProglogBucketProblems}
      - {eval_time: 15m, alertname: ProglogBucketBehind}
      - eval_time: 2m
        alertname: ProglogBucketFenced
        exp_alerts:
          - exp_labels: {severity: critical, instance: c}
            exp_annotations:
              summary: "c may not write to its bucket, so its new records have no backup"
              description: "The bucket has another server's backup, or has lost this one's. `proglog bucket status` says what to do."
      - eval_time: 6m
        alertname: ProglogBucketProblems
        exp_alerts:
          - exp_labels: {severity: warning, instance: b}
            exp_annotations:
              summary: "The backup of b in its bucket has a problem"
              description: "`proglog bucket status` lists it. The bucket may be unreachable or lack objects, a log may be damaged, or --bucket may have changed."
      - eval_time: 16m
        alertname: ProglogBucketBehind
        exp_alerts:
          - exp_labels: {severity: warning, instance: b}
            exp_annotations:
              summary: "The backup of b in its bucket is 16m 0s old"
              description: "A loss of all machines would cost the newer records. `proglog bucket status` shows what is waiting, and why."
  - name: the unknown age of a backup in a bucket raises an alert only if it lasts
    interval: 1m
    input_series:
      # Both servers become leaders, and only a reaches its bucket.
      - {series: 'proglog_bucket_age_seconds{instance="a"}', values: 'Inf Inf 0x6'}
      - {series: 'proglog_bucket_age_seconds{instance="b"}', values: 'Inf Inf Inf Inf Inf Inf Inf'}
    alert_rule_test:
      - {eval_time: 1m, alertname: ProglogBucketBehind}
      - eval_time: 5m
        alertname: ProglogBucketBehind
        exp_alerts:
          - exp_labels: {severity: warning, instance: b}
            exp_annotations:
              summary: "The backup of b in its bucket is +Inf old"
              description: "A loss of all machines would cost the newer records. `proglog bucket status` shows what is waiting, and why."
  - name: damage is named, and a scrub is overdue unless it is recent, new or off
    interval: 1m
    input_series:
      - {series: 'proglog_damage{instance="a", log="orders", file="0.store", offsets="7-9"}', values: '1x130'}
      - {series: 'proglog_repaired_segments_total{instance="a"}', values: '0x9 1x120'}
      - {series: 'proglog_repaired_segments_total{instance="recent"}', values: '0x130'}
      - {series: 'proglog_scrub_interval_seconds{instance="a"}', values: '600x130'}
      - {series: 'proglog_scrub_completed_seconds{instance="a"}', values: '1x130'}
      - {series: 'proglog_scrub_interval_seconds{instance="recent"}', values: '600x130'}
      - {series: 'proglog_scrub_completed_seconds{instance="recent"}', values: '1+60x130'}
      - {series: 'process_start_time_seconds{instance="recent"}', values: '0x130'}
      - {series: 'proglog_scrub_interval_seconds{instance="new"}', values: '600x130'}
      - {series: 'proglog_scrub_completed_seconds{instance="new"}', values: '0x130'}
      - {series: 'process_start_time_seconds{instance="new"}', values: '7000x130'}
      - {series: 'proglog_scrub_interval_seconds{instance="off"}', values: '0x130'}
      - {series: 'proglog_scrub_completed_seconds{instance="off"}', values: '1x130'}
    alert_rule_test:
      - eval_time: 1m
        alertname: ProglogDamagedFile
        exp_alerts:
          - exp_labels: {severity: critical, instance: a, log: orders, file: 0.store, offsets: 7-9}
            exp_annotations:
              summary: "The log orders on a is damaged in 0.store, at offsets 7-9"
              description: "In a cluster, `proglog cluster status` says whether to replace the node. On a standalone server, `proglog info` and `proglog verify` name the cheapest way to get the records back."
      - eval_time: 2h
        alertname: ProglogSegmentRepaired
        exp_alerts:
          - exp_labels: {severity: warning, instance: a}
            exp_annotations:
              summary: "a has repaired a damaged segment from its peers"
              description: "No record is lost, but its disk may be failing. Check the disk, and replace the node if that happens again."
      - eval_time: 2h
        alertname: ProglogScrubOverdue
        exp_alerts:
          - exp_labels: {severity: warning, instance: a}
            exp_annotations:
              summary: "a hasn't verified all of its records for two intervals of its scrub"
              description: "Its log names the logs that it can't check. If there are none, --scrub-interval is too short for its data."
  - name: a lack of trust in stored access raises an alert, unless it ends soon after a start
    interval: 1m
    input_series:
      - {series: 'proglog_stored_access_untrusted{instance="a"}', values: '0 1x10'}
      - {series: 'proglog_stored_access_untrusted{instance="b"}', values: '0x6 1 1 0'}
    alert_rule_test:
      - eval_time: 8m
        alertname: ProglogStoredAccessUntrusted
        exp_alerts:
          - exp_labels: {severity: warning, instance: a}
            exp_annotations:
              summary: "a doesn't use its stored ACL rules and users"
              description: "It has no quorum, or its catalog is damaged, so only its files count. See `proglog cluster status`."
  - name: a rejected file raises an alert, unless it is mended at once
    interval: 1m
    input_series:
      - {series: 'proglog_reload_failed{instance="a"}', values: '0 1x10'}
      - {series: 'proglog_reload_failed{instance="b"}', values: '0x6 1 1 0'}
    alert_rule_test:
      - eval_time: 8m
        alertname: ProglogReloadFailed
        exp_alerts:
          - exp_labels: {severity: warning, instance: a}
            exp_annotations:
              summary: "a has rejected a changed file of certificates, keys, users or ACL rules"
              description: "The server doesn't use that file, and can't start with it. Its log says what to mend."
