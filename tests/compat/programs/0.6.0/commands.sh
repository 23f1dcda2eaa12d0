# A script written for what the CLI gained in 0.6.0. Do not adapt it to later versions.
set -eu

echo "# topics"
proglog topics create orders --partitions 2 >/dev/null
printf 'anna:1\nben:2\ncarl:3\n' | proglog produce --topic orders --key-separator : >/dev/null
proglog consume --topic orders --json | jq -c '[.key, .partition, .offset, .value]' | sort
proglog topics grow orders --partitions 3 >/dev/null
proglog topics set orders --retention-age 7d >/dev/null
proglog topics describe orders --json | jq -c '[.name, (.partitions | length), .configs]'

echo "# groups"
proglog groups reset billing --topic orders --to earliest >/dev/null
proglog groups describe billing --json | jq -c '[.name, .state, (.partitions | length)]'
proglog groups delete billing >/dev/null
proglog groups --json | jq -c .groups

echo "# transactions"
proglog logs create anna >/dev/null
proglog logs create ben >/dev/null
echo '{"appends": [
  {"log": "anna", "records": ["-10"], "expectNextOffset": 0},
  {"log": "ben", "records": [{"key": "anna", "value": "+10"}]}
]}' >transfer.json
proglog transact transfer.json
proglog transact transfer.json 2>/dev/null || echo "exit $?"
proglog consume --log anna --cursor audit --count 1 --exec 'tr 1 2' --to ben
proglog consume --log ben
proglog transactions list --json | jq -c .transactions

echo "# deletion"
proglog topics delete orders >/dev/null
proglog topics describe orders 2>/dev/null || echo "exit $?"
