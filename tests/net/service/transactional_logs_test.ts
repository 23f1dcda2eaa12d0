/** Tests native reads, queues and HTTP reads of a topic with Kafka transactions. */
import assert from "node:assert/strict";
import {
  INIT_PRODUCER_ID,
  PRODUCE,
} from "../../../net/protocol/kafka/messages/records.ts";
import {
  ADD_PARTITIONS_TO_TXN,
  END_TXN,
} from "../../../net/protocol/kafka/messages/transactions.ts";
import { formatOffset } from "../../../net/gateway/streams/headers.ts";
import { proglog } from "../../cli/support/proglog.ts";
import { agentOptions, withAgent } from "../../support/agent_in_process.ts";
import { KAFKA_LOOPBACK, KafkaClient } from "../../support/kafka_client.ts";
import { batchOf } from "../gateway/kafka/support/partition_world.ts";

const TRANSACTIONAL_BIT = 0x10;
const log = "orders";
const queue = "q";

const format = ({ offset, value }) =>
  `${offset}:${new TextDecoder().decode(value)}`;

/** Returns the operations of a transactional producer for the topic. */
async function createProducer(kafka) {
  const transactionalId = "t";
  const { errorCode, producerId, producerEpoch } = await kafka.request(
    INIT_PRODUCER_ID,
    3,
    { transactionalId, transactionTimeoutMs: 600_000 },
  );
  assert.equal(errorCode, 0);
  const request = async (api, fields) => {
    const response = await kafka.request(api, 3, {
      transactionalId,
      producerId,
      producerEpoch,
      ...fields,
    });
    assert.equal((response.topics?.[0].partitions[0] ?? response).errorCode, 0);
  };
  let sequence = 0;
  const send = async (...values) => {
    if (values.length === 0) return;
    await request(ADD_PARTITIONS_TO_TXN, {
      topics: [{ name: log, partitions: [0] }],
    });
    const records = batchOf(values, {
      id: producerId,
      epoch: producerEpoch,
      sequence,
      attributes: TRANSACTIONAL_BIT,
    });
    sequence += values.length;
    await request(PRODUCE, {
      acks: -1,
      timeoutMs: 60_000,
      topics: [{ name: log, partitions: [{ records }] }],
    });
  };
  const end = (committed) => async (...values) => {
    await send(...values);
    await request(END_TXN, { committed });
  };
  return { send, commit: end(true), abort: end(false) };
}

function testWithTopic(name, test) {
  Deno.test(name, async () => {
    const directory = await Deno.makeTempDir({
      prefix: "proglog_transactional_",
    });
    const options = {
      ...agentOptions(directory, { kind: "insecure" }),
      kafkaAddress: KAFKA_LOOPBACK,
    };
    try {
      await withAgent(options, async (running) => {
        const { address, agent } = running;
        const client = running.client();
        await client.logs.create(log);
        await using kafka = await KafkaClient.connect(agent.kafkaPort);
        await test({ client, address, ...await createProducer(kafka) });
      });
    } finally {
      await Deno.remove(directory, { recursive: true });
    }
  });
}

async function callJson(address, method, request) {
  const response = await fetch(`http://${address}/${method}`, {
    method: "POST",
    headers: { "content-type": "application/json" },
    body: JSON.stringify(request),
  });
  return await response.json();
}

/** Sends a request for the stream. Returns the body and the next offset. */
async function callStream(
  address,
  { from = undefined, live = "", headers = {}, ...init } = {},
) {
  const query = from === undefined
    ? ""
    : `?offset=${formatOffset(from)}${live && `&live=${live}`}`;
  const response = await fetch(`http://${address}/v1/stream/${log}${query}`, {
    ...init,
    headers: { "content-type": "text/plain", ...headers },
  });
  const body = await response.text();
  assert(response.ok, body);
  return [body, Number(response.headers.get("stream-next-offset"))];
}

testWithTopic(
  "records() returns only committed records from every kind of start",
  async ({ client, address, send, commit, abort }) => {
    await abort("x");
    await commit("a", "b");
    await abort("x", "x");
    await send("c");
    await client.produce("d", { log });
    const consume = (range) =>
      Array.fromAsync(client.records({ log, ...range }), format);
    for (
      const range of [
        { start: "earliest" },
        { start: "time", offset: 1 },
        { start: "tail", offset: 2 },
        { start: "earliest", key: "" },
      ]
    ) {
      assert.deepEqual(await consume(range), ["1:a", "2:b"]);
    }
    for (const offset of [3, 5, 6, 7]) {
      assert.deepEqual(await consume({ start: "offset", offset }), []);
    }
    await assert.rejects(consume({ start: "offset", offset: 8 }), {
      code: "offset_out_of_range",
    });
    const { out } = await proglog([
      "topics",
      "describe",
      log,
      "--partition=0",
      "--insecure",
      "--addr",
      address,
    ]);
    assert.match(out, /offsets +0 \.\. 6.*\nstable offset +5 /);

    const started = Promise.withResolvers();
    const follower = client.records({
      log,
      start: "offset",
      offset: 6,
      follow: true,
      onStart: started.resolve,
    });
    const next = follower.next();
    await started.promise;
    await commit();
    assert.equal(format((await next).value), "6:d");
    await follower.return();
    assert(!("stableOffset" in await client.logs.describe(log)));
  },
);

testWithTopic(
  "Consume over JSON is empty where transactions hide the rest of the log",
  async ({ address, send, abort }) => {
    const consume = (request) =>
      callJson(address, "log.v1.Log/Consume", { log, ...request });
    const batch = { batchBytesMax: 1_000, acceptsGaps: true };
    await abort("x", "x");
    assert.match((await consume({})).message, /were aborted/);
    await send("y", "y");
    assert.match(
      (await consume({ offset: 3 })).message,
      /open transaction withholds/,
    );
    assert.partialDeepStrictEqual(await consume(batch), { resumeOffset: "2" });
    const { baseOffset, records = [] } = await consume({ ...batch, offset: 3 });
    assert.deepEqual([baseOffset, records], ["3", []]);
  },
);

testWithTopic(
  "a reader of a topic waits for the end of a transaction",
  async ({ client, send, commit, abort }) => {
    await commit("a");
    await abort("x");
    await send("b");
    const reader = client.topic(log).records({
      start: "tail",
      offset: 1,
      follow: true,
    });
    assert.equal(format((await reader.next()).value), "0:a");
    const next = reader.next();
    await commit("c");
    assert.equal(format((await next).value), "2:b");
    await reader.return();
  },
);

testWithTopic(
  "a cursor before an aborted end has no lag, and loses nothing to a trim",
  async ({ client, commit, abort }) => {
    await abort("x");
    await commit("a");
    await abort("x", "x");
    {
      await using records = client.subscribe({ log, cursor: "c" });
      for await (const record of records) {
        assert.equal(format(record), "1:a");
        record.ack();
        break;
      }
    }
    const list = () => Array.fromAsync(client.cursors.list({ log }));
    const expected = [{
      nextOffset: 2,
      lagRecords: 0,
      lagBytes: 0,
      lostRecords: 0,
    }];
    assert.partialDeepStrictEqual(await list(), expected);
    await client.trim({ log, before: 4 });
    assert.equal((await client.logs.describe(log)).lowestOffset, 4);
    assert.partialDeepStrictEqual(await list(), expected);
  },
);

for (const order of ["before", "after"]) {
  testWithTopic(
    `a queue that is created ${order} the first transaction runs only committed jobs`,
    async ({ client, send, commit, abort }) => {
      if (order === "before") await client.queues.put({ log, queue });
      await abort(...Array(2_000).fill("x"));
      await commit("a");
      await abort("x");
      await commit("b");
      await send("x");
      await client.queues.put({ log, queue });
      const list = () => Array.fromAsync(client.queues.list({ log }));
      assert.partialDeepStrictEqual(await list(), [{ open: 2 }]);
      const jobs = await Array.fromAsync(client.queues.jobs({ log, queue }));
      assert.deepEqual(jobs.map(({ offset }) => offset), [2_000, 2_002]);
      const done = [];
      await using worker = client.work({ log, queue });
      for await (const job of worker) {
        await job.done();
        if (done.push(format(job)) === 3) break;
        if (done.length === 2) await abort().then(() => commit("c"));
      }
      assert.deepEqual(done, ["2000:a", "2002:b", "2004:c"]);
      assert.partialDeepStrictEqual(await list(), [{ open: 0, deleted: 0 }]);
      const [cursor] = await Array.fromAsync(client.cursors.list({ log }));
      assert.equal(cursor.nextOffset, 2_005);
    },
  );

  testWithTopic(
    `a stream that is created ${order} the first transaction has only committed messages`,
    async ({ address, send, commit, abort }) => {
      const http = (request) => callStream(address, request);
      if (order === "before") await http({ method: "PUT" });
      await commit("a");
      await abort("x");
      await commit("b");
      await abort("x");
      await send("x");
      assert.deepEqual(await http({}), ["ab", 3]);
      await http({ method: "PUT" });
      assert.deepEqual(await http({ from: 3 }), ["", 4]);
      assert.deepEqual(await http({ method: "POST", body: "c" }), ["", 6]);
      assert.deepEqual(await http({ from: 4 }), ["", 4]);
      assert.deepEqual(await http({ from: 6 }), ["", 6]);
      const poll = http({ from: 4, live: "long-poll" });
      const readers = [0, 0].map((from) => http({ from, live: "sse" }));
      await send("x");
      await http({
        method: "POST",
        body: "d",
        headers: { "stream-closed": "true" },
      });
      assert.deepEqual(await http({ method: "HEAD" }), ["", 4]);
      await abort();
      assert.deepEqual(await poll, ["cd", 8]);
      for (const [events] of await Promise.all(readers)) {
        const data = events.matchAll(/event: data\ndata: ?(.*)/g);
        assert.equal(Array.from(data, ([, text]) => text).join(""), "abcd");
      }
    },
  );
}

testWithTopic(
  "a job with an ID waits behind an open transaction, and can be canceled there",
  async ({ client, send, abort }) => {
    const jobs = client.queue(log);
    await jobs.open();
    await send("open");
    await jobs.addBulk([{ id: "a", data: 1 }, { id: "b", data: 2 }]);
    const getJob = (id) => client.queues.job({ log, queue: "workers", id });
    assert.equal((await getJob("a")).state, "ready");
    assert.equal((await jobs.get("a")).id, "a");
    assert.equal(await jobs.cancel("a"), true);
    const handled = [];
    const worker = jobs.work(({ id }) => handled.push(id));
    await abort();
    assert.equal(await jobs.waitFor("b"), 1);
    await worker.close();
    assert.equal((await getJob("a")).isCanceled, true);
  },
);

testWithTopic(
  "transact() adds a job once and detects a repeated key while a Kafka transaction is open",
  async ({ client, send, abort }) => {
    await send("x");
    const appends = [{ topic: log, newJobs: [{ id: "a", value: "a" }] }];
    const keyed = { appends: [{ log, records: "b" }], idempotencyKey: "b" };
    for (const isRepeated of [false, true]) {
      const { existingIds } = await client.transact({ appends });
      assert.deepEqual(existingIds, isRepeated ? ["a"] : []);
      assert.equal((await client.transact(keyed)).duplicate, isRepeated);
    }
    await abort();
    const records = client.records({ log, consistency: "linearizable" });
    assert.deepEqual(await Array.fromAsync(records, format), ["1:a", "2:b"]);
  },
);
