/** Tests `produce VALUE` with the kinds of stdin that a shell gives it. */
import assert from "node:assert/strict";
import { TestCluster } from "../cli/support/cluster.ts";
import { program } from "./support/process.ts";

Deno.test("produce reports ignored stdin, does not read that of a loop, and stores no log's name instead", async () => {
  await using cluster = await TestCluster.start();
  Deno.writeTextFileSync(`${cluster.directory}/file`, "a 1\nb 2\n");
  const warning = /stdin is ignored.*`proglog produce --topic orders`/;
  const loop =
    'while read -r line; do "$@" produce --topic default "$line"; done';
  const run = async (script: string, expected: RegExp, expectedCode = 0) => {
    const { code, stderr } = await new Deno.Command("sh", {
      args: ["-c", script, "sh", ...program()],
      cwd: cluster.directory,
      stdin: "null",
      env: {
        PROGLOG_CONFIG_DIR: cluster.directory,
        PROGLOG_ADDR: cluster.address,
        PROGLOG_INSECURE: "true",
      },
    }).output();
    assert.match(new TextDecoder().decode(stderr), expected, script);
    assert.equal(code, expectedCode, script);
  };
  await run('"$@" produce orders < file', warning);
  await run('cat file | "$@" produce orders', warning);
  await run(`${loop} < file`, /^$/);
  await run(`cat file | ${loop}`, /^$/);

  await run('"$@" topics create orders', /^$/);
  for (
    const script of [
      '"$@" produce orders',
      'cat file | "$@" produce orders',
      'f() { "$@" produce orders && :; }; cat file | f "$@"',
    ]
  ) await run(script, /it names a topic.*--topic orders/, 1);
  assert.deepEqual(await cluster.values("default"), [
    "orders",
    "orders",
    "a 1",
    "b 2",
    "a 1",
    "b 2",
  ]);
});
