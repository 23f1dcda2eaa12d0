# A script written for the CLI of 0.1.0. Do not adapt it to later versions.
set -eu
export PROGLOG_LOG=shop/orders

proglog logs create shop/orders --retention-age 7d --label a=1,b=2 --json | jq -c '[.name, .retention_ms, .labels]'
proglog produce paid open
printf 'anna:7 plums\nben:2 pears' | proglog produce --key-separator : --header note=1,2
printf 'a\r\n' | proglog produce --delimiter '\n'
echo '{"value":"test","timestamp_ms":1767225600}' | proglog produce --json-input --json
proglog consume --format '%o|%k|%h|%S\n'

echo "# a filtered copy"
proglog consume --json -n 2 | jq -c '{offset,value}' | proglog produce --json-input --log default
proglog consume --log default

echo "# a reader"
proglog consume --cursor billing -n 2
proglog cursors reset billing --to earliest --json | jq -c '.cursors[] | [.from_offset, .to_offset]'

echo "# deletion"
proglog trim --before 5 --json | jq -c '[.done, .records]'
proglog consume --offset 0 2>/dev/null || echo "exit $?"
proglog backup all.backup --json | jq -c '[.logs, .records]'
proglog logs delete shop/orders --json | jq -c '[.done, .records]'
