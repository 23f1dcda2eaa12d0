# `promtool test rules deploy/prometheus/alerts_test.yaml`
rule_files:
  - alerts.yaml
evaluation_interval: 1m

tests:
  - name: all agents of one cluster go down while another cluster stays up
    interval: 1m
    input_series:
      - series: 'up{job="proglog", instance="a"}'
        values: "1x9 0x60"
      - series: 'up{job="proglog", instance="b"}'
        values: "1x9 0x60"
      - series: 'proglog_build_info{job="proglog", instance="a", version="1"}'
        values: "1x9 stale"
      - series: 'proglog_build_info{job="proglog", instance="b", version="1"}'
        values: "1x9 stale"
      - series: 'up{job="backup", instance="c"}'
        values: "1x70"
      - series: 'proglog_build_info{job="backup", instance="c", version="1"}'
        values: "1x70"
    alert_rule_test:
      - alertname: ProglogDown
        eval_time: 9m
        exp_alerts: []
      - alertname: ProglogDown
        eval_time: 60m
        exp_alerts:
          - exp_labels: { job: proglog, severity: critical }
            exp_annotations:
              summary: "No node of proglog responds"
              description: "All nodes are down, or Prometheus cannot reach them. Check Status > Targets in Prometheus."
              runbook: docs/runbook.md#no-leader
      - alertname: ProglogAgentDown
        eval_time: 60m
        exp_alerts:
          - exp_labels: { job: proglog, instance: a, severity: warning }
            exp_annotations:
              summary: "a does not respond"
              description: "The node is down, or Prometheus cannot reach it. Run `proglog status` on another node to see whether the cluster can reach it."
              runbook: docs/runbook.md#a-node-is-down
          - exp_labels: { job: proglog, instance: b, severity: warning }
            exp_annotations:
              summary: "b does not respond"
              description: "The node is down, or Prometheus cannot reach it. Run `proglog status` on another node to see whether the cluster can reach it."
              runbook: docs/runbook.md#a-node-is-down

  - name: no agent was ever scraped
    interval: 1m
    input_series:
      - series: 'up{job="other", instance="x"}'
        values: "1x10"
    alert_rule_test:
      - alertname: ProglogDown
        eval_time: 5m
        exp_alerts:
          - exp_labels: { severity: critical }
            exp_annotations:
              summary: "No node of proglog responds"
              description: "All nodes are down, or Prometheus cannot reach them. Check Status > Targets in Prometheus."
              runbook: docs/runbook.md#no-leader

  - name: a stopped member is removed after the grace period
    interval: 1m
    input_series:
      - series: 'proglog_server_absent_members_removed_total{job="proglog", instance="a"}'
        values: "0x10 1x60"
    alert_rule_test:
      - alertname: ProglogMembersDropped
        eval_time: 10m
        exp_alerts: []
      - alertname: ProglogMembersDropped
        eval_time: 30m
        exp_alerts:
          - exp_labels: { job: proglog, severity: warning }
            exp_annotations:
              summary: "An unreachable node was removed from the cluster"
              description: "It was stopped for longer than --left-grace, or had failed for longer than --failed-reap. The node rejoins if it is restarted. This alert clears a day after the removal."
              runbook: docs/runbook.md#a-node-is-down

  - name: a reader falls behind while the leader changes
    interval: 1m
    input_series:
      - series: 'proglog_consumer_lag_seconds{job="proglog", instance="a", log="default", cursor="mail"}'
        values: "1200x9 stale"
      - series: 'proglog_consumer_lag_seconds{job="proglog", instance="b", log="default", cursor="mail"}'
        values: "_x9 1200x9"
      - series: 'proglog_consumer_lag_seconds{job="proglog", instance="b", log="default", cursor="shop"}'
        values: "10x20"
    alert_rule_test:
      - alertname: ProglogConsumerBehind
        eval_time: 15m
        exp_alerts:
          - exp_labels: {
              job: proglog,
              log: default,
              cursor: mail,
              severity: warning,
            }
            exp_annotations:
              summary: "Cursor mail of topic default is 20m 0s behind"
              description: "Its reader is down or too slow. Delete a cursor that is no longer used with `proglog groups delete`, and give cursors that are read once a day a rule of their own."
              runbook: docs/runbook.md#lagging-readers

  - name: a lag that stays unknown has an alert
    interval: 1m
    input_series:
      - series: 'proglog_consumer_unmeasured_positions{job="cursors", instance="a"}'
        values: "1x30"
      - series: 'proglog_consumer_unmeasured_positions{job="healthy", instance="b"}'
        values: "9x3 0x27"
      - series: 'proglog_queue_open_jobs{job="healthy", instance="b", log="jobs", queue="mail"}'
        values: "5x30"
      - series: 'proglog_queue_oldest_job_seconds{job="healthy", instance="b", log="jobs", queue="mail"}'
        values: "1x30"
      - series: 'proglog_queue_open_jobs{job="queues", instance="c", log="jobs", queue="mail"}'
        values: "5x30"
    alert_rule_test:
      - alertname: ProglogLagUnknown
        eval_time: 20m
        exp_alerts:
          - exp_labels:
              job: cursors
              severity: warning
            exp_annotations:
              summary: "The lag of some cursors, groups or queues is unknown"
              description: "The leader has not read their oldest records, so the other lag alerts may not fire. `proglog doctor` reports damaged records and slow disks."
              runbook: docs/runbook.md#lagging-readers
          - exp_labels:
              job: queues
              severity: warning
            exp_annotations:
              summary: "The lag of some cursors, groups or queues is unknown"
              description: "The leader has not read their oldest records, so the other lag alerts may not fire. `proglog doctor` reports damaged records and slow disks."
              runbook: docs/runbook.md#lagging-readers

  - name: a consumer group has one alert for each topic, also when another agent leads
    interval: 1m
    input_series:
      - series: 'proglog_group_lag_seconds{job="proglog", instance="a", consumer_group="billing", topic="orders"}'
        values: "1200x9 stale"
      - series: 'proglog_group_lag_seconds{job="proglog", instance="b", consumer_group="billing", topic="orders"}'
        values: "_x9 1200x9"
      - series: 'proglog_group_lag_seconds{job="proglog", instance="b", consumer_group="shop", topic="orders"}'
        values: "10x30"
      - series: 'proglog_group_lag_records{job="proglog", instance="b", consumer_group="billing", topic="orders"}'
        values: "5x30"
      - series: 'proglog_group_time_to_loss_seconds{job="proglog", instance="b", consumer_group="billing", topic="orders"}'
        values: "600x30"
      - series: 'proglog_group_time_to_loss_seconds{job="proglog", instance="b", consumer_group="shop", topic="orders"}'
        values: "86400x30"
      - series: 'proglog_consumer_lag_seconds{job="proglog", instance="b", log="orders/1", cursor="kafka/billing"}'
        values: "1200x30"
      - series: 'proglog_consumer_time_to_loss_seconds{job="proglog", instance="b", log="orders/1", cursor="kafka/billing"}'
        values: "600x30"
      - series: 'proglog_consumer_lag_seconds{job="old", instance="c", log="orders", cursor="kafka/billing"}'
        values: "1200x30"
    alert_rule_test:
      - alertname: ProglogGroupBehind
        eval_time: 15m
        exp_alerts:
          - exp_labels:
              job: proglog
              consumer_group: billing
              topic: orders
              severity: warning
            exp_annotations:
              summary: "Group billing is 20m 0s behind in topic orders"
              description: "Its members are down, too slow or not committing. `proglog groups describe` shows them, and the lag in each partition. Delete a group that is no longer used with `proglog groups delete`."
              runbook: docs/runbook.md#lagging-readers
      - alertname: ProglogGroupLosesRecords
        eval_time: 15m
        exp_alerts:
          - exp_labels:
              job: proglog
              consumer_group: billing
              topic: orders
              severity: warning
            exp_annotations:
              summary: "Group billing loses records of topic orders in 10m 0s"
              description: "Retention will delete them before they are read. Add members, or raise the limits with `proglog topics set`."
              runbook: docs/runbook.md#lagging-readers
      - alertname: ProglogConsumerLosesRecords
        eval_time: 15m
        exp_alerts: []
      - alertname: ProglogConsumerBehind
        eval_time: 15m
        exp_alerts:
          - exp_labels:
              job: old
              log: orders
              cursor: kafka/billing
              severity: warning
            exp_annotations:
              summary: "Group billing of topic orders is 20m 0s behind"
              description: "Its reader is down or too slow. Delete a cursor that is no longer used with `proglog groups delete`, and give cursors that are read once a day a rule of their own."
              runbook: docs/runbook.md#lagging-readers

  - name: Kafka requests fail on a, and clients of b are sent to the leader
    interval: 1m
    input_series:
      - series: 'proglog_kafka_requests_total{job="proglog", instance="a", api="Produce"}'
        values: "0+100x30"
      - series: 'proglog_kafka_failed_requests_total{job="proglog", instance="a", api="Produce", code="disk_full"}'
        values: "0+10x30"
      - series: 'proglog_kafka_requests_total{job="proglog", instance="b", api="Produce"}'
        values: "0+100x30"
      - series: 'proglog_kafka_failed_requests_total{job="proglog", instance="b", api="Produce", code="not_leader"}'
        values: "0+50x30"
    alert_rule_test:
      - alertname: ProglogKafkaRequestsFailing
        eval_time: 20m
        exp_alerts:
          - exp_labels:
              job: proglog
              instance: a
              api: Produce
              severity: warning
            exp_annotations:
              summary: "10% of the Kafka Produce requests at a fail"
              description: "proglog_kafka_failed_requests_total has the reasons, and `proglog doctor` shows problems of the cluster."
              runbook: docs/runbook.md#failing-calls

  - name: a schedule alerts if it stays late, but not during an election
    interval: 1m
    input_series:
      - series: 'proglog_schedule_late_seconds{job="proglog", instance="a", topic="jobs"}'
        values: "0+60x10"
      - series: 'proglog_schedule_late_seconds{job="proglog", instance="a", topic="mail"}'
        values: "5x10"
    alert_rule_test:
      - alertname: ProglogScheduleLate
        eval_time: 3m
      - alertname: ProglogScheduleLate
        eval_time: 5m
        exp_alerts:
          - exp_labels: { job: proglog, topic: jobs, severity: warning }
            exp_annotations:
              summary: "A schedule of topic jobs is 5m 0s late"
              description: "The leader cannot add its job. `proglog queues schedule jobs` shows the reason."
              runbook: docs/runbook.md#stuck-or-failing-jobs

  - name: a queue reaches its limit, loses jobs and holds back retention
    interval: 1m
    input_series:
      - series: 'proglog_queue_at_limit{job="proglog", instance="a", log="jobs", queue="mail"}'
        values: "0x9 1x80"
      - series: 'proglog_queue_at_limit{job="proglog", instance="a", log="jobs", queue="audit"}'
        values: "0x90"
      - series: 'proglog_queue_deleted_jobs_total{job="proglog", instance="a", log="jobs", queue="mail"}'
        values: "1x59 4x30"
      - series: 'proglog_queue_deleted_jobs_total{job="proglog", instance="a", log="jobs", queue="audit"}'
        values: "7x90"
      - series: 'proglog_queue_retention_held_seconds{job="proglog", instance="a", log="jobs", queue="mail"}'
        values: "60x90"
      - series: 'proglog_queue_workers{job="proglog", instance="a", log="jobs", queue="mail"}'
        values: "0x90"
      - series: 'proglog_queue_retention_held_seconds{job="proglog", instance="a", log="jobs", queue="audit"}'
        values: "60x90"
      - series: 'proglog_queue_workers{job="proglog", instance="a", log="jobs", queue="audit"}'
        values: "2x90"
    alert_rule_test:
      - alertname: ProglogQueueAtLimit
        eval_time: 65m
        exp_alerts:
          - exp_labels: {
              job: proglog,
              log: jobs,
              queue: mail,
              severity: warning,
            }
            exp_annotations:
              summary: "Queue mail of topic jobs is at its limit of waiting jobs"
              description: "Too many jobs are delayed, failed or blocked by their key, so later jobs wait. They move to disk only once a worker has connected. `proglog queues jobs jobs --queue mail` lists them."
              runbook: docs/runbook.md#stuck-or-failing-jobs
      - alertname: ProglogQueueJobsDeleted
        eval_time: 65m
        exp_alerts:
          - exp_labels: {
              job: proglog,
              log: jobs,
              queue: mail,
              severity: critical,
            }
            exp_annotations:
              summary: "3 jobs of queue mail of topic jobs were deleted before they were done"
              description: "A trim or retention deleted them. Produce them again, with `--replace` if they have IDs, and raise the limit with `proglog topics set`."
              runbook: docs/runbook.md#stuck-or-failing-jobs
      - alertname: ProglogQueueHoldsRetention
        eval_time: 65m
        exp_alerts:
          - exp_labels: {
              job: proglog,
              log: jobs,
              queue: mail,
              severity: warning,
            }
            exp_annotations:
              summary: "Queue mail of topic jobs has no workers and holds back retention"
              description: "The age limit keeps its open jobs and all later records. Start a worker, or delete the queue with `proglog groups delete mail --kind queue --topic jobs`."
              runbook: docs/runbook.md#stuck-or-failing-jobs

  - name: jobs of a queue wait and fail, also when another agent leads
    interval: 1m
    input_series:
      - series: 'proglog_queue_oldest_job_seconds{job="proglog", instance="a", log="jobs", queue="mail"}'
        values: "1200x9 stale"
      - series: 'proglog_queue_oldest_job_seconds{job="proglog", instance="b", log="jobs", queue="mail"}'
        values: "_x9 1200x30"
      - series: 'proglog_queue_open_jobs{job="proglog", instance="b", log="jobs", queue="mail"}'
        values: "5x40"
      - series: 'proglog_consumer_lag_seconds{job="proglog", instance="b", log="jobs", cursor="mail"}'
        values: "1200x40"
      - series: 'proglog_queue_dead_jobs_total{job="proglog", instance="a", log="jobs", queue="mail"}'
        values: "4x9 stale"
      - series: 'proglog_queue_dead_jobs_total{job="proglog", instance="b", log="jobs", queue="mail"}'
        values: "_x9 6x30"
    alert_rule_test:
      - alertname: ProglogConsumerBehind
        eval_time: 15m
        exp_alerts: []
      - alertname: ProglogQueueBehind
        eval_time: 15m
        exp_alerts:
          - exp_labels: {
              job: proglog,
              log: jobs,
              queue: mail,
              severity: warning,
            }
            exp_annotations:
              summary: "Queue mail of topic jobs has a job that has waited for 20m 0s"
              description: "`proglog queues` names the job, its failures and its worker. Add workers, raise the limits of a throttled queue, or fix the cause of the failures."
              runbook: docs/runbook.md#stuck-or-failing-jobs
      - alertname: ProglogDeadLetters
        eval_time: 20m
        exp_alerts:
          - exp_labels: {
              job: proglog,
              log: jobs,
              queue: mail,
              severity: warning,
            }
            exp_annotations:
              summary: "2 jobs of queue mail of topic jobs failed permanently"
              description: "`proglog queues failures jobs --queue mail` lists the jobs and the reasons. Run them again with `proglog queues retry jobs --queue mail --all dead`."
              runbook: docs/runbook.md#stuck-or-failing-jobs
      - alertname: ProglogDeadLetters
        eval_time: 35m
        exp_alerts: []

  - name: access rules stay expired on one node while another restarts
    interval: 1m
    input_series:
      - series: 'proglog_access_rules_expired{job="proglog", instance="a"}'
        values: "0 1x5"
      - series: 'proglog_access_rules_expired{job="proglog", instance="b"}'
        values: "0 0 0 1 1 0"
    alert_rule_test:
      - alertname: ProglogAccessRulesExpired
        eval_time: 4m
        exp_alerts:
          - exp_labels: { job: proglog, instance: a, severity: critical }
            exp_annotations:
              summary: "The access rules of a have expired"
              description: "It rejects reads, writes and logins until a leader confirms its rules. `proglog doctor` shows whether it lacks a leader or has damaged entries."
              runbook: docs/reference/incidents.md#expired-access-rules

  - name: the leader and other nodes are lost
    interval: 1m
    input_series:
      - series: 'proglog_server_has_leader{job="proglog", instance="a", group="0"}'
        values: "1 1 0x10"
      - series: 'proglog_server_has_leader{job="proglog", instance="b", group="0"}'
        values: "1x12"
      - series: 'proglog_peer_silent_seconds{job="proglog", instance="b", group="0", peer="c"}'
        values: "0 0 60+60x10"
      - series: 'proglog_peer_silent_seconds{job="proglog", instance="b", group="0", peer="d"}'
        values: "0 0 60+60x10"
      - series: 'proglog_peer_silent_seconds{job="proglog", instance="b", group="0", peer="a"}'
        values: "0x12"
    alert_rule_test:
      - alertname: ProglogNoLeader
        eval_time: 2m
        exp_alerts: []
      - alertname: ProglogNoLeader
        eval_time: 5m
        exp_alerts:
          - exp_labels: {
              job: proglog,
              instance: a,
              group: "0",
              severity: critical,
            }
            exp_annotations:
              summary: "a has no leader"
              description: "Nothing can be written through this node. `proglog doctor` lists the missing voters, and `proglog doctor history` shows why the last leader stepped down."
              runbook: docs/runbook.md#no-leader
      - alertname: ProglogMembersDown
        eval_time: 6m
        exp_alerts:
          - exp_labels: { job: proglog, severity: warning }
            exp_annotations:
              summary: "The leader has lost contact with 2 of the other nodes"
              description: "They failed, or were stopped and did not come back. Start them again, or remove those that will not come back with `proglog cluster remove`."
              runbook: docs/runbook.md#a-node-is-down

  - name: a slow disk causes leader changes
    interval: 1m
    input_series:
      - series: 'proglog_server_leader_changes_seen_total{job="proglog", instance="a"}'
        values: "1+1x30"
      - series: 'proglog_server_leader_changes_seen_total{job="proglog", instance="b"}'
        values: "1+0x30"
      - series: 'proglog_disk_fsync_duration_seconds_bucket{job="proglog", instance="a", group="0", le="0.4096"}'
        values: "0+10x30"
      - series: 'proglog_disk_fsync_duration_seconds_bucket{job="proglog", instance="a", group="0", le="0.8192"}'
        values: "0+100x30"
      - series: 'proglog_disk_fsync_duration_seconds_bucket{job="proglog", instance="a", group="0", le="+Inf"}'
        values: "0+100x30"
      - series: 'proglog_disk_fsync_duration_seconds_bucket{job="proglog", instance="b", group="0", le="0.4096"}'
        values: "0+100x30"
      - series: 'proglog_disk_fsync_duration_seconds_bucket{job="proglog", instance="b", group="0", le="+Inf"}'
        values: "0+100x30"
    alert_rule_test:
      - alertname: ProglogHighNumberOfLeaderChanges
        eval_time: 25m
        exp_alerts:
          - exp_labels: { job: proglog, severity: warning }
            exp_annotations:
              summary: "The leader changed 15 times in 15 minutes"
              description: "Slow disks, a slow network or CPU starvation can make a leader lose its quorum. `proglog doctor history` names the cause of each change."
              runbook: docs/runbook.md#slow-cluster
      - alertname: ProglogHighFsyncDurations
        eval_time: 25m
        exp_alerts:
          - exp_labels: {
              job: proglog,
              instance: a,
              severity: warning,
            }
            exp_annotations:
              summary: "Syncs of a take 814.6ms"
              description: "Each write waits for a sync on a majority. Check what else uses that disk."
              runbook: docs/runbook.md#slow-cluster

  - name: problems that affect a single node
    interval: 1m
    input_series:
      - series: 'proglog_server_appends_blocked{job="proglog", instance="a", group="0"}'
        values: "1x90"
      - series: 'proglog_peer_lag_seconds{job="proglog", instance="a", group="0", peer="b"}'
        values: "120x90"
      - series: 'proglog_consumer_time_to_loss_seconds{job="proglog", instance="a", log="default", cursor="mail"}'
        values: "1800x90"
      - series: 'proglog_storage_free_bytes{job="proglog", instance="a"}'
        values: "15x90"
      - series: 'proglog_storage_total_bytes{job="proglog", instance="a"}'
        values: "100x90"
      - series: 'proglog_certificate_expiry_timestamp_seconds{job="proglog", instance="a", use="server"}'
        values: "867600x90"
      - series: 'proglog_credential_expiry_timestamp_seconds{job="proglog", instance="a", subject="shop", kind="token", urgent="true"}'
        values: "522000x90"
      - series: 'proglog_credential_expiry_timestamp_seconds{job="proglog", instance="b", subject="shop", kind="token", urgent="true"}'
        values: "522000x90"
      - series: 'proglog_credential_expiry_timestamp_seconds{job="proglog", instance="a", subject="ci", kind="token", urgent="false"}'
        values: "7200x90"
      - series: 'proglog_retention_paused_logs{job="proglog", instance="a"}'
        values: "2x90"
      - series: 'proglog_server_possible_loss{job="proglog", instance="a", group="0"}'
        values: "1x90"
      - series: 'proglog_disk_discarded_entries{job="proglog", instance="a", group="0"}'
        values: "1x90"
      - series: 'proglog_disk_records_missing{job="proglog", instance="a", group="0"}'
        values: "1x90"
      - series: 'proglog_disk_damaged_ranges{job="proglog", instance="a", group="0"}'
        values: "1x90"
      - series: 'grpc_server_handled_total{job="proglog", instance="a", grpc_service="log.v1.Log", grpc_method="Produce", grpc_code="OK"}'
        values: "0+90x90"
      - series: 'grpc_server_handled_total{job="proglog", instance="a", grpc_service="log.v1.Log", grpc_method="Produce", grpc_code="Unavailable"}'
        values: "0+10x90"
    alert_rule_test:
      - alertname: ProglogAppendsBlocked
        eval_time: 10m
        exp_alerts:
          - exp_labels: {
              job: proglog,
              instance: a,
              group: "0",
              severity: critical,
            }
            exp_annotations:
              summary: "a rejects appends"
              description: "Its disk is full, or another node has its identity. `proglog doctor` says which; for the latter, see docs/reference/disaster_recovery.md#duplicate-identity."
              runbook: docs/runbook.md#full-disk
      - alertname: ProglogFollowerBehind
        eval_time: 10m
        exp_alerts:
          - exp_labels: {
              job: proglog,
              instance: a,
              group: "0",
              peer: b,
              severity: warning,
            }
            exp_annotations:
              summary: "b is 2m 0s behind"
              description: "It does not contribute to the quorum while it lags. Check its disk and network."
              runbook: docs/runbook.md#slow-cluster
      - alertname: ProglogConsumerLosesRecords
        eval_time: 10m
        exp_alerts:
          - exp_labels: {
              job: proglog,
              instance: a,
              log: default,
              cursor: mail,
              severity: warning,
            }
            exp_annotations:
              summary: "Cursor mail of topic default loses records in 30m 0s"
              description: "Retention will delete them before they are read. Speed up the consumer, raise the limits with `proglog topics set`, or put a hold on the cursor."
              runbook: docs/runbook.md#lagging-readers
      - alertname: ProglogDiskSpaceLow
        eval_time: 10m
        exp_alerts:
          - exp_labels: { job: proglog, instance: a, severity: warning }
            exp_annotations:
              summary: "a has 15% of its disk left"
              description: "Lower a topic's --retention-bytes, or delete old records with `proglog topics trim`. A node with a full disk rejects appends."
              runbook: docs/runbook.md#full-disk
      - alertname: ProglogCertificateExpires
        eval_time: 60m
        exp_alerts:
          - exp_labels: {
              job: proglog,
              instance: a,
              use: server,
              severity: warning,
            }
            exp_annotations:
              summary: "The server certificate of a expires in 10d 0h 0m 0s"
              description: "Renew the certificates with `proglog certs renew`: nodes reload them without a restart. Replace a CA with `proglog certs rotate-ca`."
              runbook: docs/runbook.md#certificates
      - alertname: ProglogCredentialExpires
        eval_time: 60m
        exp_alerts:
          - exp_labels: {
              job: proglog,
              subject: shop,
              kind: token,
              severity: warning,
            }
            exp_annotations:
              summary: "A token of shop is in use, and expires in 6d 0h 0m 0s"
              description: "`proglog doctor` names the credential and its remedy. Clients that still use it are rejected when it expires."
              runbook: docs/runbook.md#expiring-credentials
      - alertname: ProglogDamagedLog
        eval_time: 20m
        exp_alerts:
          - exp_labels: {
              job: proglog,
              instance: a,
              group: "0",
              severity: critical,
            }
            exp_annotations:
              summary: "a has unrepaired corruption on its disk"
              description: "It is repaired automatically if another node has the entries. `proglog status NODE` shows what is damaged."
              runbook: docs/reference/disaster_recovery.md#damage
      - alertname: ProglogRetentionPaused
        eval_time: 70m
        exp_alerts:
          - exp_labels: { job: proglog, severity: warning }
            exp_annotations:
              summary: "A restore or copy has paused the retention of some topics"
              description: "They grow until you run `proglog topics release`. `proglog doctor` names them."
              runbook: docs/reference/disaster_recovery.md#retention-after-a-restore
      - alertname: ProglogPossibleLoss
        eval_time: 20m
        exp_alerts:
          - exp_labels: { job: proglog, severity: critical }
            exp_annotations:
              summary: "A forced election may have lost acknowledged records"
              description: "`proglog doctor` names the nodes that may have them. `proglog repair dismiss-loss` ends this alert."
              runbook: docs/reference/disaster_recovery.md#discarded-records
      - alertname: ProglogEntriesDiscarded
        eval_time: 20m
        exp_alerts:
          - exp_labels: {
              job: proglog,
              instance: a,
              group: "0",
              severity: critical,
            }
            exp_annotations:
              summary: "a saved entries that the cluster lost"
              description: "They may have been acknowledged. `proglog doctor` shows how to print them."
              runbook: docs/reference/disaster_recovery.md#discarded-records
      - alertname: ProglogRecordsMissing
        eval_time: 20m
        exp_alerts:
          - exp_labels: {
              job: proglog,
              instance: a,
              group: "0",
              severity: critical,
            }
            exp_annotations:
              summary: "a lacks live records"
              description: "It fetches them if the leader has them. `proglog doctor` names the topic and the offsets."
              runbook: docs/reference/disaster_recovery.md#missing-records
      - alertname: ProglogHighNumberOfFailedCalls
        eval_time: 20m
        exp_alerts:
          - exp_labels:
              job: proglog
              instance: a
              grpc_service: log.v1.Log
              grpc_method: Produce
              severity: warning
            exp_annotations:
              summary: "10% of the Produce calls at a fail"
              description: "proglog_server_refused_calls_total has the reasons."
              runbook: docs/runbook.md#failing-calls

  - name: packing is slow on a and blocked on b, and keeps up on c
    interval: 1m
    input_series:
      - series: 'proglog_pack_backlog_bytes{job="proglog", instance="a"}'
        values: "2147483648x60"
      - series: 'proglog_pack_backlog_bytes{job="proglog", instance="b"}'
        values: "1048576x60"
      - series: 'proglog_pack_backlog_bytes{job="proglog", instance="c"}'
        values: "1048576x60"
      - series: 'proglog_pack_blocked{job="proglog", instance="b", cause="error"}'
        values: "1x60"
      - series: 'proglog_pack_blocked{job="proglog", instance="c", cause="error"}'
        values: "0x60"
      - series: 'proglog_packs_damaged{job="proglog", instance="a"}'
        values: "2x60"
      - series: 'proglog_packs_damaged{job="proglog", instance="c"}'
        values: "0x37 1x2 0x20"
      - series: 'proglog_erasure_overdue_seconds{job="proglog", instance="b"}'
        values: "0+60x60"
      - series: 'proglog_erasure_overdue_seconds{job="proglog", instance="c"}'
        values: "0x60"
    alert_rule_test:
      - alertname: ProglogPackBacklog
        eval_time: 20m
      - alertname: ProglogPackBacklog
        eval_time: 40m
        exp_alerts:
          - exp_labels: { job: proglog, instance: a, severity: warning }
            exp_annotations:
              summary: "a has 2GiB of segments that wait to be packed"
              description: "Packing is blocked or too slow, so the disk fills. `proglog backup status` shows the cause."
              runbook: docs/reference/incidents.md#archive-and-packs
          - exp_labels: { job: proglog, instance: b, severity: warning }
            exp_annotations:
              summary: "b has 1MiB of segments that wait to be packed"
              description: "Packing is blocked or too slow, so the disk fills. `proglog backup status` shows the cause."
              runbook: docs/reference/incidents.md#archive-and-packs
      - alertname: ProglogPacksDamaged
        eval_time: 40m
        exp_alerts:
          - exp_labels: { job: proglog, instance: a, severity: critical }
            exp_annotations:
              summary: "a has 2 missing or damaged packs"
              description: "A local pack is repaired if another node has it. A pack in the archive has no other copy. `proglog backup status` names the packs."
              runbook: docs/reference/incidents.md#archive-and-packs
      - alertname: ProglogErasureOverdue
        eval_time: 40m
        exp_alerts:
          - exp_labels: { job: proglog, instance: b, severity: warning }
            exp_annotations:
              summary: "b has not erased deleted records, 40m 0s after the deadline"
              description: "`proglog cluster pack` shows what blocks the erasure."
              runbook: docs/reference/incidents.md#archive-and-packs

  - name: the clock of a has jumped, and b evicts producers
    interval: 1m
    input_series:
      - series: 'proglog_clock_jump_seconds{job="proglog", instance="a"}'
        values: "86400x10"
      - series: 'proglog_clock_jump_seconds{job="proglog", instance="b"}'
        values: "0x10"
      - series: 'proglog_early_evictions_total{job="proglog", instance="a", bound="producer_requests"}'
        values: "0+1x10"
      - series: 'proglog_early_evictions_total{job="proglog", instance="b", bound="producer_histories"}'
        values: "0+1x10"
    alert_rule_test:
      - alertname: ProglogClockJumped
        eval_time: 10m
        exp_alerts:
          - exp_labels: { job: proglog, instance: a, severity: warning }
            exp_annotations:
              summary: "The clock of a is ahead of the trusted time"
              description: "Unless the cluster was down or idle for that long, correct the clock. Retention accepts the new time after a day."
              runbook: docs/reference/incidents.md#wrong-clocks
      - alertname: ProglogProducersEvicted
        eval_time: 10m
        exp_alerts:
          - exp_labels: {
              job: proglog,
              instance: b,
              bound: producer_histories,
              severity: warning,
            }
            exp_annotations:
              summary: "b forgets producers early"
              description: "Their retries may be stored twice. `proglog cluster usage` shows the limit. Make clients reuse their producers."
              runbook: docs/reference/nodes.md#shared-tables

  - name: a copy owns the archive of a, while the problem of b ends in time
    interval: 1m
    input_series:
      - series: 'proglog_archive_problem{job="proglog", instance="a", problem="archive_foreign"}'
        values: "1x10"
      - series: 'proglog_archive_problem{job="proglog", instance="b", problem="archive_missing"}'
        values: "0x7 1x3"
    alert_rule_test:
      - alertname: ProglogArchiveNeedsOperator
        eval_time: 10m
        exp_alerts:
          - exp_labels: {
              job: proglog,
              instance: a,
              problem: archive_foreign,
              severity: critical,
            }
            exp_annotations:
              summary: "The archive of proglog has the problem archive_foreign"
              description: "It does not end by itself. `proglog doctor` shows the cause and the command that resolves it."
              runbook: docs/reference/incidents.md#archive-and-packs

  - name: the archive fails for a, while b has a long backup interval and one failure
    interval: 1m
    input_series:
      - series: 'proglog_backup_lag_seconds{job="proglog", instance="a"}'
        values: "0+60x30"
      - series: 'proglog_backup_interval_seconds{job="proglog", instance="a"}'
        values: "10x30"
      - series: 'proglog_backup_lag_seconds{job="proglog", instance="b"}'
        values: "0+60x30"
      - series: 'proglog_backup_interval_seconds{job="proglog", instance="b"}'
        values: "3600x30"
      - series: 'proglog_archive_request_failures_total{job="proglog", instance="a", operation="put"}'
        values: "0+3x30"
      - series: 'proglog_archive_request_failures_total{job="proglog", instance="b", operation="get"}'
        values: "0x17 1x12"
    alert_rule_test:
      - alertname: ProglogBackupBehind
        eval_time: 20m
        exp_alerts:
          - exp_labels: { job: proglog, instance: a, severity: critical }
            exp_annotations:
              summary: "The backup of proglog is 20m 0s behind"
              description: "A restore would lack the newest records. `proglog backup status` shows the cause."
              runbook: docs/reference/incidents.md#archive-and-packs
      - alertname: ProglogArchiveFailing
        eval_time: 20m
        exp_alerts:
          - exp_labels: { job: proglog, instance: a, severity: warning }
            exp_annotations:
              summary: "Requests of a to the archive fail"
              description: "Old records cannot be read on this node. Repeat `proglog backup enable` to test the access of every node."
              runbook: docs/reference/incidents.md#archive-and-packs

  - name: a follower fails its test of the archive
    interval: 1m
    input_series:
      - series: 'proglog_archive_test_failing{job="proglog", instance="a"}'
        values: "0x30"
      - series: 'proglog_archive_test_failing{job="proglog", instance="b"}'
        values: "1x30"
    alert_rule_test:
      - alertname: ProglogArchiveFailing
        eval_time: 20m
        exp_alerts:
          - exp_labels: { job: proglog, instance: b, severity: warning }
            exp_annotations:
              summary: "Requests of b to the archive fail"
              description: "Old records cannot be read on this node. Repeat `proglog backup enable` to test the access of every node."
              runbook: docs/reference/incidents.md#archive-and-packs

  - name: a table and a quota are 80% full, and a dead letter cannot be written
    interval: 1m
    input_series:
      - series: 'proglog_table_entries{job="proglog", instance="a", table="logs"}'
        values: "80x10"
      - series: 'proglog_table_limit_entries{job="proglog", instance="a", table="logs"}'
        values: "100x10"
      - series: 'proglog_table_entries{job="proglog", instance="a", table="cursors"}'
        values: "79x10"
      - series: 'proglog_table_limit_entries{job="proglog", instance="a", table="cursors"}'
        values: "100x10"
      - series: 'proglog_table_subject_entries{job="proglog", instance="a", table="logs", subject="ci"}'
        values: "8x10"
      - series: 'proglog_table_subject_quota_entries{job="proglog", instance="a", table="logs", subject="ci"}'
        values: "10x10"
      - series: 'proglog_table_subject_entries{job="proglog", instance="a", table="logs", subject="shop"}'
        values: "72x10"
      - series: 'proglog_queue_unwritten_letters{job="proglog", instance="a", log="jobs", queue="mail"}'
        values: "1x10"
      - series: 'proglog_queue_unwritten_letters{job="proglog", instance="a", log="jobs", queue="audit"}'
        values: "0x10"
    alert_rule_test:
      - alertname: ProglogTableFilling
        eval_time: 6m
        exp_alerts:
          - exp_labels: { job: proglog, table: logs, severity: warning }
            exp_annotations:
              summary: "proglog uses 80% of its limit of partitions"
              description: "`proglog cluster usage` shows who holds the entries, and `proglog doctor` how to free them."
              runbook: docs/runbook.md#full-tables
      - alertname: ProglogQuotaFilling
        eval_time: 6m
        exp_alerts:
          - exp_labels: {
              job: proglog,
              table: logs,
              subject: ci,
              severity: warning,
            }
            exp_annotations:
              summary: "User ci uses 80% of its quota of partitions"
              description: "At the quota, its new entries are rejected. `proglog doctor` shows how to free entries, and `proglog access quotas set` changes the quota."
              runbook: docs/runbook.md#full-tables
      - alertname: ProglogDeadLettersUnwritten
        eval_time: 6m
        exp_alerts:
          - exp_labels: {
              job: proglog,
              log: jobs,
              queue: mail,
              severity: warning,
            }
            exp_annotations:
              summary: "Queue mail of topic jobs cannot write its dead jobs"
              description: "The jobs stay open until the cause is fixed. `proglog queues` shows it."
              runbook: docs/runbook.md#stuck-or-failing-jobs

  - name: a transaction stays open across a change of leader
    interval: 1m
    input_series:
      - series: 'proglog_transaction_oldest_age_seconds{job="proglog", instance="a"}'
        values: "0+60x6 0 0"
      - series: 'proglog_transaction_oldest_age_seconds{job="proglog", instance="b"}'
        values: "0x6 420 0"
    alert_rule_test:
      - alertname: ProglogTransactionOpen
        eval_time: 5m
      - alertname: ProglogTransactionOpen
        eval_time: 7m
        exp_alerts:
          - exp_labels: { job: proglog, severity: warning }
            exp_annotations:
              summary: "A transaction in proglog has been open for 7m 0s"
              description: "It delays readers and packing. `proglog cluster transactions` shows its ID and its owner."
              runbook: docs/runbook.md#open-transactions
      - alertname: ProglogTransactionOpen
        eval_time: 8m

  - name: a throttled queue is behind only if its backlog does not shrink
    interval: 1m
    input_series:
      - series: 'proglog_queue_throttled{job="proglog", log="jobs", queue="draining"}'
        values: "1x40"
      - series: 'proglog_queue_oldest_job_seconds{job="proglog", log="jobs", queue="draining"}'
        values: "1200x40"
      - series: 'proglog_queue_open_jobs{job="proglog", log="jobs", queue="draining"}'
        values: "1000-5x40"
      - series: 'proglog_queue_throttled{job="proglog", log="jobs", queue="growing"}'
        values: "1x40"
      - series: 'proglog_queue_oldest_job_seconds{job="proglog", log="jobs", queue="growing"}'
        values: "1200x40"
      - series: 'proglog_queue_open_jobs{job="proglog", log="jobs", queue="growing"}'
        values: "1000+5x40"
      - series: 'proglog_queue_throttled{job="proglog", log="jobs", queue="stuck"}'
        values: "1x40"
      - series: 'proglog_queue_oldest_job_seconds{job="proglog", log="jobs", queue="stuck"}'
        values: "1200x40"
      - series: 'proglog_queue_open_jobs{job="proglog", log="jobs", queue="stuck"}'
        values: "1000x40"
    promql_expr_test:
      - expr: count by (queue) (ALERTS{alertname="ProglogQueueBehind", alertstate="firing"})
        eval_time: 30m
        exp_samples:
          - labels: '{queue="growing"}'
            value: 1
          - labels: '{queue="stuck"}'
            value: 1

  - name: a paused queue alerts only when it holds back retention
    interval: 1m
    input_series:
      - series: 'proglog_queue_paused{job="proglog", log="jobs", queue="mail"}'
        values: "1x70"
      - series: 'proglog_queue_oldest_job_seconds{job="proglog", log="jobs", queue="mail"}'
        values: "1200x70"
      - series: 'proglog_queue_at_limit{job="proglog", log="jobs", queue="mail"}'
        values: "1x70"
      - series: 'proglog_queue_workers{job="proglog", log="jobs", queue="mail"}'
        values: "0x70"
      - series: 'proglog_queue_retention_held_seconds{job="proglog", log="jobs", queue="mail"}'
        values: "60x70"
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{queue="mail", alertstate="firing"})
        eval_time: 65m
        exp_samples:
          - labels: '{alertname="ProglogPausedQueueHoldsRetention"}'
            value: 1
    alert_rule_test:
      - alertname: ProglogPausedQueueHoldsRetention
        eval_time: 50m
        exp_alerts: []

  - name: a scrub may take longer than a task of the archive
    interval: 1m
    input_series:
      - series: 'proglog_task_pass_age_seconds{instance="a", task="segment_scrub"}'
        values: "259200x70"
      - series: 'proglog_task_pass_age_seconds{instance="a", task="pack_scrub"}'
        values: "2678400x70"
      - series: 'proglog_task_pass_age_seconds{instance="a", task="archive_sweep"}'
        values: "259200x70"
    alert_rule_test:
      - alertname: ProglogTaskPassOverdue
        eval_time: 50m
      - alertname: ProglogTaskPassOverdue
        eval_time: 65m
        exp_alerts:
          - exp_labels: { instance: a, task: pack_scrub, severity: warning }
            exp_annotations:
              summary: "a has not completed a pass of pack_scrub for 31d 0h 0m 0s"
              description: "A scrub needs a higher --scrub-rate. For a task of the archive, `proglog backup status` shows the cause."
              runbook: docs/reference/incidents.md#long-tasks
          - exp_labels: { instance: a, task: archive_sweep, severity: warning }
            exp_annotations:
              summary: "a has not completed a pass of archive_sweep for 3d 0h 0m 0s"
              description: "A scrub needs a higher --scrub-rate. For a task of the archive, `proglog backup status` shows the cause."
              runbook: docs/reference/incidents.md#long-tasks

  - name: one agent approaches its memory budget, and another exhausts it
    interval: 1m
    input_series:
      - series: 'process_resident_memory_bytes{job="proglog", instance="a"}'
        values: "80x9 95x10"
      - series: 'proglog_memory_budget_bytes{job="proglog", instance="a"}'
        values: "100x20"
      - series: 'proglog_memory_exhausted{job="proglog", instance="b"}'
        values: "0x9 1x10"
    promql_expr_test:
      - expr: count(ALERTS{alertname="ProglogMemoryLow", alertstate="firing"})
        eval_time: 16m
        exp_samples:
          - value: 2
    alert_rule_test:
      - alertname: ProglogMemoryLow
        eval_time: 9m
        exp_alerts: []

  - name: the event loop of one agent stays saturated, and that of another recovers
    interval: 1m
    input_series:
      - series: 'proglog_event_loop_saturated{job="proglog", instance="a"}'
        values: "0x4 1x10"
      - series: 'proglog_event_loop_saturated{job="proglog", instance="b"}'
        values: "0x8 1x2 0x3"
    alert_rule_test:
      - alertname: ProglogEventLoopSaturated
        eval_time: 11m
        exp_alerts:
          - exp_labels:
              severity: warning
              job: proglog
              instance: a
            exp_annotations:
              summary: "The event loop of a is nearly saturated"
              description: "Let producers send larger batches, move consumers to followers, or give the node a faster core of its own."
              runbook: docs/reference/nodes.md#cpu

  - name: summaries name the topic and the partition of a queue
    interval: 1m
    input_series:
      - series: proglog_queue_at_limit{job="proglog", instance="a", log="mail", queue="workers"}
        values: 1x60
      - series: proglog_queue_at_limit{job="proglog", instance="a", log="orders/1", queue="kafka/packers"}
        values: 1x60
    alert_rule_test:
      - eval_time: 1h
        alertname: ProglogQueueAtLimit
        exp_alerts:
          - exp_labels:
              job: proglog
              log: mail
              queue: workers
              severity: warning
            exp_annotations:
              summary: "Queue mail is at its limit of waiting jobs"
              description: "Too many jobs are delayed, failed or blocked by their key, so later jobs wait. They move to disk only once a worker has connected. `proglog queues jobs mail --queue workers` lists them."
              runbook: docs/runbook.md#stuck-or-failing-jobs
          - exp_labels:
              job: proglog
              log: orders/1
              queue: kafka/packers
              severity: warning
            exp_annotations:
              summary: "Share group packers of topic orders (partition 1) is at its limit of waiting jobs"
              description: "Too many jobs are delayed, failed or blocked by their key, so later jobs wait. They move to disk only once a worker has connected. `proglog queues jobs orders/1 --queue kafka/packers` lists them."
              runbook: docs/runbook.md#stuck-or-failing-jobs
