/** Tests that each protocol has the read of a large record admitted, and resumes it. */
import assert from "node:assert/strict";
import { FETCH } from "../../../net/protocol/kafka/messages/records.ts";
import {
  AdmissionQueue,
  SMALL_READ_BYTES,
} from "../../../net/transport/admission_queue.ts";
import { agentOptions, withAgent } from "../../support/agent_in_process.ts";
import { KAFKA_LOOPBACK, KafkaClient } from "../../support/kafka_client.ts";

const VALUE = new Uint8Array(2 * SMALL_READ_BYTES).fill(97);

/** Makes every queue refuse the first check of a large read, and lists the events. */
function observeAdmissions() {
  const events: string[] = [];
  const { join } = AdmissionQueue.prototype;
  AdmissionQueue.prototype.join = function (isClosed) {
    const admission = join.call(this, isClosed);
    return {
      ...admission,
      check(sizeBytes) {
        if (sizeBytes < VALUE.length || events.length > 0) {
          return admission.check(sizeBytes);
        }
        events.push("refused");
        return { cold: Promise.resolve(), isDeferred: true };
      },
      charge(sizeBytes) {
        if (sizeBytes >= VALUE.length) events.push("charged");
        admission.charge(sizeBytes);
      },
    };
  };
  return {
    events,
    [Symbol.dispose]: () => AdmissionQueue.prototype.join = join,
  };
}

Deno.test("every protocol waits for the admission of a large record", async (t) => {
  using observer = observeAdmissions();
  const directory = Deno.makeTempDirSync({ prefix: "proglog_admission_" });
  using _cleanup = {
    [Symbol.dispose]: () => Deno.removeSync(directory, { recursive: true }),
  };
  const options = {
    ...agentOptions(directory, { kind: "insecure" }),
    kafkaAddress: KAFKA_LOOPBACK,
  };
  await withAgent(options, async ({ agent, address, client: connect }) => {
    const client = connect();
    await using kafka = await KafkaClient.connect(agent.kafkaPort);
    await client.topics.create("big", { partitionCount: 1 });
    await client.logs.create("table", { compact: true });
    for (const log of ["big", "table"]) {
      await client.produce({ key: "k", value: VALUE }, { log });
    }
    const first = async (records) => {
      for await (const { value } of records) return value.length;
    };
    const get = async (path: string, init = {}) =>
      (await (await fetch(`http://${address}${path}`, init)).bytes()).length;
    const post = (method: string, body: object) =>
      get(method, {
        method: "POST",
        headers: { "content-type": "application/json" },
        body: JSON.stringify(body),
      });
    const reads = {
      ConsumeStream: () => first(client.records({ log: "big" })),
      Subscribe: () => first(client.subscribe({ log: "big", cursor: "c" })),
      Work: () => first(client.work({ log: "big", queue: "w" })),
      TakeJobs: () =>
        post("/proglog.v1.Queues/TakeJobs", {
          options: { log: "big", queue: "t" },
          worker: "w",
          waitMs: 60_000,
        }),
      "a topic": () => first(client.topic("big").records()),
      JSON: () => post("/log.v1.Log/Consume", { log: "big" }),
      "a key lookup": () => get("/v1/key/table?key=k"),
      "Durable Streams": () => get("/v1/stream/big?offset=-1"),
      Kafka: async () => {
        const partitions = [{ fetchOffset: 0, partitionMaxBytes: 1 << 20 }];
        const { topics } = await kafka.request(FETCH, 11, {
          maxWaitMs: 60_000,
          minBytes: 1,
          maxBytes: 1 << 23,
          topics: [{ name: "big", partitions }],
        });
        return topics[0].partitions[0].records.length;
      },
    };
    for (const [name, read] of Object.entries(reads)) {
      await t.step(name, async () => {
        observer.events.length = 0;
        assert.ok(await read() >= VALUE.length);
        assert.deepEqual(observer.events, ["refused", "charged"]);
      });
    }
  });
});
