/**
 * Tests a complete in-process agent over loopback, with the real sockets,
 * certificates and gRPC server that the simulator replaces.
 */
import assert from "node:assert/strict";
import { join } from "node:path";
import { initSecurityFiles } from "../../../net/auth/pki.ts";
import {
  decodeRecords,
  KeyOperation,
  type ProglogClient,
  RecordBuilder,
} from "../../../net/client/mod.ts";
import {
  agentOptions,
  certificateFiles,
  tlsSecurity,
  withAgent,
} from "../../support/agent_in_process.ts";

const utf8 = new TextEncoder();
const text = new TextDecoder();

async function produce(client: ProglogClient, ...values: string[]) {
  const builder = new RecordBuilder();
  for (const value of values) builder.add({ value: utf8.encode(value) });
  return await client.produce(builder.take());
}

async function consume(client: ProglogClient): Promise<string[]> {
  const values: string[] = [];
  for await (const { records } of client.consume({ start: "earliest" })) {
    values.push(
      ...decodeRecords(records).map(({ value }) => text.decode(value)),
    );
  }
  return values;
}

async function inDirectory(
  test: (directory: string) => Promise<void>,
): Promise<void> {
  const directory = Deno.makeTempDirSync({ prefix: "proglog_agent_" });
  try {
    await test(directory);
  } finally {
    Deno.removeSync(directory, { recursive: true });
  }
}

Deno.test("an agent with TLS enforces its ACL and keeps its records across a restart", async () => {
  await inDirectory(async (directory) => {
    initSecurityFiles({ directory });
    const options = agentOptions(directory, tlsSecurity(directory));
    const root = certificateFiles(directory, "root-client");
    await withAgent(options, async ({ client, lines }) => {
      const rootClient = client(root);
      assert.deepEqual(await produce(rootClient, "one", "two"), {
        partition: 0,
        offset: 0,
        count: 2,
      });
      assert.deepEqual(await consume(rootClient), ["one", "two"]);
      const nobody = client(certificateFiles(directory, "nobody-client"));
      await assert.rejects(produce(nobody, "three"), {
        code: "permission_denied",
      });
      await assert.rejects(produce(client(undefined), "four"), {
        code: "unavailable",
      });
      assert.ok(
        lines.some((line) => /serving.*tls=true/.test(line)),
        `${lines}`,
      );
      assert.ok(lines.some((line) => line.includes("refused a connection")));
    });
    await withAgent(options, async ({ client }) => {
      const rootClient = client(root);
      assert.deepEqual(await consume(rootClient), ["one", "two"]);
      assert.equal((await produce(rootClient, "five")).offset, 2);
    });
  });
});

Deno.test("an agent serves administrative calls", async () => {
  await inDirectory(async (directory) => {
    const options = {
      ...agentOptions(directory, { kind: "insecure" }),
      gossipKeyFile: join(directory, "gossip.key"),
    };
    const key = new Uint8Array(32).fill(7).toBase64();
    Deno.writeTextFileSync(options.gossipKeyFile, `${key}\n`);
    await withAgent(options, async ({ agent, address, client }) => {
      const rootClient = client();
      await produce(rootClient, "one");
      const status = await rootClient.status();
      assert.equal(status.nodeName, "only");
      assert.equal(status.logs[0]?.raft?.role, "leader");
      assert.equal(status.logs[0]?.nextOffset, 1n);
      assert.deepEqual([status.retentionBytes, status.retentionMs], [0n, 0n]);
      const { proposedRecords, commits } = status.logs[0].measures!;
      const commitCount = commits!.counts.reduce((a, b) => a + b);
      assert.deepEqual([proposedRecords, commitCount], [1n, 1n]);
      const [server] = await rootClient.servers();
      assert.deepEqual([server?.rpcAddr, server?.isLeader], [address, true]);
      const members = await rootClient.members();
      assert.deepEqual(members.map(({ name }) => name), ["only"]);
      const listed = await rootClient.gossipKey({
        operation: KeyOperation.LIST,
        key: "",
      });
      assert.deepEqual(listed.keys.map(({ key }) => key), [key]);
      assert.equal(
        (await rootClient.trim({ log: "default", before: 0 })).lowestOffset,
        0,
      );

      await assert.rejects(rootClient.transferLeader({}), /no other voter/);
      await rootClient.logs.create("orders");
      const transfer = rootClient.transferLeader({ log: "orders" });
      await assert.rejects(transfer, /no other voter/);
      await assert.rejects(rootClient.transferLeader({ to: "x" }), {
        code: "not_found",
      });
      const dry = await rootClient.removeNode({
        node: "only",
        mode: "dry_run",
      });
      assert.deepEqual(dry.remarks, ["only is alive and is the leader"]);
      assert.equal(dry.refusal?.why, "it is the only voter");
      await assert.rejects(rootClient.removeNode({ node: "only" }));
      await assert.rejects(
        rootClient.removeNode({ node: "x", mode: "dry_run" }),
        {
          code: "not_found",
        },
      );
      await assert.rejects(rootClient.leave("another"));
      await assert.rejects(rootClient.leave(status.nodeId), /voter|alone|last/);
      await assert.rejects(rootClient.trim({ log: "x", before: 0 }), {
        code: "not_found",
      });
      const failed = await Promise.race([agent.failure, "lives"]);
      assert.equal(failed, "lives");
    });
  });
});

Deno.test("an agent fails to start on a locked data directory, or without TLS on a public address", async () => {
  await inDirectory(async (directory) => {
    const options = agentOptions(directory, { kind: "insecure" });
    await withAgent(options, async () => {
      await assert.rejects(withAgent(options, () => Promise.resolve()), {
        code: "locked",
      });
    });
    const everywhere = {
      ...options,
      rpcAddress: { host: "0.0.0.0", port: 0 },
    };
    await assert.rejects(withAgent(everywhere, () => Promise.resolve()), {
      code: "invalid_argument",
    });
  });
});
