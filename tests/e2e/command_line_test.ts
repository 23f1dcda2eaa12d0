/**
 * Tests the everyday CLI commands against a single agent process: output
 * formats, pipes, signals, error messages and exit codes.
 */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import type {
  FailoverResult,
  LoadResult,
} from "../../cli/commands/bench/load.ts";
import { parseLoad } from "../bench/load_json.ts";
import { LINUX, testWith } from "../support/requirements.ts";
import { until, Workspace } from "./support/process.ts";

Deno.test("produce and consume support arguments, lines, keys, JSON and raw output", async () => {
  await Workspace.use(async (workspace) => {
    const { address } = await workspace.agent();
    const run = (args: string[], stdin?: Uint8Array | string) =>
      workspace.run(
        [...args, ...address],
        stdin === undefined ? {} : { stdin },
      );

    assert.equal((await run(["produce", "hello", "world"])).stdout, "0..1\n");
    assert.equal((await run(["produce"], "three\nfour\n")).stdout, "2..3\n");
    assert.equal(
      (await run(["produce", "--batch", "1", "--json"], "five\n\n")).stdout,
      '{"offset":4,"count":1}\n{"offset":5,"count":1}\n',
    );
    assert.equal(
      (await run(["consume"])).stdout,
      "hello\nworld\nthree\nfour\nfive\n\n",
    );
    assert.equal((await run(["consume", "--offset", "-2"])).stdout, "five\n\n");
    assert.equal(
      (await run(["consume", "--offset", "1", "--count", "2"])).stdout,
      "world\nthree\n",
    );
    assert.equal((await run(["consume", "--offset", "latest"])).stdout, "");
    assert.equal(
      (await run(["consume", "--raw", "--count", "2"])).stdout,
      "helloworld",
    );

    await run(["produce", "--key", "k", "keyed"]);
    const output = (await run(["consume", "--offset", "6", "--json"])).stdout;
    const { append_time_ms: timeMs, ...record } = JSON.parse(output);
    assert.deepEqual(record, { offset: 6, key: "k", value: "keyed" });
    assert.ok(Math.abs(Date.now() - timeMs) < 60_000);
    const copied = await run(["produce", "--json-input"], output);
    assert.equal(copied.stdout, "7\n", copied.stderr);
    const copy = (await run(["consume", "--offset", "7", "--json"])).stdout;
    assert.deepEqual(
      { ...JSON.parse(copy), offset: 6, append_time_ms: timeMs },
      JSON.parse(output),
    );
  }, { commands: "process" });
});

Deno.test("consume --key prints only the records with that exact key, in every format", () =>
  Workspace.use(async (workspace) => {
    const { address } = await workspace.agent();
    const input = "anna:1\nbob:2\nanna2:3\nanna:4\nno key\nänna:5\nanna:6\n";
    const produce = ["produce", "--key-separator", ":", ...address];
    await workspace.run(produce, { stdin: input });
    const consumeKey = async (key: string, ...args: string[]) => {
      const command = ["consume", "--key", key, ...args, ...address];
      return (await workspace.run(command)).stdout;
    };
    assert.equal(await consumeKey("anna"), "1\n4\n6\n");
    assert.equal(await consumeKey("änna"), "5\n");
    // An empty key is probably an unset variable.
    const empty = await workspace.run(["consume", "--key", "", ...address]);
    assert.equal(empty.code, 2);
    assert.equal(await consumeKey("carl"), "");
    assert.equal(
      await consumeKey("anna", "--count", "2", "--follow"),
      "1\n4\n",
    );
    assert.equal(
      await consumeKey("anna", "--offset", "1", "--count", "1"),
      "4\n",
    );
    assert.equal(
      await consumeKey("anna", "--format", "%o=%v "),
      "0=1 3=4 6=6 ",
    );
    const json = (await consumeKey("anna", "--json")).trim().split("\n");
    assert.deepEqual(json.map((line) => JSON.parse(line).offset), [0, 3, 6]);
    const rows = (await consumeKey("anna", "--table")).trim().split("\n");
    assert.equal(rows.filter((row) => / anna +\d$/.test(row)).length, 3);
  }));

Deno.test("consume exits quietly on a closed pipe, and --follow exits on SIGINT", async () => {
  await Workspace.use(async (workspace) => {
    const { address } = await workspace.agent();
    const input = Array.from({ length: 200_000 }, (_, n) => `line ${n}`);
    await workspace.run(["produce", ...address], { stdin: input.join("\n") });

    const consumer = workspace.spawn(["consume", ...address]);
    const reader = consumer.stdout.getReader();
    await reader.read();
    await reader.cancel();
    const [status, stderr] = await Promise.all([
      consumer.status,
      new Response(consumer.stderr).text(),
    ]);
    assert.equal(stderr, "");
    assert.equal(status.code, 0);

    const follower = workspace.spawn([
      "consume",
      "--offset",
      "latest",
      "--follow",
      ...address,
    ]);
    const lines = follower.stdout.getReader();
    let hasRead = false;
    const first = lines.read().finally(() => hasRead = true);
    await until("the follower sees a new record", async () => {
      await workspace.run(["produce", "live", ...address]);
      return hasRead;
    });
    assert.match(new TextDecoder().decode((await first).value), /^live\n/);
    follower.kill("SIGINT");
    await lines.cancel();
    assert.equal((await follower.status).code, 0);
    await follower.stderr.cancel();
  });
});

testWith(
  LINUX,
  "consume --follow exits when its reader closes the pipe, even if the log is idle",
  () =>
    Workspace.use(async (workspace) => {
      const { address } = await workspace.agent();
      await workspace.run(["produce", "one", ...address]);
      const follower = workspace.spawn(["consume", "--follow", ...address]);
      const reader = follower.stdout.getReader();
      assert.equal(
        new TextDecoder().decode((await reader.read()).value),
        "one\n",
      );
      await reader.cancel();
      const [{ code }, stderr] = await Promise.all([
        follower.status,
        new Response(follower.stderr).text(),
      ]);
      assert.deepEqual([code, stderr], [0, ""]);
    }),
);

Deno.test("a consumer that waits at the end of the log costs no measurable CPU (reference defect 15)", async () => {
  await Workspace.use(async (workspace) => {
    const agent = await workspace.agent();
    await workspace.run(["produce", "x", ...agent.address]);
    const follower = workspace.spawn(["consume", "--follow", ...agent.address]);
    const reader = follower.stdout.getReader();
    await reader.read();
    const before = cpuMs(agent.pid);
    await new Promise((resolve) => setTimeout(resolve, 2_000));
    const used = cpuMs(agent.pid) - before;
    // A busy loop would use most of the two seconds.
    assert.ok(used <= 300, `the agent used ${used} ms of CPU in 2 s`);
    follower.kill("SIGTERM");
    await reader.cancel();
    await follower.stderr.cancel();
    await follower.status;
  });
});

Deno.test("common mistakes produce an actionable error and the right exit code", async () => {
  await Workspace.use(async (workspace) => {
    const agent = await workspace.agent();
    const { address } = agent;
    const nobody = [
      "--tls-cert-file",
      workspace.path("config/nobody-client.pem"),
      "--tls-key-file",
      workspace.path("config/nobody-client-key.pem"),
    ];
    const cases: {
      name: string;
      args: string[];
      code: number;
      expected: RegExp;
      env?: Record<string, string>;
    }[] = [
      {
        name: "no agent",
        args: ["produce", "x", "--addr", "127.0.0.1:1", "--timeout", "300ms"],
        code: 1,
        expected: /refused.*Start an agent with `proglog agent`/,
      },
      {
        name: "no certificates",
        args: ["cluster", "servers", ...address],
        env: { CONFIG_DIR: workspace.path("nowhere") },
        code: 1,
        expected: /proglog certs init/,
      },
      {
        name: "bad flag",
        args: ["produce", "--frob"],
        code: 2,
        expected: /--frob.*See `proglog produce --help`/,
      },
      {
        name: "bad offset",
        args: ["consume", "--offset", "soon", ...address],
        code: 2,
        expected: /Invalid offset "soon"/,
      },
      {
        name: "offset outside the log",
        args: ["consume", "--offset", "5", ...address],
        code: 1,
        expected: /offset out of range: 5 .*next offset is 0.*earliest/,
      },
      {
        name: "not permitted",
        args: ["produce", "x", ...nobody, ...address],
        code: 1,
        expected: /nobody not permitted to produce to default.*access grant/,
      },
      {
        name: "unknown log",
        args: ["consume", "--log", "orders", ...address],
        code: 1,
        expected:
          /There is no topic "orders"\. .*`proglog topics create .*NAME`/,
      },
      {
        name: "bad JSON input",
        args: ["produce", "--json-input", ...address],
        code: 1,
        expected: /Cannot read line 1: it is not JSON/,
      },
      {
        name: "second agent on one directory",
        args: [
          "agent",
          "--data-dir",
          workspace.path("node1"),
          "--rpc-port",
          "0",
          "--bind-addr",
          "127.0.0.1:0",
        ],
        code: 1,
        expected: /another process|lock/i,
      },
      {
        name: "port in use",
        args: [
          "agent",
          "--data-dir",
          workspace.path("other"),
          "--rpc-port",
          `${agent.rpcPort}`,
          "--bind-addr",
          "127.0.0.1:0",
        ],
        code: 1,
        expected: /another process uses the port/,
      },
      {
        name: "insecure on a public address",
        args: ["agent", "--insecure", "--rpc-addr", "0.0.0.0:0"],
        code: 2,
        expected: /loopback/,
      },
    ];
    for (const { name, args, code, expected, env } of cases) {
      const result = await workspace.run(args, {
        stdin: "not json\n",
        ...(env === undefined ? {} : { env }),
      });
      assert.match(result.stderr, expected, name);
      assert.match(result.stderr, /^(proglog: |\d{4}-)/m, name);
      assert.equal(result.code, code, `${name}: ${result.stderr}`);
    }
  }, { commands: "process" });
});

Deno.test("--fsync never logs a warning at startup and is shown by status", async () => {
  await Workspace.use(async (workspace) => {
    const agent = await workspace.agent({ args: ["--fsync", "never"] });
    assert.match(
      agent.log,
      /a power loss can lose .* a single-node cluster, all/,
    );
    const { stdout } = await workspace.run([
      "status",
      "node1",
      ...agent.address,
    ]);
    assert.match(stdout, /fsync +never: a power failure can lose/);
    const json = await workspace.run([
      "status",
      "node1",
      "--json",
      ...agent.address,
    ]);
    assert.equal(JSON.parse(json.stdout).fsync, "never");
    assert.equal(await agent.stop("SIGTERM"), 0);
  });
});

Deno.test("trim deletes old segments and reports the new lowest offset", async () => {
  await Workspace.use(async (workspace) => {
    const agent = await workspace.agent({
      args: ["--segment-bytes-max", "64KiB"],
    });
    const run = (...args: string[]) =>
      workspace.run([...args, ...agent.address]);
    const lines = Array.from({ length: 100 }, () => "x".repeat(1_000));
    // Produce twice, because one run may become a single entry, and entries are
    // never split.
    for (let n = 0; n < 2; n++) {
      await workspace.run(["produce", ...agent.address], {
        stdin: lines.join("\n"),
      });
    }
    const none = await run(
      "topics",
      "trim",
      "default",
      "--before",
      "0",
      "--json",
    );
    assert.equal(JSON.parse(none.stdout).servers[0].lowest_offset, 0);
    const some = JSON.parse(
      (await run(
        "topics",
        "trim",
        "default",
        "--before",
        "150",
        "--json",
        "--yes",
      )).stdout,
    );
    assert.deepEqual(some.failed, []);
    const [{ lowest_offset: lowest, removed_bytes: removed, id }] =
      some.servers;
    assert.equal(id, "node1");
    assert.ok(lowest > 0 && lowest <= 150, `the lowest offset is ${lowest}`);
    assert.ok(removed > 64 * 1024, `only ${removed} bytes were removed`);
    const gone = await run("consume", "--offset", "0");
    assert.equal(gone.code, 1);
    assert.match(gone.stderr, new RegExp(`the partition has ${lowest} to 199`));
    const kept = await run("consume", "--offset", "earliest");
    assert.equal(kept.stdout.split("\n").length - 1, 200 - lowest);
    assert.match(
      (await run("topics", "trim", "default", "--before", "150")).stdout,
      new RegExp(
        `no records are deleted: topic default begins at ${lowest}\nnode1 starts at ${lowest}, freed 0 bytes\n$`,
      ),
    );
    assert.equal((await run("topics", "trim", "default")).code, 2);
  });
});

Deno.test("log-level and SIGHUP change the log level, and the command is audited", async () => {
  await Workspace.use(async (workspace) => {
    const [config, audit] = [workspace.path("a.yaml"), workspace.path("audit")];
    await Deno.writeTextFile(config, "log-level: info\n");
    const agent = await workspace.agent({
      args: ["--config-file", config, "--audit-file", audit],
    });
    const run = (...args: string[]) =>
      workspace.run([...args, ...agent.address]);
    assert.equal((await run("cluster", "log-level")).stdout, "info\n");
    assert.equal(
      (await run("cluster", "log-level", "debug")).stdout,
      "debug\n",
    );
    await Deno.writeTextFile(config, "log-level: warn\n");
    agent.kill("SIGHUP");
    await until(
      "the config file is reloaded",
      async () => (await run("cluster", "log-level")).stdout === "warn\n",
    );
    const lines = (await Deno.readTextFile(audit)).trim().split("\n");
    const entries = lines.map((line) => JSON.parse(line));
    assert.deepEqual(
      entries.map(({ act, level, subject, outcome }) => [
        act,
        level,
        subject,
        outcome,
      ]),
      [["SetLogLevel", "debug", "root", "done"]],
    );
    assert.equal(await agent.stop("SIGTERM"), 0);
  });
});

/** Returns the user and system CPU time that a process has used so far. */
function cpuMs(pid: number): number {
  const stat = readFileSync(`/proc/${pid}/stat`, "utf8");
  const fields = stat.slice(stat.lastIndexOf(")") + 2).split(" ");
  const ticks = Number(fields[11]) + Number(fields[12]);
  return ticks * 10;
}

Deno.test("bench runs every workload and reports its measurements", async () => {
  await Workspace.use(async (workspace) => {
    const { address } = await workspace.agent();
    const bench = async (...args: string[]) => {
      const result = await workspace.run([
        "cluster",
        "bench",
        ...args,
        ...address,
      ]);
      assert.equal(result.code, 0, result.stderr);
      return result.stdout;
    };
    const json = async (...args: string[]) =>
      parseLoad<LoadResult>(await bench(...args, "--json"));
    const defaultLog = ["--log", "default"];
    const stream = await json(
      ...["stream", "--records", "2000", "--size", "1KiB", ...defaultLog],
    );
    assert.equal(stream.records, 2_000);
    const megabytes = stream.recordsPerSecond * 1024 / 1e6;
    assert.ok(Math.abs(stream.megabytesPerSecond / megabytes - 1) < 0.001);
    assert.ok((await json("consume", "--records", "2000")).records >= 2_000);
    const short = ["--duration", "500ms"];
    const unconfirmed = [
      "cluster",
      "bench",
      "produce",
      ...short,
      ...defaultLog,
      ...address,
    ];
    const rejected = await workspace.run(unconfirmed);
    assert.match(
      rejected.stderr,
      /has records, starting at offset 0\..*add --yes /,
    );
    assert.equal(rejected.code, 1);
    const unary = await json("produce", ...short);
    assert.equal(unary.latency?.count, unary.records);
    const rateLimited = ["latency", "--rate", "100", ...short];
    const { latency, acknowledged } = await json(...rateLimited);
    assert.ok(latency && acknowledged);
    assert.deepEqual([latency.count, acknowledged.count], [50, 50]);
    assert.ok(latency.p50Ms <= latency.p99Ms);
    const output = await bench(...rateLimited);
    assert.match(
      output,
      /^measured +1 node of .*\nacknowledged .*\nconsumed .*\n$/s,
    );
    const failover = parseLoad<FailoverResult>(
      await bench("failover", ...short, "--json"),
    );
    assert.ok(failover.acknowledged > 0 && failover.gapMs >= 0);
    const logs = await workspace.run(["topics", "--json", ...address]);
    assert.equal(
      JSON.parse(logs.stdout).topics.length,
      1,
      "leftover bench logs",
    );
  });
});
