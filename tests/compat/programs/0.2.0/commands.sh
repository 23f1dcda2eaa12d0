# A script written for what the CLI gained in 0.2.0. Do not adapt it to later versions.
set -eu
export PROGLOG_LOG=mail

proglog logs create mail --retention-age 2w --retention-bytes none --json | jq -c '[.retention_ms, .retention_bytes]'

echo "# input"
printf '\357\273\277a\r\nb\r\n' | proglog produce --key anna
echo '{"offset":0,"key":"YmVu","value":"Yw=="}' | proglog produce --json-base64
echo d | gzip | proglog produce 2>/dev/null || echo "exit $?"
proglog produce --delay 1h later
proglog consume --format '%o|%k|%v|%S\n'
proglog consume --key ben

echo "# a worker, which stops itself after the last job that is due"
mkfifo done
proglog work mail --exec 'read -r job; echo "$PROGLOG_RECORD_OFFSET $job" >>jobs; [ "$job" != c ] || echo >done' &
read -r _ <done
kill $!
wait $! || echo "exit $?"
cat jobs
proglog cursors list --json | jq -c '.queues[] | [.queue, .open, .dead]'

echo "# deletion"
proglog trim --before 999 2>/dev/null || echo "exit $?"
proglog backup all.backup >/dev/null
proglog logs delete mail --yes --json | jq -c '[.done, .records]'
proglog restore all.backup --log mail >/dev/null
proglog consume
