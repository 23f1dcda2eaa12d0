/** Tests that a command refuses oversized input early, and advises only what helps. */
import assert from "node:assert/strict";
import { parseTransaction } from "../../cli/commands/transactions/transaction_json.ts";
import { REQUEST_RECORDS_MAX } from "../../net/rpc/wire_codec.ts";
import { TestCluster } from "./support/cluster.ts";

Deno.test("parseTransaction() counts records and JSON elements before it builds them", () => {
  // These records are invalid, so building any of them would be another error.
  const parse = (count: number) => () =>
    parseTransaction(
      new TextEncoder().encode(
        `{"appends":[{"topic":"a","records":[${"1,".repeat(count)}1]}]}`,
      ),
      { warn: assert.fail },
    );
  assert.throws(parse(1), { code: "invalid_argument" });
  const code = "too_large";
  assert.throws(parse(REQUEST_RECORDS_MAX), { code, message: /records/ });
  assert.throws(parse(3_000_000), { code, message: /JSON elements/ });
});

Deno.test("the refusal of large input names only an option that changes its limit", async () => {
  await using cluster = await TestCluster.start();
  const file = `${cluster.directory}/large`;
  const rows: [line: string, mebibytes: number, options: string[]][] = [
    ["produce --file", 2, ["--message-bytes-max"]],
    ["produce --file", 40, []],
    ["produce --idempotency-key k --file", 5, []],
    ["transact", 40, []],
    ["access apply", 300, []],
    ["topics list --config-file", 2, []],
  ];
  Deno.writeTextFileSync(file, "");
  for (const [line, mebibytes, options] of rows) {
    Deno.truncateSync(file, mebibytes * 2 ** 20);
    const { code, err } = await cluster.run([...line.split(" "), file]);
    assert.equal(code, 1, line);
    assert.deepEqual(err.match(/--[\w-]+|permissions/g) ?? [], options, err);
  }
});

Deno.test("config check lists a bounded number of unknown keys", async () => {
  await using cluster = await TestCluster.start();
  const file = `${cluster.directory}/many.yaml`;
  const lines = Array.from({ length: 20_000 }, (_, n) => `key${n}: 1\n`);
  Deno.writeTextFileSync(file, lines.join(""));
  const { code, out, err } = await cluster.run(["config", "check", file]);
  assert.equal(code, 1);
  assert.equal((out + err).match(/unknown key/g)?.length, 100);
});
