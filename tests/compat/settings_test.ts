/** Tests agent settings whose meaning has changed since version 0.1.0. */
import assert from "node:assert/strict";
import { until, Workspace } from "../e2e/support/process.ts";
import { testWithRelease } from "./support/released_program.ts";

testWithRelease(
  "0.1.0",
  "logs set --dry-run shows what an upgrade from 0.1.0 will delete",
  ({ program }) =>
    Workspace.use(async (workspace) => {
      const args = ["--retention-age", "1ms"];
      const old = await workspace.agent({ program, args });
      await workspace.run(["produce", "a", "b", "c", ...old.address]);
      const dryRun = ["logs", "set", "default", "--dry-run"];
      const before = await workspace.run([...dryRun, ...old.address]);
      assert.match(
        before.stdout,
        /^would apply the retention limits of log default\nno record is left in default\nwould delete 3 records/,
      );
      const kept = await workspace.run(["consume", ...old.address]);
      assert.equal(kept.stdout, "a\nb\nc\n");
      await old.stop("SIGTERM");

      const agent = await workspace.agent({ args });
      await until("retention has deleted the records", async () => {
        const describe = [
          "logs",
          "describe",
          "default",
          "--json",
          ...agent.address,
        ];
        return JSON.parse((await workspace.run(describe)).stdout)
          .lowest_offset === 3;
      });
      const after = await workspace.run([
        ...dryRun,
        "--json",
        ...agent.address,
      ]);
      assert.partialDeepStrictEqual(JSON.parse(after.stdout), {
        done: false,
        records: 0,
      });
    }),
);

Deno.test("an agent with a retention of 0 starts, keeps everything and warns", () =>
  Workspace.use(async (workspace) => {
    const agent = await workspace.agent({
      args: ["--retention-bytes", "0"],
      env: { PROGLOG_RETENTION_AGE: "0s" },
    });
    for (const flag of ["--retention-bytes", "--retention-age"]) {
      assert.match(
        agent.log,
        new RegExp(`warn +${flag} is 0, which means no limit`),
      );
    }
    await workspace.run([
      "produce",
      "--batch",
      "1",
      "a",
      "b",
      "c",
      ...agent.address,
    ]);
    // The dry run applies the rule that the agent applies every few seconds.
    const dryRun = ["logs", "set", "default", "--dry-run", "--json"];
    const { stdout } = await workspace.run([...dryRun, ...agent.address]);
    assert.partialDeepStrictEqual(JSON.parse(stdout), {
      records: 0,
      log: { lowest_offset: 0, next_offset: 3 },
    });
    const file = workspace.path("zero.yaml");
    await Deno.writeTextFile(file, "retention-bytes: 0\nretention-age: 0\n");
    const check = await workspace.run(["config", "check", file]);
    assert.equal(check.code, 0, check.stderr);
  }));

testWithRelease(
  "0.1.0",
  "an agent opens a data directory that 0.1.0 created from an unexpanded path",
  ({ program }) =>
    Workspace.use(async (workspace) => {
      const dataDirectory = workspace.path("${HOME}/data");
      const old = await workspace.agent({ program, dataDirectory });
      await workspace.run(["produce", "kept", ...old.address]);
      await old.stop("SIGTERM");
      const agent = await workspace.agent({ dataDirectory });
      assert.match(
        agent.log,
        /warn +--data-dir has \$\{HOME\}.*; using the existing directory/,
      );
      const { stdout } = await workspace.run(["consume", ...agent.address]);
      assert.equal(stdout, "kept\n");
    }),
);
