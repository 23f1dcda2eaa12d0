/** Tests that an abort and `client.close()` stop every kind of reader cleanly. */
import assert from "node:assert/strict";
import type { ProglogClient } from "../../../net/client/mod.ts";
import { agentOptions, withAgent } from "../../support/agent_in_process.ts";

const CURSOR = { log: "orders", cursor: "billing" };
const RECORD_COUNT = 3;

/** Runs a test with a topic that has records, a client that reads it, and another one. */
async function withOrders(
  test: (reader: ProglogClient, admin: ProglogClient) => Promise<void>,
): Promise<void> {
  const directory = await Deno.makeTempDir({ prefix: "proglog_stopping_" });
  try {
    const options = agentOptions(directory, { kind: "insecure" });
    await withAgent(options, async ({ client }) => {
      const admin = client();
      await admin.topics.create("orders");
      await admin.topic("orders").produce(["a", "b", "c"]);
      await test(client(), admin);
    });
  } finally {
    await Deno.remove(directory, { recursive: true });
  }
}

const SOURCES = {
  log: (client: ProglogClient) => ({ source: client, options: CURSOR }),
  topic: (client: ProglogClient) => ({
    source: client.topic("orders"),
    options: { cursor: CURSOR.cursor },
  }),
};

for (const [kind, open] of Object.entries(SOURCES)) {
  for (const way of ["an abort", "client.close()"]) {
    /** Returns a subscription, and the function that stops it. */
    const subscribe = (client: ProglogClient) => {
      const controller = new AbortController();
      const { source, options } = open(client);
      const { signal } = controller;
      return {
        subscription: source.subscribe({ ...options, signal }),
        stop: () => way === "an abort" ? controller.abort() : client.close(),
      };
    };

    Deno.test(`${way} in the loop over a ${kind} commits, and delivers no more`, () =>
      withOrders(async (reader, admin) => {
        const { subscription, stop } = subscribe(reader);
        const offsets: number[] = [];
        for await (const { offset, ack } of subscription) {
          offsets.push(offset);
          ack();
          if (offset === 1) await stop();
        }
        assert.deepEqual(offsets, [0, 1]);
        assert.equal((await admin.cursors.get(CURSOR)).nextOffset, 2);
      }));

    Deno.test(`${way} commits while the loop over a ${kind} waits for records`, () =>
      withOrders(async (reader, admin) => {
        const { subscription, stop } = subscribe(reader);
        const records = subscription[Symbol.asyncIterator]();
        for (let count = 1; count < RECORD_COUNT; count++) await records.next();
        const { value: last } = await records.next();
        const end = records.next();
        last.ack();
        await stop();
        assert.equal((await end).done, true);
        const { nextOffset } = await admin.cursors.get(CURSOR);
        assert.equal(nextOffset, RECORD_COUNT);
      }));

    Deno.test(`${way} throws nothing after the subscriber of a ${kind} has lost its lease`, () =>
      withOrders(async (reader, admin) => {
        const { subscription, stop } = subscribe(reader);
        for await (const { ack } of subscription) {
          await admin.cursors.reset({ ...CURSOR, offset: 0 });
          ack();
          await stop();
        }
        assert.equal((await admin.cursors.get(CURSOR)).nextOffset, 0);
      }));
  }

  Deno.test(`client.close() lets the transform of a ${kind} commit its batch`, () =>
    withOrders(async (reader, admin) => {
      const { source, options } = open(reader);
      let closing: Promise<void> | undefined;
      await source.transform({ ...options, recordsMax: 1 }, () => {
        closing = reader.close();
        return [];
      });
      await closing;
      assert.equal((await admin.cursors.get(CURSOR)).nextOffset, 1);
    }));
}

Deno.test("the end of an `await using` block closes the worker of a queue", () =>
  withOrders(async (client) => {
    const queue = client.queue("mail");
    const id = await queue.add(1);
    const started = Promise.withResolvers<void>();
    {
      await using _worker = queue.work(() => {
        started.resolve();
        return "sent";
      });
      await started.promise;
    }
    assert.equal((await queue.get(id))?.result, "sent");
  }));
