/** The rows whose records Kafka's Java tools or librdkafka write. */
import assert from "node:assert/strict";
import { SEGMENTS, sumFileSizes } from "../../e2e/support/storage.ts";
import { MB } from "../storage/row.ts";
import {
  getStoredBytes,
  type LoadOptions,
  Topic,
} from "../versus_kafka/brokers.ts";
import { countReadBytes, meter } from "./meter.ts";
import type { Burst, Context, Row } from "./runner.ts";
import type { Report, Setup } from "./systems.ts";

/** The number and size of records. */
interface Records {
  readonly sizeBytes: number;
  readonly records: number;
}

/** Where proglog holds a backlog. Kafka has only segments. */
type Place = "segments" | "packs";

/** One node with a Kafka listener, without TLS. */
export const BROKER: Setup = { nodes: 1, kafka: "plaintext" };

const WRITES = { setup: BROKER, rounds: 3 };
const READS = {
  setup: { ...BROKER, syncs: "never" },
  rounds: 3,
  isExclusive: true,
} as const;
const BACKLOG_RECORDS = 400_000;

/** Batches of a fixed size, which compress equally well however fast the broker is. */
export const FULL_BATCHES: LoadOptions = {
  "client.linger.ms": 500,
  "client.batch.num.messages": 250,
};

/** Returns a row that runs ProducerPerformance on a new topic with one partition. */
export function javaProducer(data: Records): Row {
  return {
    ...WRITES,
    metric: "megabytes_per_s",
    burst: async (burst) => {
      await using topic = await createTopic(burst, {});
      return await meter(
        burst.deployment.pids,
        () => produce(burst, topic, data),
      );
    },
  };
}

/** Returns a row in which ConsumerPerformance reads what ProducerPerformance wrote. */
export function javaConsumer(data: Records): Row<Topic> {
  return {
    ...READS,
    metric: "megabytes_per_s",
    prepare: async (context) => {
      const topic = context.resources.use(await createTopic(context, {}));
      await produce(context, topic, data);
      return topic;
    },
    burst: (burst, topic) =>
      meter(burst.deployment.pids, async () => {
        const records = Math.ceil(data.records * burst.scale);
        const output = await runTool(
          burst,
          topic,
          `ConsumerPerformance --num-records ${records} --group ${topic.name}-${crypto.randomUUID()}`,
        );
        // The last field is the rate without the time to join the group.
        const fields = output.split("\n").at(-1)!.split(", ").map(Number);
        assert.equal(fields[4], records, output);
        return {
          records,
          bytes: records * data.sizeBytes,
          megabytes_per_s: fields.at(-1)! * data.sizeBytes / MB,
        };
      }),
  };
}

/** Returns a row that runs EndToEndLatency with records of 100 bytes. */
export function javaLatency(
  { partitions, roundTrips }: {
    readonly partitions: number;
    readonly roundTrips: number;
  },
): Row<Map<string, Topic>> {
  return {
    ...WRITES,
    metric: "mean_ms",
    prepare: () => Promise.resolve(new Map()),
    burst: async (burst, topics) => {
      // Each contender keeps its topic, because Kafka creates partitions slowly. The
      // floor program cannot list offsets, so it needs an empty one.
      const kept = burst.system.kind === "floor"
        ? undefined
        : topics.get(burst.name);
      const topic = kept ??
        burst.resources.use(await createTopic(burst, { partitions }));
      topics.set(burst.name, topic);
      const records = Math.ceil(roundTrips * burst.scale);
      return await meter(burst.deployment.pids, async () => {
        const output = await runTool(
          burst,
          topic,
          `EndToEndLatency --num-records ${records} --producer-acks all --record-size 100`,
        );
        const [, mean] = /Avg latency: ([\d.]+)/.exec(output) ??
          assert.fail(output);
        return { records, mean_ms: Number(mean) };
      });
    },
  };
}

/** Returns a row in which librdkafka writes to a new topic. */
export function kafkaWrites(load: LoadOptions, seconds = 1): Row {
  return {
    ...WRITES,
    writesInBulk: true,
    metric: "records_per_s",
    burst: async (burst) => {
      await using topic = await createTopic(burst, load);
      return await meter(burst.deployment.pids, async () => {
        const { rate, count } = await topic.run("write", {
          seconds: seconds * burst.scale,
        });
        return {
          records: count,
          bytes: count * topic.valueBytes,
          records_per_s: rate,
        };
      });
    },
  };
}

/** Returns a row in which librdkafka reads a backlog from the page cache. */
export function kafkaReads(place: Place, load: LoadOptions): Row<Backlog> {
  return {
    ...READS,
    metric: "records_per_s",
    prepare: (context) => writeBacklog(context, place, load),
    burst: ({ deployment }, { topic, records, storedBytes }) =>
      meter(deployment.pids, async () => {
        const readBytes = countReadBytes(deployment.pids);
        const { rate, receivedBytes } = await topic.run("read");
        return {
          records,
          bytes: records * topic.valueBytes,
          records_per_s: rate,
          stored_bytes_per_record: storedBytes / records,
          fetched_bytes_per_record: receivedBytes / records,
          read_per_fetched_byte: (countReadBytes(deployment.pids) - readBytes) /
            receivedBytes,
        };
      }),
  };
}

/** Returns a row in which librdkafka reads each backlog once, directly after writing it. */
export function firstRead(load: LoadOptions): Row {
  return {
    ...WRITES,
    metric: "records_per_s",
    burst: async (burst) => {
      const count = Math.ceil(BACKLOG_RECORDS * burst.scale / 2);
      await using topic = await createTopic(burst, {
        ...FULL_BATCHES,
        ...load,
        count,
      });
      await topic.run("write");
      return await meter(burst.deployment.pids, async () => {
        const { rate } = await topic.run("read");
        return {
          records: count,
          bytes: count * topic.valueBytes,
          records_per_s: rate,
        };
      });
    },
  };
}

/** Returns a row in which the Go client reads over gRPC what librdkafka wrote. */
export function nativeReads(place: Place, load: LoadOptions): Row<Backlog> {
  return {
    ...READS,
    metric: "records_per_s",
    prepare: (context) =>
      writeBacklog(context, place, { ...load, count: BACKLOG_RECORDS / 2 }),
    burst: ({ deployment }, { topic, records }) =>
      deployment.load(
        `read-numbered -log ${topic.name} -size 1024 -records ${records}`,
      ),
  };
}

/** A topic that holds records. */
interface Backlog {
  readonly topic: Topic;
  readonly records: number;
  readonly storedBytes: number;
}

async function writeBacklog(
  context: Context,
  place: Place,
  load: LoadOptions,
): Promise<Backlog> {
  const { deployment, system, resources, scale } = context;
  const records = Math.ceil(Number(load["count"] ?? BACKLOG_RECORDS) * scale);
  const topic = resources.use(
    await createTopic(context, { ...FULL_BATCHES, ...load, count: records }),
  );
  const readSize = async (): Promise<number> => {
    if (system.kind === "Kafka") {
      return await getStoredBytes(deployment.broker, topic);
    }
    if (place === "segments") {
      return sumFileSizes(deployment.dataDirectory, SEGMENTS);
    }
    await deployment.pack();
    return await deployment.readMetric('proglog_pack_bytes{location="local"}');
  };
  // Remove the records of the warm-up, so that they do not cause packing later.
  if (system.kind === "proglog") await deployment.pack();
  const initialBytes = await readSize();
  await topic.run("write");
  return { topic, records, storedBytes: await readSize() - initialBytes };
}

function createTopic(
  { deployment, topicOptions }: Context & Pick<Burst, "topicOptions">,
  load: LoadOptions,
): Promise<Topic> {
  return Topic.create(deployment.broker, { ...topicOptions, ...load });
}

async function produce(
  context: Context,
  topic: Topic,
  data: Records,
): Promise<Report> {
  const records = Math.ceil(data.records * context.scale);
  const output = await runTool(
    context,
    topic,
    `ProducerPerformance --num-records ${records} --record-size ${data.sizeBytes} --throughput -1`,
  );
  const [, sent, rate] =
    [...output.matchAll(/(\d+) records sent, ([\d.]+) records/g)].at(-1) ?? [];
  assert.equal(Number(sent), records, output);
  return {
    records,
    bytes: records * data.sizeBytes,
    megabytes_per_s: Number(rate) * data.sizeBytes / MB,
  };
}

function runTool(
  { tools, deployment }: Context,
  topic: Topic,
  commandLine: string,
): Promise<string> {
  const address = deployment.broker["client.bootstrap.servers"];
  return tools.run(
    `${commandLine} --topic ${topic.name} --bootstrap-server ${address}`,
  );
}
