# A script written for what the CLI gained in 0.3.0 to 0.5.0. Do not adapt it to later
# versions.
set -eu

call() {
  curl -sS --fail-with-body --cacert "$CONFIG_DIR/ca.pem" --cert "$CONFIG_DIR/root-client.pem" \
    --key "$CONFIG_DIR/root-client-key.pem" "https://$PROGLOG_ADDR/proglog.v1.$1" -d "$2"
}

# types OBJECT KEY...: prints the JSON type of each key.
types() {
  object=$1
  shift
  jq -r "$object"' | [.[$ARGS.positional[]] | type] | join(" ")' --args "$@"
}

echo "# a pin on a new cluster"
proglog feature-level pin 2 --json | jq -c '[.pinned_level]'
proglog logs create users --compact 2>/dev/null || echo "exit $?"
proglog feature-level unpin --json | jq -c '[.pinned_level]'
proglog feature-level --json | types . level min_version nodes

echo "# compaction"
proglog logs create users --compact --tombstone-age 1h >/dev/null
printf 'anna:1\nben:1\nanna:2\ncarl:1\n' | proglog produce --log users --key-separator :
proglog produce --log users --key ben --tombstone
proglog get anna --log users
proglog get ben --log users 2>/dev/null || echo "exit $?"
proglog storage pack >/dev/null
proglog consume --log users --json | jq -c '[.offset, .key, .value, .tombstone]'

echo "# jobs"
proglog logs create mail >/dev/null
proglog produce --log mail --delay 1h first second
proglog produce --log mail now
mkfifo done
proglog work mail --exec 'echo >done' &
read -r _ <done
kill $!
wait $! || echo "exit $?"
proglog queues jobs mail --json | jq -c '.jobs[] | [.offset, .state]'
proglog queues retry mail 0 >/dev/null
proglog queues show mail 0 --json | jq -c '[.offset, .state, .attempts]'
proglog queues discard mail 1 --yes >/dev/null
proglog queues --json | jq -c '.queues[] | [.log, .queue, .open]'

echo "# topics"
call Topics/Create '{"name":"orders","partition_count":2}' | jq -c '[.name, .partitionCount]'
proglog produce --log orders/1 second
proglog backup orders.backup --log orders --json | jq -c '[.logs, .records]'
proglog logs delete orders --yes 2>/dev/null || echo "exit $?"
proglog logs delete orders --topic --yes >/dev/null
proglog restore orders.backup --log orders=again >/dev/null
call Topics/Describe '{"name":"again"}' | jq -c '[.name, .partitionCount]'
proglog consume --log again/1

echo "# the archive"
mkdir archive
proglog storage enable --archive "file://$PWD/archive" >/dev/null 2>&1
proglog storage set --backup-every 1s --archive-keep 7d --json |
  jq -c '[.backup_interval_ms, .archive_keep_ms, .erase_within_ms]'
proglog storage pack >/dev/null
proglog storage verify --deep --json >verify.json
jq -c '[.problem_count, .problems]' verify.json
types . pack_count restore_point_count tail_count size_bytes restorable_from_ms restorable_to_ms <verify.json
proglog storage --json >storage.json
types . archive settings leader nodes findings <storage.json
types .archive url endpoint region <storage.json
types '.nodes[0].storage' manifest_name manifest_index is_current pack_count local_pack_bytes archived_bytes \
  source_bytes unmoved_bytes segment_bytes backlog_bytes damaged_pack_count damaged_packs running_job error \
  is_blocked_by_feature_level erasure_index is_erased erasure_deadline_ms written_bytes <storage.json
types '.nodes[0].storage.backup' backed_up_index pending_entries lag_ms restore_point_count \
  restorable_from_ms restorable_to_ms error <storage.json
proglog restore "file://$PWD/archive" --data-dir restored --json >restore.json
jq -c '[.restored, .logs, .cursors]' restore.json
types . directory source_cluster_id cluster_id node_id index time_ms pack_bytes <restore.json
