/** Tests that the commands that diagnose a cluster work without a leader. */
import assert from "node:assert/strict";
import { Cluster } from "./support/cluster.ts";
import { until, Workspace } from "./support/process.ts";

/** Each command with its exit code and a part of its output. */
const DIAGNOSES: readonly [command: string, code: number, output: RegExp][] = [
  [
    "status",
    0,
    /^down: .*proglog doctor.*\n.*\nNO LEADER FOUND, 1 of 3 voters reachable/,
  ],
  ["status --check", 1, /^down: 1 of 3 voters reachable, 2 needed/],
  ["cluster top --interval 10ms", 0, /NO LEADER/],
  ["cluster usage", 0, /^MEMORY OF/m],
  ["doctor history", 0, /no leader found: 1 of 3 voters/],
  ["backup status", 0, /^archive +none/m],
  ["cluster feature-level", 0, /level \d+/],
  ["cluster members", 0, /alive/],
  ["cluster servers", 0, /127\.0\.0\.1:/],
  ["doctor", 3, /^!! +the cluster: no leader found: 1 of 3 voters/],
];

Deno.test("the commands that diagnose work as soon as the majority is lost, and with expired access rules", () =>
  Workspace.use(async (workspace) => {
    const args = () => ["--access-max-age", "5s"];
    const cluster = await Cluster.start(workspace, { args });
    await cluster.run("users", "create", "shop");
    const leader = await cluster.leader();
    const run = (command: string) =>
      workspace.run([...command.split(" "), ...cluster.agent(leader).address]);
    const diagnose = async () => {
      for (const [command, code, output] of DIAGNOSES) {
        const result = await run(command);
        assert.match(result.stdout, output, `${command}: ${result.stderr}`);
        assert.equal(result.code, code, command);
      }
    };
    await Promise.all(
      cluster.others(leader).map((name) => cluster.agent(name).stop("SIGKILL")),
    );
    await diagnose();

    await until("the access rules expire", async () => {
      return /access rules/.test((await run("status --check")).stdout);
    });
    await diagnose();
    await Promise.all(
      ["consume", "get key", "cluster remove n9 --dry-run"].map(
        async (command) => {
          const { code, stderr } = await run(`${command} --timeout 5s`);
          assert.equal(code, 1, stderr);
          assert.doesNotMatch(stderr, /--consistency/);
        },
      ),
    );
  }));

Deno.test("status and doctor use another node if the first has lost its data in an outage", () =>
  Workspace.use(async (workspace) => {
    const cluster = await Cluster.start(workspace);
    const tokenFile = `${workspace.directory}/ops.token`;
    Deno.writeTextFileSync(
      tokenFile,
      await cluster.run("users", "create", "ops", "--grant", "admin:cluster"),
    );
    const [emptied, stopped, survivor] = cluster.names;
    const [first, last] = [emptied, survivor].map((name) =>
      cluster.agent(name).address
    );
    await Promise.all(
      [emptied, stopped].map((name) => cluster.agent(name).stop("SIGKILL")),
    );
    Deno.removeSync(cluster.dataDirectory(emptied), { recursive: true });
    await cluster.launch(emptied, ["--join", cluster.seed(survivor)]);
    const index = first.indexOf("--addr") + 1;
    const flags = first.with(index, `${first[index]},${last[index]}`);
    for (const credentials of [[], ["--token-file", tokenFile]]) {
      const run = (command: string) =>
        workspace.run([
          ...command.split(" "),
          ...flags,
          ...credentials,
          "--timeout",
          "2s",
        ]);
      const status = await run("status");
      assert.match(
        status.stdout,
        /NO LEADER FOUND, 1 of 3 voters reachable/,
        status.stdout + status.stderr,
      );
      assert.match(
        (await run("doctor")).stdout,
        /no leader found: 1 of 3 voters/,
      );
    }
  }));
