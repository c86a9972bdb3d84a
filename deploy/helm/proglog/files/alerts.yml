# Prometheus alerting rules for proglog. Adjust the thresholds to your hardware.
groups:
  - name: proglog
    rules:
      - alert: ProglogNotReady
        expr: count without (log) (proglog_writable == 0)
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} rejects appends to {{ $value }} of its logs"
          description: "The query `proglog_writable == 0` lists them, and GET /readyz says why. Reads continue."
      - alert: ProglogDown
        expr: up{job=~"proglog(/.*)?"} == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} can't be scraped"
      - alert: ProglogAbsent
        # Service discovery drops a pod that is gone, so ProglogDown doesn't see it.
        expr: absent(up{job=~"proglog(/.*)?"})
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "Prometheus finds no server of {{ or $labels.job \"proglog\" }}"
          description: "All pods are gone or pending. If they run, their job label must be `proglog` or begin with `proglog/`."
      - alert: ProglogDiskNearlyFull
        expr: proglog_disk_free_bytes / proglog_disk_size_bytes < 0.1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has {{ $value | humanizePercentage }} of its disk left"
          description: "Truncate the log, or add disk space. A full disk stops appends."
      - alert: ProglogFsyncSlow
        expr: histogram_quantile(0.99, sum by (instance, le) (rate(proglog_fsync_duration_seconds_bucket[5m]))) > 0.25
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} syncs slowly: the p99 of fsync is {{ $value | humanizeDuration }}"
          description: "Appends wait for the disk. Check it, and look for other writers."
      - alert: ProglogCorruptRecords
        expr: proglog_corrupt_records_total > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has found corrupt records{{ with $labels.log }} in {{ . }}{{ end }}"
          description: "`proglog verify --all` says where. On a standalone server, `proglog repair` says what can be done. A cluster's node repairs itself, or `proglog cluster status` says what to do."
      - alert: ProglogDamagedFile
        expr: proglog_damage == 1
        labels: {severity: critical}
        annotations:
          summary: "{{ with $labels.log }}The log {{ . }} on {{ end }}{{ $labels.instance }} is damaged in {{ $labels.file }}{{ with $labels.offsets }}, at offsets {{ . }}{{ end }}"
          description: "In a cluster, `proglog cluster status` says whether to replace the node. On a standalone server, `proglog info` and `proglog verify` name the cheapest way to get the records back."
      - alert: ProglogSegmentRepaired
        expr: increase(proglog_repaired_segments_total[1d]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has repaired a damaged segment from its peers"
          description: "No record is lost, but its disk may be failing. Check the disk, and replace the node if that happens again."
      - alert: ProglogScrubOverdue
        # A new server has had no pass yet, so its time counts from its start.
        expr: |
          time() - (proglog_scrub_completed_seconds > 0 or process_start_time_seconds)
            > 2 * (proglog_scrub_interval_seconds > 0)
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} hasn't verified all of its records for two intervals of its scrub"
          description: "Its log names the logs that it can't check. If there are none, --scrub-interval is too short for its data."
      - alert: ProglogSafetyCheckFailed
        expr: proglog_safety_check_failed == 1
        labels: {severity: warning}
        annotations:
          summary: "A safety check has kept {{ $labels.instance }} from removing records"
          description: "No record is lost, but a log may outgrow its limits. Please report this as a bug, with the server's log."
      - alert: ProglogClientsWait
        expr: proglog_longest_wait_seconds >= 30
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has kept clients waiting for {{ $value | humanizeDuration }}"
          description: "Its log or `proglog cluster status` says why. Check its limits of connections and of open files, and its disk."
      - alert: ProglogLogLinesDropped
        expr: increase(proglog_dropped_log_lines_total[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} drops lines of its own log"
          description: "Its standard error isn't read fast enough. Check journald or the container's log driver."
      - alert: ProglogCatalogDamaged
        expr: proglog_catalog_damaged == 1
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} can't read its catalog: named logs, cursors and retention have stopped"
          description: "`proglog verify` says what to do."
      - alert: ProglogCatalogNearlyFull
        expr: proglog_catalog_bytes / proglog_catalog_limit_bytes > 0.8
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The catalog of {{ $labels.instance }} is {{ $value | humanizePercentage }} full"
          description: "From 90 % on it rejects new groups and cursors. Remove unused ones with `proglog groups delete`, or set --group-retention."
      - alert: ProglogRestoreAbandoned
        expr: changes(proglog_unfinished_restore_bytes[10m]) == 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "The restore of topic {{ $labels.topic }} has stopped, and takes disk space on {{ $labels.instance }}"
          description: "Repeat `proglog topics restore`, or drop the unfinished copy with its flag `--cancel`."
      - alert: ProglogTransactionOpenLong
        expr: proglog_oldest_transaction_age_seconds > 15 * 60
        labels: {severity: warning}
        annotations:
          summary: "A transaction on {{ $labels.instance }} has been open for {{ $value | humanizeDuration }}"
          description: "It holds up the readers and the retention of its logs. `proglog transactions list` names it, and `proglog transactions abort` discards its records."
      - alert: ProglogPackerFails
        expr: increase(proglog_pack_failures_total[1h]) > 1
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} fails to pack the log {{ or $labels.log `@default` }}"
          description: "No record is lost, but the log grows. The server's log has the reason, such as damage or too little free space."
      - alert: ProglogPackerBehind
        # A pass is due when half of a log is dirty.
        expr: proglog_pack_dirty_bytes > 1e9 and proglog_pack_dirty_bytes > 0.75 * proglog_store_bytes
        for: 2h
        labels: {severity: warning}
        annotations:
          summary: "Most of the log {{ or $labels.log `@default` }} on {{ $labels.instance }} waits to be packed"
          description: "Look for a holding cursor that lags, a long --compact-min-lag, or more keys than --compact-memory holds."
      - alert: ProglogGroupLagGrows
        # The lowest lag of ten minutes, so that neither a burst nor the time between two commits counts.
        expr: |
          max by (job, group, topic) (min_over_time(proglog_group_lag_records[10m]))
            > max by (job, group, topic) (min_over_time(proglog_group_lag_records[10m] offset 10m))
            > 1000
        for: 20m
        labels: {severity: warning}
        annotations:
          summary: "Group {{ $labels.group }} falls behind in {{ $labels.topic }}: it lags by {{ $value }} records or more"
          description: "`proglog groups describe` shows its members and partitions. Add consumers, or delete the group if it is unused."
      - alert: ProglogGroupBehindRetention
        expr: max by (job, group, topic) (proglog_group_behind_retention) == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Records of {{ $labels.topic }} were removed before group {{ $labels.group }} had read them"
          description: "Its consumers continue where their auto.offset.reset says. Keep records longer, or delete the group if it is unused."
      - alert: ProglogCursorStalled
        expr: min_over_time(proglog_cursor_lag_records[1h]) > 0 and changes(proglog_cursor_offset[1h]) == 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "Cursor {{ $labels.cursor }}{{ with $labels.log }} of {{ . }}{{ end }} doesn't move, and lags by {{ $value }} records or more"
          description: "Check its consumer, or delete the cursor if there is none."
      - alert: ProglogCertificateExpires
        expr: proglog_tls_cert_expiry_seconds - time() < 14 * 86400
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "The certificate chain of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}"
      - alert: ProglogPeerCertificateExpires
        expr: proglog_peer_tls_cert_expiry_seconds - time() < 14 * 86400
        for: 1h
        labels: {severity: critical}
        annotations:
          summary: "The peer certificate chain of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}"
          description: "Without it the nodes can't talk to each other, and appends stop. New files are loaded within 10 s."
      - alert: ProglogPeerCertificateRejected
        expr: proglog_peer_tls_cert_rejected == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The peers of {{ $labels.instance }} would reject its certificate"
          description: "Restart no node until that is corrected. `proglog cluster status` gives the reason."
      - alert: ProglogTokenKeyFetchFails
        expr: proglog_token_key_fetch_failed == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} can't fetch the keys of its identity provider"
          description: "Its log says why. Correct that before you restart it, because a restart loses the keys that it has."
      - alert: ProglogReloadFailed
        expr: proglog_reload_failed == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has rejected a changed file of certificates, keys, users or ACL rules"
          description: "The server doesn't use that file, and can't start with it. Its log says what to mend."
      - alert: ProglogStoredAccessUntrusted
        expr: proglog_stored_access_untrusted == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} doesn't use its stored ACL rules and users"
          description: "It has no quorum, or its catalog is damaged, so only its files count. See `proglog cluster status`."
      - alert: ProglogConnectionsRefused
        expr: increase(proglog_connections_refused_total[5m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} rejects {{ $labels.protocol }} connections"
          description: "Too many come from one address; its log says from which. See --max-connections-per-address."
      - alert: ProglogHighErrorRate
        # Each of Kafka's APIs counts on its own, or the polling of idle consumers would hide that every Produce fails.
        # In a Produce, CORRUPT_MESSAGE is the client's fault.
        expr: |
          sum by (instance) (rate(proglog_requests_total{code=~"5..|INTERNAL|UNKNOWN|UNAVAILABLE|DATA_LOSS"}[5m]))
            / sum by (instance) (rate(proglog_requests_total{protocol!="kafka"}[5m])) > 0.05
          or
          sum by (instance, method) (
            rate(proglog_requests_total{code=~"BROKER_NOT_AVAILABLE|COORDINATOR_NOT_AVAILABLE|CORRUPT_MESSAGE|KAFKA_STORAGE_ERROR|LEADER_NOT_AVAILABLE|REQUEST_TIMED_OUT"}[5m])
              unless proglog_requests_total{method="Produce", code="CORRUPT_MESSAGE"}
          ) / sum by (instance, method) (rate(proglog_requests_total{protocol="kafka"}[5m])) > 0.05
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} fails {{ $value | humanizePercentage }} of its {{ with $labels.method }}{{ . }} {{ end }}requests"
  - name: proglog-backup
    rules:
      - alert: ProglogBucketBehind
        # Raise this if --bucket-interval is above five minutes. A new leader reports +Inf until it has read the bucket.
        expr: proglog_bucket_age_seconds > 10 * 60
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The backup of {{ $labels.instance }} in its bucket is {{ $value | humanizeDuration }} old"
          description: "A loss of all machines would cost the newer records. `proglog bucket status` shows what is waiting, and why."
      - alert: ProglogBucketFenced
        expr: proglog_bucket_fenced == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} may not write to its bucket, so its new records have no backup"
          description: "The bucket has another server's backup, or has lost this one's. `proglog bucket status` says what to do."
      - alert: ProglogBucketProblems
        # The server retries by itself, so a short outage raises no alert.
        expr: proglog_bucket_problems > 0 unless proglog_bucket_fenced == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The backup of {{ $labels.instance }} in its bucket has a problem"
          description: "`proglog bucket status` lists it. The bucket may be unreachable or lack objects, a log may be damaged, or --bucket may have changed."
      - alert: ProglogBackupJobFailed
        # From kube-state-metrics: a job has failed since the CronJob's last success, or since its creation.
        expr: |
          max by (namespace, cronjob) (
            label_replace(kube_job_owner{owner_name=~".*proglog.*-backup"}, "cronjob", "$1", "owner_name", "(.*)")
              * on (namespace, job_name) group_left () max by (namespace, job_name) (kube_job_status_start_time)
              and on (namespace, job_name) kube_job_failed{condition="true"} == 1
          ) >= max by (namespace, cronjob) (kube_cronjob_status_last_successful_time or on (namespace, cronjob) kube_cronjob_created)
        labels: {severity: warning}
        annotations:
          summary: "The last job of {{ $labels.namespace }}/{{ $labels.cronjob }} has failed"
          description: "`kubectl logs` of the job says why, or `kubectl describe` if it has exceeded its deadline."
      - alert: ProglogBackupUnitFailed
        # From the node exporter, with --collector.systemd.
        expr: node_systemd_unit_state{name="proglog-backup.service", state="failed"} == 1
        labels: {severity: warning}
        annotations:
          summary: "The last backup on {{ $labels.instance }} has failed"
          description: "`journalctl -u proglog-backup` says why."
      - alert: ProglogStandbyBehind
        # From `backup --follow --metrics-addr`. During the first copy the age is +Inf. A stopped standby's age keeps
        # growing for a week, unless its job has as many standbys as before, as when a pod gets a new address.
        expr: >-
          (proglog_backup_age_seconds or (
            time() - last_over_time((timestamp(proglog_backup_age_seconds) - proglog_backup_age_seconds)[1w:1m])
            unless on (job) count by (job) (proglog_backup_age_seconds)
              >= max_over_time(count by (job) (proglog_backup_age_seconds)[1w:1m])
          )) > 300
        labels: {severity: critical}
        annotations:
          summary: "The standby {{ $labels.instance }} may lack the records of more than five minutes"
          description: "It is down, its source can't be reached, a log has stalled, or its first copy hasn't finished. `proglog -d DIR info` on the standby shows its time and the stalled logs, and its own messages say why."
  # Raft clusters. Each needs its own job label.
  - name: proglog-cluster
    rules:
      - alert: ProglogNoLeader
        expr: max by (job) (proglog_raft_is_leader) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.job }} has no Raft leader, so appends fail"
          description: "`proglog cluster status` names the missing nodes. Start them until there is a quorum."
      - alert: ProglogNoMajority
        expr: proglog_raft_quorum_reachable == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} can't reach a quorum"
          description: "If all nodes report this, start the missing ones. If only this one does, check its network and the port of --peer-addr."
      - alert: ProglogPeerSilent
        expr: min by (job, peer) (proglog_raft_last_contact_seconds) > 60
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "No node of {{ $labels.job }} has heard from {{ $labels.peer }} for {{ $value | humanizeDuration }}"
          description: "Start it, since one more failure may stop the log. If its disk is lost, start it with an empty directory. Unless it runs with --vote, as in the Helm chart, then run `proglog cluster replace {{ $labels.peer }}`."
      - alert: ProglogPeerStuck
        # The lag of a node that replicates drops now and then, even under load.
        expr: |
          min_over_time(proglog_raft_peer_lag_records[5m]) > 0
            and resets(proglog_raft_peer_lag_records[5m]) == 0
            and proglog_raft_last_contact_seconds < 60
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.peer }} responds but doesn't replicate: it lags by {{ $value }} records or more"
          description: "Check its log and its disk, which may be full, stalled or corrupt. If it is corrupt, replace the node."
      - alert: ProglogLeaderChanges
        expr: max by (job) (increase(proglog_raft_leader_changes_total[15m])) > 3
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} has changed its leader {{ $value | humanize }} times in 15 minutes"
          description: "Heartbeats arrive too late. Look for slow syncs, overloaded machines and a bad network between the nodes. If disks stall now and then, raise --election-timeout on all nodes."
      - alert: ProglogDiverged
        expr: max by (job) (proglog_raft_diverged_nodes) > 0
        labels: {severity: critical}
        annotations:
          summary: "The nodes of {{ $labels.job }} have diverged: one may hold acknowledged records that the others lack"
          description: "Delete no directory. `proglog cluster status` names the node, and says how to save its records."
      - alert: ProglogPeerShutOut
        expr: max by (job, peer) (proglog_raft_peer_shut_out) == 1
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.peer }} is fenced from {{ $labels.job }}: its disk has lost acknowledged data"
          description: "Restart it with an empty directory. Unless it runs with --vote, as in the Helm chart, run `proglog cluster replace {{ $labels.peer }}` once `proglog cluster status` shows it as a learner."
