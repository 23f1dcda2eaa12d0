/** Tests the console server against an in-process agent. */
import assert from "node:assert/strict";
import {
  type ConsoleOptions,
  startConsole,
} from "../../../cli/console/console.ts";
import { create, fromBinary, toBinary } from "@bufbuild/protobuf";
import type { ProglogClient } from "../../../net/client/mod.ts";
import { createReadOnlyMethods } from "../../../cli/console/proxy_methods.ts";
import type { ServerCall } from "../../../net/protocol/grpc/types.ts";
import { DescribeLogRequestSchema } from "../../../net/rpc/gen/proglog/v1/logs_pb.ts";
import { agentOptions, withAgent } from "../../support/agent_in_process.ts";

type Mode = Pick<ConsoleOptions, "host" | "isReadOnly">;
type Visit = (path: string, request?: object) => Promise<Response>;

/**
 * Runs a test against a console. `visit` sends a request with a valid session
 * cookie.
 */
async function withConsole(
  mode: Mode,
  test: (visit: Visit, url: string) => Promise<void>,
): Promise<void> {
  const directory = await Deno.makeTempDir({ prefix: "proglog_console_" });
  const options = agentOptions(directory, { kind: "insecure" });
  try {
    await withAgent(options, async ({ address }) => {
      const served = await startConsole({
        ...mode,
        visitors: { kind: "link" },
        connection: { addrs: [address] },
        port: 0,
      });
      const entered = await fetch(served.url, { redirect: "manual" });
      await entered.body?.cancel();
      const cookie = entered.headers.get("set-cookie")!.split(";")[0]!;
      const { origin } = new URL(served.url);
      const visit: Visit = (path, request) =>
        fetch(`${origin}${path}`, {
          headers: { cookie, "content-type": "application/json" },
          ...request && { method: "POST", body: JSON.stringify(request) },
        });
      try {
        await test(visit, served.url);
      } finally {
        await served.close();
      }
    });
  } finally {
    await Deno.remove(directory, { recursive: true });
  }
}

Deno.test("a read-only console allows reads and rejects changes", () =>
  withConsole({ host: "127.0.0.1", isReadOnly: true }, async (visit, url) => {
    assert.match(await (await visit("/")).text(), /<html data-read-only /);
    const listed = await visit("/proglog.v1.Logs/List", {});
    assert.equal((await listed.json()).logs[0].name, "default");
    const reads: [string, object][] = [
      ["/proglog.v1.Topics/List", {}],
      ["/proglog.v1.Topics/Describe", { name: "default" }],
      ["/proglog.v1.TopicRecords/Fetch", { topic: "default" }],
      ["/proglog.v1.Groups/List", {}],
      ["/proglog.v1.Access/List", {}],
      ["/proglog.v1.Queues/ListSchedules", { topic: "default" }],
    ];
    for (const [path, request] of reads) {
      const response = await visit(path, request);
      assert.equal(response.status, 200, `${path}: ${await response.text()}`);
    }
    const calls: [string, object][] = [
      ["/proglog.v1.Topics/Grow", { name: "default", partitionCount: 2 }],
      ["/proglog.v1.TopicRecords/Produce", { topic: "default" }],
      ["/proglog.v1.Groups/Reset", { name: "billing" }],
      ["/proglog.v1.Logs/Create", { name: "mine" }],
      ["/proglog.v1.Logs/Delete", { name: "default" }],
      ["/log.v1.Log/Produce", { record: { value: "eA==" } }],
      ["/proglog.v1.Admin/GossipKey", {}],
      ["/proglog.v1.Admin/Drain", {}],
      ["/proglog.v1.Consumers/PutCursor", { name: "a" }],
      ["/proglog.v1.Backups/ReadState", {}],
      ["/proglog.v1.Access/Change", {}],
      ["/proglog.v1.Queues/RunSchedule", { topic: "default", id: "a" }],
      ["/proglog.v1.Queues/PutSchedule", {
        topic: "default",
        id: "a",
        delete: true,
      }],
    ];
    for (const [path, request] of calls) {
      const response = await visit(path, request);
      assert.equal(response.ok, false, path);
      assert.match(await response.text(), /this console is read-only/, path);
    }
    const anonymous = await fetch(new URL(url).origin);
    assert.equal(anonymous.status, 403);
    await anonymous.body?.cancel();
    const again = await fetch(url, { redirect: "manual" });
    assert.equal(again.status, 303);
    await again.body?.cancel();
  }));

Deno.test("a writable console on loopback can create a log", () =>
  withConsole({ host: "127.0.0.1", isReadOnly: false }, async (visit) => {
    const created = await visit("/proglog.v1.Logs/Create", { name: "mine" });
    assert.equal((await created.json()).name, "mine");
    assert.doesNotMatch(
      await (await visit("/")).text(),
      /<html data-read-only/,
    );
  }));

Deno.test("startConsole() rejects a non-loopback address unless it is read-only", async () => {
  const options = {
    visitors: { kind: "link" },
    connection: { addrs: ["127.0.0.1:1"] },
    port: 0,
    isReadOnly: false,
  };
  for (const host of ["0.0.0.0", "::", "10.0.0.1", "console.example"]) {
    await assert.rejects(startConsole({ ...options, host }), {
      code: "invalid_argument",
      message: /a non-loopback address requires --read-only$/,
    });
  }
});

Deno.test("createReadOnlyMethods() clears the use flag, which would extend a log's lifetime", async () => {
  const passed: Uint8Array[] = [];
  const client = {
    proxyUnary(_: string, message: Uint8Array) {
      passed.push(message);
      return Promise.resolve(new Uint8Array(0));
    },
  } as unknown as ProglogClient;
  const useClients = (_, use) => use({ client });
  const method = createReadOnlyMethods({ useClients })
    .get("/proglog.v1.Logs/Describe");
  assert.ok(method?.kind === "unary");
  const request = create(DescribeLogRequestSchema, { name: "a", use: true });
  const call = { metadata: new Map() } as unknown as ServerCall;
  await method.handle(toBinary(DescribeLogRequestSchema, request), call);
  const { name, use } = fromBinary(DescribeLogRequestSchema, passed[0]!);
  assert.deepEqual({ name, use }, { name: "a", use: false });
});
