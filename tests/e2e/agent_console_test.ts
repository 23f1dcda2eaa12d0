/** Tests the console that `proglog agent --kafka-env --console-addr` serves. */
import assert from "node:assert/strict";
import { listProcesses } from "../../net/os/process_table.ts";
import { FakeRegistry } from "../support/fake_registry.ts";
import { type AgentProcess, until, Workspace } from "./support/process.ts";

const KAFKA = { KAFKA_LISTENERS: "PLAINTEXT://127.0.0.1:0" };

/** Waits until the agent has started its console `count` times, and returns its URL. */
async function untilServing(agent: AgentProcess, count: number) {
  const findAddresses = () => agent.log.match(/(?<=console_addr=)\S+/g);
  await until("the console listens", () => findAddresses()?.length === count);
  return `http://${findAddresses()!.at(-1)}`;
}

function call(url: string, method: string, request = {}) {
  return post(url, `/proglog.v1.${method}`, request);
}

async function post(url: string, path: string, request: object) {
  const response = await fetch(url + path, {
    method: "POST",
    headers: { "content-type": "application/json", origin: url },
    body: JSON.stringify(request),
  });
  return { status: response.status, text: await response.text() };
}

function findChild(agent: AgentProcess): number {
  return listProcesses().find(({ parentPid }) => parentPid === agent.pid)!.pid;
}

function isRunning(pid: number): boolean {
  return listProcesses().some((entry) => entry.pid === pid && !entry.isZombie);
}

Deno.test("--console-addr serves the anonymous subject from a process that the agent supervises", async () => {
  await Workspace.use(async (workspace) => {
    await using registry = new FakeRegistry({ login: "ui:hunter2" });
    registry.register("orders-value", { type: "string" });
    const env = {
      ...KAFKA,
      PROGLOG_CONSOLE_ADDR: "127.0.0.1:0",
      PROGLOG_SCHEMA_REGISTRY: registry.url.replace("//", "//ui:hunter2@"),
    };
    const agent = await workspace.agent({ args: ["--kafka-env"], env });
    const run = (...args: string[]) =>
      workspace.run([...args, ...agent.address]);
    await agent.untilLogged("serving Kafka clients");
    const url = await untilServing(agent, 1);
    assert.match(agent.log, /every local program the rights of \*anonymous/);
    const orders = { name: "orders", partitionCount: 1 };
    assert.equal((await call(url, "Topics/Create", orders)).status, 200);
    // The magic byte, the schema ID 1, and the Avro string "hi".
    const bytes = Uint8Array.of(0, 0, 0, 0, 1, 4, 0x68, 0x69).toBase64();
    const decoded = await post(url, "/schemas/decode", {
      topic: "orders",
      fields: [{ role: "value", bytes, headers: [] }],
    });
    assert.equal(
      JSON.parse(decoded.text).results?.[0].json,
      '"hi"',
      decoded.text,
    );
    assert.doesNotMatch(agent.log, /hunter2/);

    // A console that hangs or dies does not affect the node.
    Deno.kill(findChild(agent), "SIGSTOP");
    assert.match((await run("topics", "list")).stdout, /^orders /m);
    Deno.kill(findChild(agent), "SIGKILL");
    const nextUrl = await untilServing(agent, 2);
    await run("access", "revoke", "*anonymous", "all:*", "--yes");
    const denied = await call(nextUrl, "Topics/Delete", { name: "orders" });
    assert.equal(denied.status, 403);
    assert.match(denied.text, /anonymous/);

    const child = findChild(agent);
    Deno.kill(child, "SIGSTOP");
    assert.equal(await agent.stop("SIGTERM"), 0);
    assert.ok(!isRunning(child));
  });
});

Deno.test("the console of --console-addr ends with an agent that is killed", async () => {
  await Workspace.use(async (workspace) => {
    const args = ["--kafka-env", "--insecure", "--console-addr", "127.0.0.1:0"];
    const agent = await workspace.agent({ args, env: KAFKA });
    const url = await untilServing(agent, 1);
    await agent.untilLogged("serving Kafka clients");
    assert.equal((await call(url, "Topics/List")).status, 200);
    const child = findChild(agent);
    await agent.stop("SIGKILL");
    await until("the console has exited", () => !isRunning(child));
  });
});

Deno.test("--console-addr rejects an unusable setting before the node starts", async () => {
  using taken = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  const address = `127.0.0.1:${taken.addr.port}`;
  const served = ["--kafka-env", "--console-addr"];
  await Workspace.use(async (workspace) => {
    const agent = ["agent", "--data-dir", workspace.path("data")];
    for (
      const [args, reason] of [
        [["--console-addr", address], /requires --kafka-env/],
        [[...served, "8500"], /Invalid address "8500": use :PORT/],
        [[...served, address], /another process uses the port.*CONSOLE_ADDR/],
        [[...served, address, "--kafka-addr", address], /the node itself/],
        [[...served, ":0", "--insecure"], /loopback addresses only/],
        [
          ["--kafka-env", "--schema-registry", `http://${address}`],
          /requires --console-addr/,
        ],
      ] as const
    ) {
      const { code, stderr } = await workspace.run([...agent, ...args]);
      assert.notEqual(code, 0);
      assert.match(stderr, reason);
      assert.doesNotMatch(stderr, /opened data/);
    }
  });
});
