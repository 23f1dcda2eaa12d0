/** Runs copies from a model of Kafka to an agent, round by round. */
import { ClusterCopy } from "../../../../../cli/commands/copy/kafka/cluster_copy.ts";
import { judge } from "../../../../../cli/commands/copy/kafka/report.ts";
import { KAFKA_COPY_LABEL } from "../../../../../core/cluster/logs/kafka_copy_label.ts";
import { PAUSE_LABEL } from "../../../../../core/cluster/logs/retention_pause.ts";
import { record, storedBatch } from "../../../../support/kafka_source.ts";
import { ModelSource } from "./model_source.ts";

/** Returns one batch for each offset from `from` up to `end`. */
export function batches(from: number, end: number, value = "v") {
  return Array.from(
    { length: end - from },
    (_, n) => storedBatch([record(from + n, `k${from + n}`, value)]),
  );
}

/** Runs a round of a copy, and returns its conclusion followed by its problems. */
export async function advanceCopy(copy): Promise<string> {
  await copy.refresh("do");
  await copy.transfer(() =>
    copy.partitions.every(({ state, offset, ends }) =>
      state !== "copying" || offset >= ends.stableOffset
    )
  );
  await copy.verify(() => undefined);
  await copy.copyExtras();
  await copy.refresh("do");
  const { problems } = copy.listFindings();
  const lines = problems.map(({ name, message }) => `${name}: ${message}`);
  return [judge(copy).event, ...lines].join("\n");
}

/** Returns an empty source, and the functions that copy it to a cluster. */
export function createFixture(cluster) {
  const { client } = cluster;
  const source = new ModelSource();
  const { signal } = new AbortController();
  /** Starts a run, in whose client of the target `overrides` replace methods. */
  const start = async (
    selection: string,
    { include, quietMs = 0, ...overrides } = {},
  ) => {
    const target = new Proxy(client, {
      get: (_, key) =>
        overrides[key] ?? client[key]?.bind?.(client) ?? client[key],
    });
    const options = { selection, include, quietMs, follow: true };
    const metadata = await source.fetchMetadata();
    return new ClusterCopy({ source, target, signal }, metadata, options);
  };
  /** Like `advanceCopy`, for a new run that then ends. */
  const run = async (selection: string, retention = "keep", include = []) => {
    const copy = await start(selection, { include });
    const result = await advanceCopy(copy);
    await copy.forEachTopic((topic) => topic.finish(retention));
    return result;
  };
  /** Returns the start and the end of each partition of the target. */
  const ends = async (name: string) =>
    (await client.topics.describe(name, { partitions: true })).partitions
      .map(({ lowestOffset, nextOffset }) => `${lowestOffset}-${nextOffset}`)
      .join(" ");
  const pauseOf = async (log: string) =>
    (await client.logs.describe(log)).labels[PAUSE_LABEL];
  const write = (log: string) => client.produce(["foreign"], { log });
  /** Runs imports that leave no trace in the label, as a producer does. */
  const keepLabel = async (log: string, append: () => Promise<unknown>) => {
    const { labels } = await client.logs.describe(log);
    await append();
    await client.logs.alter(log, {
      labels: { [KAFKA_COPY_LABEL]: labels[KAFKA_COPY_LABEL] },
    });
  };

  return {
    client,
    source,
    start,
    advance: advanceCopy,
    run,
    ends,
    pauseOf,
    write,
    keepLabel,
  };
}
