# Alerting rules for proglog. Load them with `rule_files` in Prometheus, and
# test them with `promtool test rules`. The annotation `runbook` names the
# section of the manual that has the full procedure.
groups:
  - name: proglog
    rules:
      # A dead agent exports no series, so these two rules compare with earlier ones.
      - alert: ProglogDown
        expr: |
          group by (job) (last_over_time(proglog_build_info[1d])) unless on (job) proglog_build_info
            or on () absent(proglog_build_info)
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "No node of {{ or $labels.job \"proglog\" }} responds"
          description: "All nodes are down, or Prometheus cannot reach them. Check Status > Targets in Prometheus."
          runbook: docs/runbook.md#no-leader

      - alert: ProglogAgentDown
        expr: up == 0 and on (job, instance) last_over_time(proglog_build_info[1w])
        for: 3m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} does not respond"
          description: "The node is down, or Prometheus cannot reach it. Run `proglog status` on another node to see whether the cluster can reach it."
          runbook: docs/runbook.md#a-node-is-down

      - alert: ProglogNoLeader
        expr: proglog_server_has_leader == 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} has no leader"
          description: "Nothing can be written through this node. `proglog doctor` lists the missing voters, and `proglog doctor history` shows why the last leader stepped down."
          runbook: docs/runbook.md#no-leader

      - alert: ProglogAccessRulesExpired
        expr: proglog_access_rules_expired == 1
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "The access rules of {{ $labels.instance }} have expired"
          description: "It rejects reads, writes and logins until a leader confirms its rules. `proglog doctor` shows whether it lacks a leader or has damaged entries."
          runbook: docs/reference/incidents.md#expired-access-rules

      - alert: ProglogHighNumberOfLeaderChanges
        expr: max by (job) (increase(proglog_server_leader_changes_seen_total[15m])) > 3
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The leader changed {{ $value | humanize }} times in 15 minutes"
          description: "Slow disks, a slow network or CPU starvation can make a leader lose its quorum. `proglog doctor history` names the cause of each change."
          runbook: docs/runbook.md#slow-cluster

      - alert: ProglogHighFsyncDurations
        expr: histogram_quantile(0.99, sum by (job, instance, le) (rate(proglog_disk_fsync_duration_seconds_bucket[5m]))) > 0.5
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "Syncs of {{ $labels.instance }} take {{ $value | humanizeDuration }}"
          description: "Each write waits for a sync on a majority. Check what else uses that disk."
          runbook: docs/runbook.md#slow-cluster

      - alert: ProglogAppendsBlocked
        expr: proglog_server_appends_blocked == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} rejects appends"
          description: "Its disk is full, or another node has its identity. `proglog doctor` says which; for the latter, see docs/reference/disaster_recovery.md#duplicate-identity."
          runbook: docs/runbook.md#full-disk

      # Uses the leader's view of the members. Gossip forgets a node after a day, and
      # also includes Serf agents that are only observers.
      - alert: ProglogMembersDown
        expr: count by (job) (proglog_peer_silent_seconds > 120)
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "The leader has lost contact with {{ $value }} of the other nodes"
          description: "They failed, or were stopped and did not come back. Start them again, or remove those that will not come back with `proglog cluster remove`."
          runbook: docs/runbook.md#a-node-is-down

      - alert: ProglogMembersDropped
        expr: sum by (job) (increase(proglog_server_absent_members_removed_total[1d])) > 0
        labels:
          severity: warning
        annotations:
          summary: "An unreachable node was removed from the cluster"
          description: "It was stopped for longer than --left-grace, or had failed for longer than --failed-reap. The node rejoins if it is restarted. This alert clears a day after the removal."
          runbook: docs/runbook.md#a-node-is-down

      - alert: ProglogFollowerBehind
        expr: proglog_peer_lag_seconds > 60
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.peer }} is {{ $value | humanizeDuration }} behind"
          description: "It does not contribute to the quorum while it lags. Check its disk and network."
          runbook: docs/runbook.md#slow-cluster

      - alert: ProglogDiskSpaceLow
        expr: proglog_storage_free_bytes / proglog_storage_total_bytes < 0.2
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} has {{ $value | humanizePercentage }} of its disk left"
          description: "Lower a topic's --retention-bytes, or delete old records with `proglog topics trim`. A node with a full disk rejects appends."
          runbook: docs/runbook.md#full-disk

      - alert: ProglogDiskSpaceLow
        expr: proglog_storage_free_bytes / proglog_storage_total_bytes < 0.1
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} has {{ $value | humanizePercentage }} of its disk left"
          description: "Delete old records with `proglog topics trim` now. A node with a full disk rejects appends."
          runbook: docs/runbook.md#full-disk

      - alert: ProglogMemoryLow
        expr: process_resident_memory_bytes / proglog_memory_budget_bytes > 0.9 or proglog_memory_exhausted == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} is running out of memory"
          description: "Restart it with a higher memory limit or --memory-budget. `proglog cluster usage` shows its tables and pools."
          runbook: docs/reference/nodes.md#memory

      - alert: ProglogEventLoopSaturated
        expr: proglog_event_loop_saturated == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The event loop of {{ $labels.instance }} is nearly saturated"
          description: "Let producers send larger batches, move consumers to followers, or give the node a faster core of its own."
          runbook: docs/reference/nodes.md#cpu

      - alert: ProglogCertificateExpires
        expr: proglog_certificate_expiry_timestamp_seconds - time() < 30 * 86400
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: "The {{ $labels.use }} certificate of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}"
          description: "Renew the certificates with `proglog certs renew`: nodes reload them without a restart. Replace a CA with `proglog certs rotate-ca`."
          runbook: docs/runbook.md#certificates

      - alert: ProglogCredentialExpires
        expr: min by (job, subject, kind) (proglog_credential_expiry_timestamp_seconds{urgent="true"}) - time()
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "A {{ $labels.kind }} of {{ $labels.subject }} is in use, and expires in {{ $value | humanizeDuration }}"
          description: "`proglog doctor` names the credential and its remedy. Clients that still use it are rejected when it expires."
          runbook: docs/runbook.md#expiring-credentials

      - alert: ProglogDamagedLog
        expr: proglog_disk_damaged_ranges > 0
        for: 15m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} has unrepaired corruption on its disk"
          description: "It is repaired automatically if another node has the entries. `proglog status NODE` shows what is damaged."
          runbook: docs/reference/disaster_recovery.md#damage

      - alert: ProglogRecordsMissing
        expr: proglog_disk_records_missing > 0
        for: 15m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} lacks live records"
          description: "It fetches them if the leader has them. `proglog doctor` names the topic and the offsets."
          runbook: docs/reference/disaster_recovery.md#missing-records

      - alert: ProglogRetentionPaused
        expr: max by (job) (proglog_retention_paused_logs) > 0
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: "A restore or copy has paused the retention of some topics"
          description: "They grow until you run `proglog topics release`. `proglog doctor` names them."
          runbook: docs/reference/disaster_recovery.md#retention-after-a-restore

      - alert: ProglogPossibleLoss
        expr: max by (job) (proglog_server_possible_loss) > 0
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "A forced election may have lost acknowledged records"
          description: "`proglog doctor` names the nodes that may have them. `proglog repair dismiss-loss` ends this alert."
          runbook: docs/reference/disaster_recovery.md#discarded-records

      - alert: ProglogEntriesDiscarded
        expr: proglog_disk_discarded_entries > 0
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} saved entries that the cluster lost"
          description: "They may have been acknowledged. `proglog doctor` shows how to print them."
          runbook: docs/reference/disaster_recovery.md#discarded-records

      - alert: ProglogHighNumberOfFailedCalls
        expr: |
          sum by (job, instance, grpc_service, grpc_method) (rate(grpc_server_handled_total{grpc_service="log.v1.Log", grpc_code=~"Unknown|Unavailable|Internal|DataLoss"}[5m]))
            / sum by (job, instance, grpc_service, grpc_method) (rate(grpc_server_handled_total{grpc_service="log.v1.Log"}[5m]))
            > 0.05
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $value | humanizePercentage }} of the {{ $labels.grpc_method }} calls at {{ $labels.instance }} fail"
          description: "proglog_server_refused_calls_total has the reasons."
          runbook: docs/runbook.md#failing-calls

      # Clients cause the other errors, such as not_leader, in normal operation.
      - alert: ProglogKafkaRequestsFailing
        expr: |
          sum by (job, instance, api) (rate(proglog_kafka_failed_requests_total{code=~"internal|unavailable|corrupt|disk_failed|disk_full|outcome_unknown"}[5m]))
            / sum by (job, instance, api) (rate(proglog_kafka_requests_total[5m]))
            > 0.05
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $value | humanizePercentage }} of the Kafka {{ $labels.api }} requests at {{ $labels.instance }} fail"
          description: "proglog_kafka_failed_requests_total has the reasons, and `proglog doctor` shows problems of the cluster."
          runbook: docs/runbook.md#failing-calls

      - alert: ProglogGroupLosesRecords
        expr: min by (job, consumer_group, topic) (proglog_group_time_to_loss_seconds) < 3600
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Group {{ $labels.consumer_group }} loses records of topic {{ $labels.topic }} in {{ $value | humanizeDuration }}"
          description: "Retention will delete them before they are read. Add members, or raise the limits with `proglog topics set`."
          runbook: docs/runbook.md#lagging-readers

      - alert: ProglogGroupBehind
        expr: max by (job, consumer_group, topic) (proglog_group_lag_seconds) > 900
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "Group {{ $labels.consumer_group }} is {{ $value | humanizeDuration }} behind in topic {{ $labels.topic }}"
          description: "Its members are down, too slow or not committing. `proglog groups describe` shows them, and the lag in each partition. Delete a group that is no longer used with `proglog groups delete`."
          runbook: docs/runbook.md#lagging-readers

      # The labels of cursors and queues hold stored names, such as orders/1 and
      # kafka/billing. The summaries render them like core/text/vocabulary.ts.
      #
      # The two rules above cover the cursors of consumer groups, one for each
      # partition.
      - alert: ProglogConsumerLosesRecords
        expr: |
          proglog_consumer_time_to_loss_seconds < 3600
            unless (proglog_consumer_time_to_loss_seconds{cursor=~"kafka/.+"} and on (job, instance) proglog_group_lag_records)
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ print `Cursor ` $labels.cursor | reReplaceAll `^Cursor kafka/` `Group ` }} of {{ print `topic ` $labels.log | reReplaceAll `^(.+)/([1-9][0-9]*)$` `partition $2 of $1` }} loses records in {{ $value | humanizeDuration }}"
          description: "Retention will delete them before they are read. Speed up the consumer, raise the limits with `proglog topics set`, or put a hold on the cursor."
          runbook: docs/runbook.md#lagging-readers

      - alert: ProglogConsumerBehind
        expr: |
          max by (job, log, cursor) (proglog_consumer_lag_seconds) > 900
            unless on (job, log, cursor) label_replace(proglog_queue_open_jobs, "cursor", "$1", "queue", "(.+)")
            unless on (job, log, cursor) (proglog_consumer_lag_seconds{cursor=~"kafka/.+"} and on (job, instance) proglog_group_lag_records)
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ print `Cursor ` $labels.cursor | reReplaceAll `^Cursor kafka/` `Group ` }} of {{ print `topic ` $labels.log | reReplaceAll `^(.+)/([1-9][0-9]*)$` `partition $2 of $1` }} is {{ $value | humanizeDuration }} behind"
          description: "Its reader is down or too slow. Delete a cursor that is no longer used with `proglog groups delete`, and give cursors that are read once a day a rule of their own."
          runbook: docs/runbook.md#lagging-readers

      - alert: ProglogLagUnknown
        expr: |
          max by (job) (proglog_consumer_unmeasured_positions) > 0
            or count by (job) (proglog_queue_open_jobs > 0 unless proglog_queue_oldest_job_seconds)
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "The lag of some cursors, groups or queues is unknown"
          description: "The leader has not read their oldest records, so the other lag alerts may not fire. `proglog doctor` reports damaged records and slow disks."
          runbook: docs/runbook.md#lagging-readers

      # A throttled queue is behind by design, as long as its backlog shrinks.
      - alert: ProglogQueueBehind
        expr: |
          max by (job, log, queue) (proglog_queue_oldest_job_seconds) > 900
            unless on (job, log, queue) proglog_queue_paused == 1
            unless on (job, log, queue) (
              max_over_time(proglog_queue_throttled[5m]) == 1
                and deriv(proglog_queue_open_jobs[15m]) < 0
            )
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ print `Queue ` $labels.queue ` of topic ` $labels.log | reReplaceAll ` workers of topic` `` | reReplaceAll `^Queue kafka/` `Share group ` | reReplaceAll `/([1-9][0-9]*)$` ` (partition $1)` }} has a job that has waited for {{ $value | humanizeDuration }}"
          description: "`proglog queues` names the job, its failures and its worker. Add workers, raise the limits of a throttled queue, or fix the cause of the failures."
          runbook: docs/runbook.md#stuck-or-failing-jobs

      - alert: ProglogDeadLetters
        expr: |
          max by (job, log, queue) (proglog_queue_dead_jobs_total)
            - max by (job, log, queue) (proglog_queue_dead_jobs_total offset 15m) > 0
        labels:
          severity: warning
        annotations:
          summary: "{{ $value }} jobs of {{ print `queue ` $labels.queue ` of topic ` $labels.log | reReplaceAll ` workers of topic` `` | reReplaceAll `^queue kafka/` `share group ` | reReplaceAll `/([1-9][0-9]*)$` ` (partition $1)` }} failed permanently"
          description: "`proglog queues failures {{ $labels.log }} --queue {{ $labels.queue }}` lists the jobs and the reasons. Run them again with `proglog queues retry {{ $labels.log }} --queue {{ $labels.queue }} --all dead`."
          runbook: docs/runbook.md#stuck-or-failing-jobs

      - alert: ProglogQueueAtLimit
        expr: |
          max by (job, log, queue) (proglog_queue_at_limit) == 1
            unless on (job, log, queue) proglog_queue_paused == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ print `Queue ` $labels.queue ` of topic ` $labels.log | reReplaceAll ` workers of topic` `` | reReplaceAll `^Queue kafka/` `Share group ` | reReplaceAll `/([1-9][0-9]*)$` ` (partition $1)` }} is at its limit of waiting jobs"
          description: "Too many jobs are delayed, failed or blocked by their key, so later jobs wait. They move to disk only once a worker has connected. `proglog queues jobs {{ $labels.log }} --queue {{ $labels.queue }}` lists them."
          runbook: docs/runbook.md#stuck-or-failing-jobs

      - alert: ProglogScheduleLate
        expr: max by (job, topic) (proglog_schedule_late_seconds) > 60
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "A schedule of topic {{ $labels.topic }} is {{ $value | humanizeDuration }} late"
          description: "The leader cannot add its job. `proglog queues schedule {{ $labels.topic }}` shows the reason."
          runbook: docs/runbook.md#stuck-or-failing-jobs

      - alert: ProglogQueueJobsDeleted
        expr: |
          max by (job, log, queue) (proglog_queue_deleted_jobs_total)
            - max by (job, log, queue) (proglog_queue_deleted_jobs_total offset 15m) > 0
        labels:
          severity: critical
        annotations:
          summary: "{{ $value }} jobs of {{ print `queue ` $labels.queue ` of topic ` $labels.log | reReplaceAll ` workers of topic` `` | reReplaceAll `^queue kafka/` `share group ` | reReplaceAll `/([1-9][0-9]*)$` ` (partition $1)` }} were deleted before they were done"
          description: "A trim or retention deleted them. Produce them again, with `--replace` if they have IDs, and raise the limit with `proglog topics set`."
          runbook: docs/runbook.md#stuck-or-failing-jobs

      - alert: ProglogQueueHoldsRetention
        expr: |
          max by (job, log, queue) (proglog_queue_retention_held_seconds) > 0
            and max by (job, log, queue) (proglog_queue_workers) == 0
            unless on (job, log, queue) proglog_queue_paused == 1
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: "{{ print `Queue ` $labels.queue ` of topic ` $labels.log | reReplaceAll ` workers of topic` `` | reReplaceAll `^Queue kafka/` `Share group ` | reReplaceAll `/([1-9][0-9]*)$` ` (partition $1)` }} has no workers and holds back retention"
          description: "The age limit keeps its open jobs and all later records. Start a worker, or delete the queue with `proglog groups delete {{ $labels.queue }} --kind queue --topic {{ $labels.log }}`."
          runbook: docs/runbook.md#stuck-or-failing-jobs

      - alert: ProglogPausedQueueHoldsRetention
        expr: |
          max by (job, log, queue) (proglog_queue_retention_held_seconds) > 0
            and max by (job, log, queue) (proglog_queue_paused) == 1
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: "{{ print `Queue ` $labels.queue ` of topic ` $labels.log | reReplaceAll ` workers of topic` `` | reReplaceAll `^Queue kafka/` `Share group ` | reReplaceAll `/([1-9][0-9]*)$` ` (partition $1)` }} is paused and holds back retention"
          description: "Retention keeps only 1 GiB of expired jobs. Resume the queue with `proglog queues resume`, or raise the age limit."
          runbook: docs/runbook.md#stuck-or-failing-jobs

      - alert: ProglogDeadLettersUnwritten
        expr: max by (job, log, queue) (proglog_queue_unwritten_letters) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ print `Queue ` $labels.queue ` of topic ` $labels.log | reReplaceAll ` workers of topic` `` | reReplaceAll `^Queue kafka/` `Share group ` | reReplaceAll `/([1-9][0-9]*)$` ` (partition $1)` }} cannot write its dead jobs"
          description: "The jobs stay open until the cause is fixed. `proglog queues` shows it."
          runbook: docs/runbook.md#stuck-or-failing-jobs

      - alert: ProglogQuotaFilling
        expr: max by (job, table, subject) (proglog_table_subject_entries / proglog_table_subject_quota_entries) >= 0.8
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "User {{ $labels.subject }} uses {{ $value | humanizePercentage }} of its quota of {{ $labels.table | reReplaceAll `^logs$` `partitions` }}"
          description: "At the quota, its new entries are rejected. `proglog doctor` shows how to free entries, and `proglog access quotas set` changes the quota."
          runbook: docs/runbook.md#full-tables

      - alert: ProglogTableFilling
        expr: max by (job, table) (proglog_table_entries / proglog_table_limit_entries) >= 0.8
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }} uses {{ $value | humanizePercentage }} of its limit of {{ $labels.table | reReplaceAll `^logs$` `partitions` }}"
          description: "`proglog cluster usage` shows who holds the entries, and `proglog doctor` how to free them."
          runbook: docs/runbook.md#full-tables

      - alert: ProglogTransactionOpen
        expr: max by (job) (proglog_transaction_oldest_age_seconds) > 300
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "A transaction in {{ $labels.job }} has been open for {{ $value | humanizeDuration }}"
          description: "It delays readers and packing. `proglog cluster transactions` shows its ID and its owner."
          runbook: docs/runbook.md#open-transactions

      - alert: ProglogPackBacklog
        expr: |
          proglog_pack_backlog_bytes > 2 ^ 30
            or proglog_pack_backlog_bytes > 0 and on (job, instance) proglog_pack_blocked == 1
        for: 30m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} has {{ $value | humanize1024 }}B of segments that wait to be packed"
          description: "Packing is blocked or too slow, so the disk fills. `proglog backup status` shows the cause."
          runbook: docs/reference/incidents.md#archive-and-packs

      - alert: ProglogPacksDamaged
        expr: proglog_packs_damaged > 0
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} has {{ $value }} missing or damaged packs"
          description: "A local pack is repaired if another node has it. A pack in the archive has no other copy. `proglog backup status` names the packs."
          runbook: docs/reference/incidents.md#archive-and-packs

      - alert: ProglogErasureOverdue
        expr: proglog_erasure_overdue_seconds > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} has not erased deleted records, {{ $value | humanizeDuration }} after the deadline"
          description: "`proglog cluster pack` shows what blocks the erasure."
          runbook: docs/reference/incidents.md#archive-and-packs

      - alert: ProglogTaskPassOverdue
        expr: |
          proglog_task_pass_age_seconds > 30 * 86400
          or proglog_task_pass_age_seconds{task=~"archive_.*"} > 2 * 86400
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} has not completed a pass of {{ $labels.task }} for {{ $value | humanizeDuration }}"
          description: "A scrub needs a higher --scrub-rate. For a task of the archive, `proglog backup status` shows the cause."
          runbook: docs/reference/incidents.md#long-tasks

      - alert: ProglogClockJumped
        expr: proglog_clock_jump_seconds > 3600
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The clock of {{ $labels.instance }} is ahead of the trusted time"
          description: "Unless the cluster was down or idle for that long, correct the clock. Retention accepts the new time after a day."
          runbook: docs/reference/incidents.md#wrong-clocks

      - alert: ProglogProducersEvicted
        expr: increase(proglog_early_evictions_total{bound=~"producer_histories|transaction_producers"}[15m]) > 0
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} forgets producers early"
          description: "Their retries may be stored twice. `proglog cluster usage` shows the limit. Make clients reuse their producers."
          runbook: docs/reference/nodes.md#shared-tables

      - alert: ProglogBackupBehind
        expr: proglog_backup_lag_seconds > proglog_backup_interval_seconds + 300
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "The backup of {{ $labels.job }} is {{ $value | humanizeDuration }} behind"
          description: "A restore would lack the newest records. `proglog backup status` shows the cause."
          runbook: docs/reference/incidents.md#archive-and-packs

      - alert: ProglogArchiveNeedsOperator
        expr: proglog_archive_problem > 0
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "The archive of {{ $labels.job }} has the problem {{ $labels.problem }}"
          description: "It does not end by itself. `proglog doctor` shows the cause and the command that resolves it."
          runbook: docs/reference/incidents.md#archive-and-packs

      - alert: ProglogArchiveFailing
        expr: sum by (job, instance) (increase(proglog_archive_request_failures_total[5m])) > 0 or max by (job, instance) (proglog_archive_test_failing) > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "Requests of {{ $labels.instance }} to the archive fail"
          description: "Old records cannot be read on this node. Repeat `proglog backup enable` to test the access of every node."
          runbook: docs/reference/incidents.md#archive-and-packs
