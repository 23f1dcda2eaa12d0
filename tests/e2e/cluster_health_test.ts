/**
 * Tests what `status`, `health`, `drain` and `doctor` report as a cluster loses
 * nodes.
 */
import assert from "node:assert/strict";
import { Cluster } from "./support/cluster.ts";
import { clusterClient } from "./support/cluster_client.ts";
import { Load } from "./support/load.ts";
import { until, Workspace } from "./support/process.ts";

Deno.test("status, health and drain work on a cluster that loses nodes", async (t) => {
  await Workspace.use(async (workspace) => {
    const cluster = await Cluster.start(workspace);

    await t.step(
      "status and health report a lost node, a lost majority and the recovery",
      async () => {
        const run = (...args: string[]) =>
          workspace.run([...args, ...cluster.addresses]);
        const healthy = await run(
          "status",
          "--check",
          "--wait",
          "--timeout",
          "60s",
        );
        assert.equal(healthy.code, 0, healthy.stdout + healthy.stderr);
        assert.match(healthy.stdout, /^healthy: 3 of 3 voters reachable/);
        const leader = await cluster.leader();
        await cluster.run("topics", "create", "orders/eu");
        await cluster.run("produce", "x", "--log", "orders/eu");
        const status = await run("status");
        assert.match(status.stdout, /^healthy\n/);
        assert.match(
          status.stdout,
          new RegExp(`led by ${leader} for .*, term `),
        );
        assert.match(
          status.stdout,
          /^3 of 3 voters up, tolerates 1 more failure$/m,
        );
        assert.match(status.stdout, /^orders\/eu +1 +1 /m);
        const widest = Math.max(
          ...status.stdout.split("\n").map((line) => line.length),
        );
        assert.ok(widest <= 80, `${widest} columns:\n${status.stdout}`);
        const json = JSON.parse((await run("status", "--json")).stdout);
        assert.equal(json.leader, leader);
        assert.deepEqual(json.findings, []);

        const [first = "", second = ""] = cluster.others(leader);
        const { address } = cluster.agent(first);
        const watcher = workspace.spawn([
          "status",
          "--check",
          "--watch",
          ...address,
        ]);
        let watched = "";
        const reading = (async () => {
          const texts = watcher.stdout.pipeThrough(new TextDecoderStream());
          for await (const text of texts) watched += text;
        })();
        await until(
          "status --check --watch reports a healthy cluster",
          () => watched.startsWith("healthy: "),
        );
        await cluster.agent(first).stop("SIGKILL");
        await until("health reports the killed node", async () => {
          const { code, stdout } = await run("status", "--check");
          return code === 3 && stdout.includes(`${first}: is unreachable`);
        });
        assert.match(
          (await run("status")).stdout,
          new RegExp(`^needs attention: .*proglog doctor[^]*${first} .* \\?`),
        );
        await until("servers lists the killed node as failed", async () => {
          const { stdout } = await run("cluster", "servers");
          return new RegExp(`^${first}  .*  FAILED$`, "m").test(stdout);
        });
        const missed = `${first}: is unreachable`;
        await until(
          "the watcher that was connected to the killed node reports it too",
          () => watched.includes(missed),
        );
        assert.doesNotMatch(watched, /^down: /m);
        watcher.kill("SIGTERM");
        await Promise.all([reading, watcher.stderr.cancel(), watcher.status]);

        await cluster.agent(second).stop("SIGKILL");
        await until("health reports the lost majority", async () => {
          const { code, stdout } = await run("status", "--check");
          return code === 1 &&
            /1 of 3 voters reachable, 2 needed/.test(stdout);
        });
        assert.match((await run("status")).stdout, /NO LEADER/);

        const waiting = run("status", "--check", "--wait", "--timeout", "120s");
        await Promise.all([cluster.launch(first), cluster.launch(second)]);
        const { code, stdout } = await waiting;
        assert.equal(code, 0, stdout);
      },
    );

    await t.step(
      "draining and restarting each node in turn causes no client errors",
      async () => {
        const load = new Load(cluster);
        for (const name of cluster.names) {
          await load.untilAcknowledged(20);
          const { address } = cluster.agent(name);
          const drained = await workspace.run(["cluster", "drain", ...address]);
          assert.equal(drained.stdout, `${name} is drained\n`);
          assert.equal(drained.stderr, "");
          assert.notEqual(await cluster.leader(), name);
          const { code, stdout } = await workspace.run([
            "status",
            "--check",
            ...address,
          ]);
          assert.equal(code, 3, "a drained node must be reported as degraded");
          assert.match(stdout, /is out of service/);
          await cluster.agent(name).stop("SIGTERM");
          await cluster.launch(name);
          await cluster.untilVoters(cluster.names);
        }
        await load.check();
      },
    );

    await t.step(
      "drain and transfer-leader take a stopped node into account",
      async () => {
        const leader = await cluster.leader();
        const stopped = cluster.names.find((name) => name !== leader)!;
        await cluster.agent(stopped).stop("SIGTERM");
        const { address } = cluster.agent(leader);
        const runOnLeader = (line: string) =>
          workspace.run(["cluster", ...line.split(" "), ...address]);
        const transfer = await runOnLeader(
          `transfer-leader --to ${stopped}`,
        );
        assert.equal(transfer.code, 1);
        assert.match(transfer.stderr, /: it is down/);
        for (const line of [
          "drain --dry-run",
          "drain",
          "drain --force",
        ]) {
          const { code, stderr } = await runOnLeader(line);
          assert.equal(code, 1, line);
          assert.match(stderr, /only 1 of 3 voters can be reached/);
        }
        await using client = clusterClient(cluster, { names: [leader] });
        await assert.rejects(client.drain(), { code: "invalid_argument" });
        assert.deepEqual((await client.status()).failedChecks, []);
      },
    );
  });
});

Deno.test("doctor passes on a healthy cluster and reports a node that is down", async () => {
  await Workspace.use(async (workspace) => {
    const cluster = await Cluster.start(workspace, { count: 2 });
    const run = () =>
      workspace.run([
        "doctor",
        "--json",
        "--dir",
        workspace.directory,
        ...cluster.addresses,
      ]);
    const diagnoses = async () => {
      const { stdout, code } = await run();
      const all: { ok: boolean; what: string; remedy?: string }[] =
        JSON.parse(stdout).diagnoses;
      // Ignore the sync latency check, which depends on the test machine.
      const bad = all.filter(({ ok, what }) => !ok && !what.includes("a sync"));
      return { all, bad, code };
    };
    await until("doctor finds no problems", async () => {
      const { bad } = await diagnoses();
      return bad.length === 0;
    });
    const { all } = await diagnoses();
    for (
      const what of [
        /^certificate ca.pem/,
        /^the clock of node-2 agrees with the local clock/,
      ]
    ) {
      assert.ok(all.some((diagnosis) => what.test(diagnosis.what)), `${what}`);
    }
    await cluster.agent("node-2").stop("SIGKILL");
    const { bad, code } = await diagnoses();
    assert.equal(code, 3);
    const named = bad.filter(({ what }) => /^node-2|port of node-2/.test(what));
    assert.equal(named.length, 1, JSON.stringify(named));
    assert.match(named[0].what, /^node-2: is unreachable at 127/);
    assert.match(named[0].remedy ?? "", /^Start it again/);
  });
});

Deno.test("health reports down and exits with 1 if no agent responds", async () => {
  await Workspace.use(async (workspace) => {
    const args = ["status", "--check", "--wait", "--timeout", "1s"];
    const port = ["--addr", "127.0.0.1:1"];
    const { code, stdout } = await workspace.run([...args, ...port]);
    assert.equal(code, 1);
    assert.match(stdout, /^down: /);
  });
});
