# A script written for what the CLI gained in 0.8.0. Do not adapt it to later versions.
set -eu

echo "# jobs with IDs"
proglog queues set mail --max-attempts 2 --max-running 1 --result-ttl 7d >/dev/null
for _ in first second; do
  proglog produce --topic mail --job-id order-1 '{"to":"anna"}' >/dev/null
done
printf '{"id":"order-1"}\n{"id":"order-2"}\n' |
  proglog produce --topic mail --job-id-field id >/dev/null
proglog consume --topic mail
proglog queues show --topic mail --id order-1 --json | jq -c '[.id, .state]'
proglog queues discard --topic mail --id order-2 --drop --yes >/dev/null
proglog queues show --topic mail --id order-2 --wait 30s >/dev/null 2>&1 || echo "exit $?"

echo "# schedules"
proglog queues schedule mail leap report --cron '30 2 29 2 *' --time-zone Europe/Berlin >/dev/null
proglog queues schedule mail --json | jq -c '[.schedules[] | [.id, .cron, .time_zone]]'

echo "# group settings"
proglog groups set senders share.delivery.count.limit=3 --json | jq -c .configs

echo "# grouped commands"
proglog cluster feature-level show --json | jq -c '.level >= 14'
