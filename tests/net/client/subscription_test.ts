/** Tests cursors, leases and subscriptions against a real agent. */
import assert from "node:assert/strict";
import { isProglogError } from "../../../core/errors.ts";
import { RecordBuilder } from "../../../net/client/mod.ts";
import type {
  ProglogClient,
  SubscribedRecord,
  SubscribeOptions,
} from "../../../net/client/mod.ts";
import { initSecurityFiles } from "../../../net/auth/pki.ts";
import {
  agentOptions,
  certificateFiles,
  tlsSecurity,
  withAgent,
} from "../../support/agent_in_process.ts";

const text = new TextDecoder();

async function withClients(
  test: (client: () => ProglogClient) => Promise<void>,
): Promise<void> {
  const directory = await Deno.makeTempDir({ prefix: "proglog_cursors_" });
  try {
    const options = agentOptions(directory, { kind: "insecure" });
    await withAgent(options, ({ client }) => test(() => client()));
  } finally {
    await Deno.remove(directory, { recursive: true });
  }
}

async function produce(client: ProglogClient, count: number): Promise<void> {
  const builder = new RecordBuilder();
  for (let n = 0; n < count; n++) {
    builder.add({ value: new TextEncoder().encode(`r${n}`) });
  }
  await client.produce(builder.take());
}

/** Reads and acknowledges `count` records, then ends the subscription. */
async function read(
  client: ProglogClient,
  { count, ...options }: SubscribeOptions & { count: number },
): Promise<string[]> {
  const values: string[] = [];
  for await (const record of client.subscribe(options)) {
    values.push(text.decode(record.value));
    record.ack();
    if (values.length === count) break;
  }
  return values;
}

Deno.test("subscribe() resumes at the offset that the previous subscriber committed", async () => {
  await withClients(async (client) => {
    await produce(client(), 5);
    const cursor = "billing";
    assert.deepEqual(await read(client(), { cursor, count: 2 }), ["r0", "r1"]);
    assert.deepEqual(await read(client(), { cursor, count: 3 }), [
      "r2",
      "r3",
      "r4",
    ]);
    const { cursors } = client();
    const info = await cursors.get({ cursor });
    assert.equal(info.nextOffset, 5);
    // The lease is released asynchronously after the call ends.
    while ((await cursors.get({ cursor })).holder !== undefined);
    assert.equal(info.lagRecords, 0);
  });
});

Deno.test("a second subscriber waits, and takes over when the first disconnects", async () => {
  await withClients(async (client) => {
    await produce(client(), 3);
    const cursor = "billing";
    const first = client();
    const leaseMs = 120_000;
    const records = first.subscribe({ cursor, clientId: "ann", leaseMs });
    const iterator = records[Symbol.asyncIterator]();
    const { value } = await iterator.next() as { value: SubscribedRecord };
    assert.equal(value.offset, 0);
    value.ack();
    await records.flush();
    const waiting = Promise.withResolvers<string>();
    const second = read(client(), {
      cursor,
      count: 2,
      onWaiting: waiting.resolve,
    });
    assert.equal(await waiting.promise, "ann");
    assert.equal((await client().cursors.get({ cursor })).waiting, 1);
    // Close the connection without releasing the lease, as a killed process
    // would.
    const killedMs = performance.now();
    await first.close();
    assert.deepEqual(await second, ["r1", "r2"]);
    assert.ok(
      performance.now() - killedMs < leaseMs / 2,
      "the takeover waited for the lease to expire",
    );
    await iterator.return?.(undefined).catch(() => undefined);
  });
});

Deno.test("commits of an older lease are fenced, and a reset ends the lease", async () => {
  await withClients(async (client) => {
    await produce(client(), 10);
    const cursor = "billing";
    const records = client().subscribe({ cursor });
    const iterator = records[Symbol.asyncIterator]();
    await iterator.next();
    records.ack(6);
    await records.flush();
    const isFenced = (error: unknown) => isProglogError(error, "fenced");
    const { cursors } = client();
    await assert.rejects(cursors.commit({ cursor, nextOffset: 7 }), isFenced);
    const plan = await cursors.reset({ cursor, offset: 2 }, "dry_run");
    const [moved] = plan.cursors;
    assert.deepEqual([moved?.repeated, moved?.skipped], [4, 0]);
    assert.equal((await cursors.get({ cursor })).nextOffset, 6);
    await cursors.reset({ cursor, offset: 2 });
    await assert.rejects(async () => {
      while (!(await iterator.next()).done);
    }, isFenced);
    records.ack(9);
    await assert.rejects(records.flush(), isFenced);
    assert.equal((await cursors.get({ cursor })).nextOffset, 2);
    assert.deepEqual(await read(client(), { cursor, count: 1 }), ["r2"]);
  });
});

Deno.test("only a cursor's creator and the log's administrators can move or delete it", async () => {
  const directory = Deno.makeTempDirSync({ prefix: "proglog_owners_" });
  try {
    initSecurityFiles({ directory });
    const security = tlsSecurity(directory);
    Deno.writeTextFileSync(
      security.acl.policyFile,
      "p, root, *, *\np, nobody, default, consume\n",
    );
    await withAgent(agentOptions(directory, security), async ({ client }) => {
      const team = client(certificateFiles(directory, "root-client"));
      const dashboard = client(certificateFiles(directory, "nobody-client"));
      await team.produce(["a", "b", "c"]);
      const theirs = { log: "default", cursor: "team-a" };
      await team.cursors.put({ ...theirs, holdBytesMax: 1_000 });
      const denied = {
        code: "permission_denied",
        message: /nobody .* change cursor "team-a".*admin/,
      };
      const end = { start: "latest" } as const;
      for (const mode of ["do", "dry_run"] as const) {
        const reset = dashboard.cursors.reset({ ...theirs, ...end }, mode);
        await assert.rejects(reset, denied);
        await assert.rejects(dashboard.cursors.delete(theirs, mode), denied);
      }
      const unheld = dashboard.cursors.put({ ...theirs, holdBytesMax: 0 });
      await assert.rejects(unheld, denied);
      const { nextOffset, holdBytesMax } = await team.cursors.get(theirs);
      assert.deepEqual([nextOffset, holdBytesMax], [0, 1_000]);

      const own = { log: "default", cursor: "charts" };
      await dashboard.cursors.put(own);
      await dashboard.cursors.reset({ ...own, ...end });
      await dashboard.cursors.delete(own);
      await dashboard.cursors.put(own);
      await team.cursors.delete(own);
      await assert.rejects(Array.fromAsync(dashboard.subscribe(theirs)), {
        code: "permission_denied",
        message: /root created it.*consume on "cursor:default:team-a"/,
      });
    });
  } finally {
    Deno.removeSync(directory, { recursive: true });
  }
});

Deno.test("cursors report their lag, reject a commit beyond the end, and can be deleted", async () => {
  await withClients(async (client) => {
    await produce(client(), 4);
    const { cursors } = client();
    await cursors.put({ cursor: "b", start: "latest" });
    await cursors.put({ cursor: "a" });
    await cursors.commit({ cursor: "a", nextOffset: 1 });
    await assert.rejects(
      cursors.commit({ cursor: "a", nextOffset: 5 }),
      { code: "offset_out_of_range" },
    );
    const found = await Array.fromAsync(cursors.list());
    assert.deepEqual(
      found.map(({ cursor, nextOffset, lagRecords }) => [
        cursor,
        nextOffset,
        lagRecords,
      ]),
      [["a", 1, 3], ["b", 4, 0]],
    );
    assert.ok((found[0]?.lagBytes ?? 0) > 0);
    await cursors.delete({ cursor: "a" }, "dry_run");
    await cursors.delete({ cursor: "a" });
    await assert.rejects(cursors.get({ cursor: "a" }), { code: "not_found" });
  });
});

Deno.test("disposing a subscription ends an iteration that is waiting for records", async () => {
  await withClients(async (client) => {
    const { cursors } = client();
    const cursor = "billing";
    const reading = Promise.withResolvers<void>();
    const records = client().subscribe({
      cursor,
      onLease: () => reading.resolve(),
    });
    const all = Array.fromAsync(records);
    await reading.promise;
    await records[Symbol.asyncDispose]();
    assert.deepEqual(await all, []);
    while ((await cursors.get({ cursor })).holder !== undefined);
  });
});
