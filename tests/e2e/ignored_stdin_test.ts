/** Tests `produce VALUE` with the kinds of stdin that a shell gives it. */
import assert from "node:assert/strict";
import { TestCluster } from "../cli/support/cluster.ts";
import { program } from "./support/process.ts";

Deno.test("produce warns about ignored stdin, and does not read that of a loop", async () => {
  await using cluster = await TestCluster.start();
  Deno.writeTextFileSync(`${cluster.directory}/file`, "a 1\nb 2\n");
  const warning = /stdin is ignored.*`proglog produce --topic orders`/;
  const loop = 'while read -r line; do "$@" produce "$line"; done';
  const rows: [script: string, stderr: RegExp][] = [
    ['"$@" produce orders < file', warning],
    ['cat file | "$@" produce orders', warning],
    [`${loop} < file`, /^$/],
    [`cat file | ${loop}`, /^$/],
  ];
  for (const [script, expected] of rows) {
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
    assert.equal(code, 0, script);
  }
  assert.deepEqual(await cluster.values("default"), [
    "orders",
    "orders",
    "a 1",
    "b 2",
    "a 1",
    "b 2",
  ]);
});
