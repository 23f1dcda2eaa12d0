# A script written from the manual of 0.9.0. Do not adapt it to later versions.
set -eu

echo "# the first steps"
proglog produce zero one two three
proglog consume --offset 3
proglog consume --offset 3 --consistency local

echo "# topics"
proglog topics create users --partitions 3 --compact >/dev/null
proglog produce --topic users --key anna '{"plums":7}' >/dev/null
proglog get --topic users anna
proglog topics create copies >/dev/null
proglog consume --topic users --json | proglog produce --topic copies --json-input >/dev/null
proglog consume --topic copies --format '%k %v\n'

echo "# groups"
proglog consume --group billing --count 2
proglog consume --group billing --count 1
proglog groups reset billing --topic default --to earliest --yes >/dev/null
proglog consume --group billing --count 1

echo "# jobs"
proglog queues set mail --max-attempts 1 >/dev/null
proglog produce --topic mail --job-id order-1 '{"to":"anna"}' >/dev/null
proglog queues discard --topic mail --id order-1 --yes >/dev/null
proglog queues show --topic mail --id order-1 --json | jq -c '[.id, .state]'
proglog queues retry --topic mail --id order-1 >/dev/null
proglog queues show --topic mail --id order-1 --json | jq -c '[.id, .state]'

echo "# deletion"
proglog topics delete copies --dry-run --json | jq -c '[.done, .records]'
proglog topics delete copies --yes >/dev/null
proglog topics list --json | jq -c '[.topics[].name]'
