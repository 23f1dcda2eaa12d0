/** Compares `CommittedReader` with librdkafka's `read_committed` on Apache Kafka. */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { connectKafka } from "../../net/kafka_client/client.ts";
import { CommittedReader } from "../../net/kafka_client/committed_reader.ts";
import { listEnds } from "../../net/kafka_client/list_ends.ts";
import { getCodec } from "../../core/log/kafka/batch_format.ts";
import { decompress } from "../../core/log/kafka/decompress.ts";
import { startKafkaBroker } from "../interop/jvm/kafka_broker.ts";
import { kafkaJars } from "../interop/jvm/maven.ts";
import { Clients, scriptCommand } from "../interop/migration/clients.ts";
import { confluentKafka } from "../interop/programs.ts";
import { parseRecords } from "../net/protocol/kafka/records/reference.ts";
import { allOf, testWith } from "../support/requirements.ts";

const TOPICS = ["transactions", "compacted", "trimmed", "held", "codecs"];

/** Runs source.py, and returns the process. */
function startSource(mode: string, settings: object): Deno.ChildProcess {
  const [program, ...args] = scriptCommand(
    "source.py",
    mode,
    JSON.stringify(settings),
  );
  return new Deno.Command(program, { args, stdin: "piped", stdout: "piped" })
    .spawn();
}

/** Returns the offset and value of each record of a batch. */
function describeBatch(batch: Uint8Array) {
  const budget = { remainingBytes: 1e6 };
  const { bytes } = decompress(getCodec(batch), batch.subarray(61), budget);
  return parseRecords(Buffer.concat([batch.subarray(0, 61), bytes])).map(
    ({ offset, value }) => ({
      offset,
      value: value && Buffer.from(value, "hex").toString("latin1"),
    }),
  );
}

testWith(
  allOf(kafkaJars(), confluentKafka()),
  "CommittedReader reads what librdkafka reads from Apache Kafka",
  async () => {
    await using broker = await startKafkaBroker({
      settings: { "log.cleaner.backoff.ms": 200 },
    });
    const settings = { "bootstrap.servers": broker.address };
    const clients = new Clients(settings);
    const fill = startSource("fill", settings);
    await fill.stdin.close();
    assert.ok((await fill.output()).success);
    // The first line of output means that the transactions in "held" are open.
    await using traffic = startSource("traffic", settings);
    await using stack = new AsyncDisposableStack();
    const output = traffic.stdout.getReader();
    stack.defer(() => output.cancel());
    stack.defer(() => traffic.stdin.close());
    await output.read();
    const addrs = [{ host: "127.0.0.1", port: broker.port }];
    const client = await connectKafka({ addrs, timeoutMs: 60_000 });
    stack.defer(() => client.close());
    const metadata = await client.fetchMetadata();
    const reader = new CommittedReader(client);
    const { signal } = new AbortController();
    const fetch = async (position, bytesMax = 1e6) =>
      (await reader.fetch(metadata, [position], {
        waitMs: 0,
        bytesMax,
        signal,
      }))[0];

    for (
      const [name, expected] of Object.entries(await clients.read(...TOPICS))
    ) {
      const [topic, number] = name.split("/");
      const partition = { topic, partition: Number(number) };
      const [ends] = await listEnds(client, metadata, [partition]);
      assert.equal(ends.stableOffset < ends.endOffset, topic === "held");
      const lastFrom = Math.min(ends.startOffset + 40, ends.stableOffset);
      for (let from = ends.startOffset; from <= lastFrom; from++) {
        for (const bytesMax of [1, 250, 1e6]) {
          const actual = [];
          for (let offset = from; offset !== ends.stableOffset;) {
            const range = await fetch({ ...partition, offset }, bytesMax);
            assert.ok(range.nextOffset > offset, `${name}: ${range}`);
            actual.push(...range.batches.flatMap(describeBatch));
            offset = range.nextOffset;
          }
          assert.deepEqual(
            actual.filter(({ offset }) => offset >= from),
            expected.filter(({ offset }) => offset >= from).map((
              { offset, value },
            ) => ({ offset, value })),
            `${name} from ${from}, with ${bytesMax} bytes`,
          );
        }
      }
    }

    const trimmed = { topic: "trimmed", partition: 0 };
    assert.equal(
      (await fetch({ ...trimmed, offset: 41 })).code,
      "offset_out_of_range",
    );
    assert.equal((await fetch({ ...trimmed, offset: 201 })).code, "conflict");
    await clients.call("delete", { topics: ["trimmed"] });
    await clients.call("create", { topic: "trimmed" });
    assert.match((await fetch({ ...trimmed, offset: 0 })).message, /TOPIC_ID/);
  },
);
