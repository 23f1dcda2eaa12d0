/** The rows that measure the effects of sustained load, packing and past clients. */
import assert from "node:assert/strict";
import { globSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { until } from "../../e2e/support/process.ts";
import { SEGMENTS, sumFileSizes } from "../../e2e/support/storage.ts";
import { forEachConcurrently, MB, MIB } from "../storage/row.ts";
import { type LoadOptions, LZ4, Topic } from "../versus_kafka/brokers.ts";
import { startProducer } from "./history.ts";
import { BROKER } from "./kafka_rows.ts";
import { countReadBytes, meter, readThreadTimes } from "./meter.ts";
import type { Row } from "./runner.ts";
import type { Deployment } from "./systems.ts";

const PARTITION_COUNT = 16;
const RECORD_BYTES = 1_024;
const PACKED_BYTES = 'proglog_pack_written_bytes_total{source="job"}';

/** The flags with which an agent packs every few seconds in `liveLatency`. */
export const PACKING_FLAGS = [
  "--segment-bytes-max",
  "8MiB",
  "--local-bytes",
  "32MiB",
];

/** The flags with which an agent reaches the steady state of long retention within seconds. */
export const ARCHIVING_FLAGS = [
  "--segment-bytes-max",
  "32MiB",
  "--local-bytes",
  "128MiB",
];

/**
 * Returns a row that writes at full speed with retention. It reports the rate of the
 * first three million records, which precede packing, and that of the second half of
 * the run. The agent has its default sizes, unless the run is scaled down.
 */
export function sustainedWrites(
  storage: "local" | "archive",
  load: LoadOptions,
): Row {
  const [localMib, seconds, rounds] = storage === "archive"
    ? [1_024, 50, 1]
    : [4_096, 70, 2];
  return {
    setup: {
      ...BROKER,
      flags: (scale) =>
        scale >= 1 ? [] : [
          ...["--local-bytes", `${Math.ceil(localMib * scale)}MiB`],
          ...["--segment-bytes-max", `${Math.ceil(256 * scale)}MiB`],
        ],
    },
    metric: "megabytes_per_s",
    rounds,
    startsEachBurstAnew: true,
    burst: async ({ deployment, scale }) => {
      const share = Math.min(1, scale);
      if (storage === "archive") await deployment.enableArchive();
      const topic = await Topic.create(deployment.broker, {
        ...load,
        "partitions": PARTITION_COUNT,
        "topic.retention.bytes": Math.ceil(
          8_192 * MIB * share / PARTITION_COUNT,
        ),
      });
      return await meter(deployment.pids, async () => {
        const { count, startingRate, lateRate } = await topic.run("write", {
          seconds: seconds * scale,
          start_count: Math.ceil(3_000_000 * share),
        });
        assert.ok(startingRate > 0, "The run ended before packing was due");
        return {
          records: count,
          starting_megabytes_per_s: startingRate * RECORD_BYTES / MB,
          megabytes_per_s: lateRate * RECORD_BYTES / MB,
        };
      });
    },
  };
}

/**
 * Returns a row that writes uncompressed JSON at full speed, and reports the rate of the
 * second half of a burst. An agent with `ARCHIVING_FLAGS` gets an archive, and packs the
 * records. In any other agent, retention deletes them first.
 */
export function packedWrites(): Row {
  return {
    setup: BROKER,
    metric: "megabytes_per_s",
    rounds: 3,
    isExclusive: true,
    writesInBulk: true,
    prepare: async ({ deployment, system }) => {
      if (system.flags === ARCHIVING_FLAGS) await deployment.enableArchive();
    },
    burst: async ({ deployment, system, scale }) => {
      await using topic = await Topic.create(deployment.broker, {
        "json": 1,
        "partitions": PARTITION_COUNT,
        "topic.retention.bytes": 2_048 * MIB / PARTITION_COUNT,
      });
      const readPackedBytes = async () =>
        system.kind === "proglog"
          ? await deployment.readMetric(PACKED_BYTES)
          : 0;
      const packedBytes = await readPackedBytes();
      const report = await meter(deployment.pids, async () => {
        const { count, lateRate } = await topic.run("write", {
          seconds: 16 * scale,
        });
        return {
          records: count,
          bytes: count * RECORD_BYTES,
          megabytes_per_s: lateRate * RECORD_BYTES / MB,
        };
      });
      assert.equal(
        await readPackedBytes() > packedBytes,
        system.flags === ARCHIVING_FLAGS,
        "Packing must run with an archive, and only with it",
      );
      return report;
    },
  };
}

/**
 * Returns a row that measures the time from a producer to three consumers, at 5,000
 * records per second. With `PACKING_FLAGS`, a burst counts only if it wrote a pack.
 */
export function liveLatency(): Row {
  const load = { ...LZ4, partitions: PARTITION_COUNT };
  const attemptsMax = 4;
  return {
    setup: { nodes: 3, kafka: "tls" },
    metric: "p99_ms",
    rounds: 2,
    isExclusive: true,
    skipsWarmUpRound: true,
    prepare: async ({ deployment }) => {
      const topic = await Topic.create(deployment.broker, load);
      await topic.run("write", { count: 150_000 });
    },
    burst: async ({ deployment, system, scale }) => {
      for (
        let attempt = 0;
        attempt < attemptsMax / Math.min(1, scale);
        attempt++
      ) {
        // The topic is not deleted, so that later bursts have records to pack.
        const topic = await Topic.create(deployment.broker, load);
        const packedBytes = await deployment.readMetric(PACKED_BYTES);
        const { result } = await topic.startLive({
          rate: 5_000,
          groups: 3,
          seconds: 8 * scale,
        });
        const report = await meter(deployment.pids, async () => {
          const { count, p50Ms, p99Ms } = await result;
          return { records: count, p50_ms: p50Ms, p99_ms: p99Ms };
        });
        const hasPacked =
          await deployment.readMetric(PACKED_BYTES) > packedBytes;
        if (hasPacked === (system.flags === PACKING_FLAGS)) return report;
      }
      throw new Error(
        "Packing must run with small segments, and only with them",
      );
    },
  };
}

/** Returns a row in which an idempotent producer appends single records, 64 in flight. */
export function idempotentAppends(): Row {
  return {
    setup: { ...BROKER, syncs: "never" },
    metric: "cpu_us_per_record",
    rounds: 3,
    isExclusive: true,
    burst: async ({ deployment, scale }) => {
      const topic = await Topic.create(deployment.broker, {});
      await using kafka = await deployment.connectKafka();
      const append = await startProducer(kafka, topic, { partitionCount: 1 });
      const records = Math.ceil(30_000 * scale);
      return await meter(deployment.pids, async () => {
        await forEachConcurrently(records, () => append());
        return { records };
      });
    },
  };
}

/**
 * Returns a row that writes 256 MiB in batches of 16 KiB, and trims them. It reports the
 * bytes that the agent read meanwhile, as a share of the segments that it deleted.
 */
export function segmentDeletion(): Row {
  const segmentMib = 16;
  return {
    setup: {
      nodes: 1,
      flags: () => [
        "--segment-bytes-max",
        `${segmentMib}MiB`,
        "--scrub-rate",
        "0",
      ],
    },
    metric: "read_percent",
    rounds: 3,
    isExclusive: true,
    needsUnusedServers: true,
    skipsWarmUpRound: true,
    burst: async ({ deployment, round, scale }) => {
      const { pids, dataDirectory } = deployment;
      const mib = Math.ceil(Math.max(256 * scale, 4 * segmentMib));
      const log = `trimmed${round}-`;
      await deployment.load(
        `fill -log ${log} -size 1024 -records ${
          mib * 1_024
        } -in-flight 4000 -batch 16`,
      );
      await deployment.settle();
      const getStoredBytes = () => sumFileSizes(dataDirectory, SEGMENTS);
      const [storedBytes, readBytes] = [getStoredBytes(), countReadBytes(pids)];
      await deployment.runCommand(
        ...`topics trim ${log}0 --partition 0 --before latest --yes`.split(" "),
      );
      await until(
        "the segments are deleted",
        () => getStoredBytes() <= 2 * segmentMib * MIB,
      );
      await deployment.settle();
      const deletedBytes = storedBytes - getStoredBytes();
      return {
        read_percent: (countReadBytes(pids) - readBytes) / deletedBytes * 100,
      };
    },
  };
}

/** Returns a row that measures the longest pause during a checkpoint and a drop of segments. */
export function longestPause(): Row {
  return {
    setup: {
      ...BROKER,
      syncs: "never",
      flags: () => ["--segment-bytes-max", "32MiB"],
    },
    metric: "pause_ms",
    rounds: 3,
    isExclusive: true,
    burst: async ({ deployment }) => {
      await using client = deployment.connect();
      const findOldestSegment = () =>
        globSync(`${deployment.dataDirectory}/groups/0/log/*.segment`)
          .sort()[0];
      const pauseMs = await measurePause(deployment, async () => {
        // A checkpoint is due every 64 MiB.
        await deployment.load(
          "fill -log filler -size 65536 -records 1200 -in-flight 2",
        );
        const oldest = findOldestSegment();
        await client.logs.delete("filler0");
        await deployment.pack();
        await until(
          "a segment is dropped",
          () => findOldestSegment() !== oldest,
        );
      });
      return { pause_ms: pauseMs };
    },
  };
}

/** Returns the most CPU time that the event loop used between two responses to a probe. */
async function measurePause(
  deployment: Deployment,
  work: () => Promise<void>,
): Promise<number> {
  const readCpuMs = () => readThreadTimes(deployment.pids[0]!).cpuMs;
  let isDone = false;
  let pauseMs = 0;
  const probe = async () => {
    while (!isDone) {
      const beforeMs = readCpuMs();
      await sleep(1);
      await deployment.get("/livez");
      pauseMs = Math.max(pauseMs, readCpuMs() - beforeMs);
    }
  };
  await Promise.all([probe(), work().finally(() => isDone = true)]);
  return pauseMs;
}
