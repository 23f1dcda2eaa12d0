# A script written for what the CLI gained in 0.7.0. Do not adapt it to later versions.
set -eu

echo "# idempotency keys"
proglog logs create jobs >/dev/null
for _ in first second; do
  proglog produce --log jobs --idempotency-key order-42 ship --json | jq -c '[.offset, .duplicate]'
done
proglog consume --log jobs

echo "# access"
proglog users create shop --grant consume:jobs >shop.token
proglog consume --log jobs --token-file shop.token
proglog produce --log jobs --token-file shop.token denied 2>/dev/null || echo "exit $?"
proglog access roles create writers --grant 'produce:jobs' >/dev/null
proglog access roles assign writers shop >/dev/null
proglog produce --log jobs --token-file shop.token allowed
proglog access deny role:writers consume:jobs >/dev/null
proglog access explain shop consume:jobs >/dev/null || echo "exit $?"
proglog access export >access.txt
proglog access apply access.txt >/dev/null
proglog users disable shop >/dev/null
proglog produce --log jobs --token-file shop.token disabled 2>/dev/null || echo "exit $?"

echo "# relative resets"
proglog topics create orders >/dev/null
proglog produce --topic orders a b c >/dev/null
proglog groups reset billing --topic orders --to latest >/dev/null
proglog groups reset billing --topic orders --by -2 >/dev/null
proglog cursors --log orders --json | jq -c '[.cursors[] | [.cursor, .next_offset]]'
