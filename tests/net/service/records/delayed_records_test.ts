/** Tests the appends of delayed records to a topic whose queue ignores delays. */
import assert from "node:assert/strict";
import { encodeSettingsChange } from "../../../../core/cluster/named_settings.ts";
import { read, withClient } from "../atomic_writes/fixture.ts";

const REFUSAL = { code: "invalid_argument", message: /delays\.enable/ };
const DELAYED = { delayMs: 3_600_000 };

Deno.test("produce() and its variants refuse a delay that no queue would apply", () =>
  withClient(async (client, { cluster }) => {
    const log = "jobs";
    await client.queue(log, { queue: "kafka/packers" }).open();
    const { replica } = cluster.leader.group;
    await replica.execute(encodeSettingsChange({
      ...{ logId: replica.logs.findId(log), name: "kafka/packers" },
      settings: new Map([["ignoresDelays", "1"]]),
    }));
    const topic = client.topic(log);
    const send = async (producer) => {
      try {
        await producer.send("send", DELAYED);
      } finally {
        await producer.close().catch((error) =>
          assert.equal(error.code, REFUSAL.code)
        );
      }
    };
    const calls = [
      () => client.produce("produce", { log, ...DELAYED }),
      () => client.produce("key", { log, ...DELAYED, idempotencyKey: "k" }),
      () => topic.produce("topic", DELAYED),
      () => send(client.producer({ log })),
      () => send(topic.producer()),
      () => client.transact({ appends: [{ log, records: ["t"], ...DELAYED }] }),
    ];
    for (const call of calls) await assert.rejects(call(), REFUSAL, `${call}`);

    await Promise.all([
      client.produce("before", { log }),
      assert.rejects(client.produce("x", { log, ...DELAYED }), REFUSAL),
      client.produce("due", { log, delayMs: 0 }),
    ]);
    // `copy` and `backup restore` append in this way.
    await client.produce("copied", { log, ...DELAYED, expectNextOffset: 2 });
    assert.deepEqual(await read(client, log), ["before", "due", "copied"]);

    await client.queue(log).open();
    for (const call of calls) await call();
  }));
