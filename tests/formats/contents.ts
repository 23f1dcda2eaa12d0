/** The logs, records and cursors that an archive expects, and their check. */
import assert from "node:assert/strict";
import type {
  LogInfo,
  LogRecord,
  ProglogClient,
} from "../../net/client/mod.ts";

/** The earliest and the latest time at which a request was in flight. */
export type TimeSpan = readonly [fromMs: number, toMs: number];

/**
 * A record in `expected.json`. The key, header values and value are base64. The
 * writer knows an append time only as the span of its request.
 */
export type ExpectedRecord = readonly [
  offset: number,
  appendTimeMs: number | TimeSpan,
  timestampMs: number,
  key: string,
  headers: readonly (readonly [name: string, value: string | null])[],
  value: string,
  flags?: number,
];

/** A log in `expected.json`. An absent field is not checked. */
export interface ExpectedLog extends Partial<LogInfo> {
  readonly records?: readonly ExpectedRecord[];
  /** The records that compaction may have removed. `records` omits them. */
  readonly supersededOffsets?: readonly number[];
}

/** All logs and cursors of a cluster. */
export interface ClusterContents {
  readonly logs: Readonly<Record<string, ExpectedLog>>;
  /** The cursors, keyed by "LOG CURSOR". An absent field is not checked. */
  readonly cursors?: Readonly<Record<string, object>>;
  /** A pattern of the names of logs that `logs` omits, because calls check them. */
  readonly uncheckedLogs?: string;
  /**
   * The partition counts of topics that `logs` omits. Each partition has one record,
   * "TOPIC PARTITION".
   */
  readonly wideTopics?: Readonly<Record<string, number>>;
}

/** Asserts that a cluster has exactly the expected logs and cursors. */
export async function checkContents(
  client: ProglogClient,
  { logs, cursors, uncheckedLogs, wideTopics = {} }: ClusterContents,
): Promise<void> {
  const names = await Array.fromAsync(client.logs.list(), ({ name }) => name);
  const isOmitted = (name: string) =>
    name.split("/")[0]! in wideTopics ||
    (uncheckedLogs !== undefined && new RegExp(uncheckedLogs).test(name));
  assert.deepEqual(
    names.filter((name) => !isOmitted(name)).sort(),
    Object.keys(logs).sort(),
  );
  for (const [name, length] of Object.entries(wideTopics)) {
    const values = Array.from({ length }, () => "");
    for await (const { partition, value } of client.topic(name).records()) {
      values[partition] += new TextDecoder().decode(value);
    }
    assert.deepEqual(values, Array.from({ length }, (_, n) => `${name} ${n}`));
  }
  await checkLogs(client, logs);
  if (cursors === undefined) return;
  const found: Record<string, object> = {};
  for await (const info of client.cursors.list()) {
    const key = `${info.log} ${info.cursor}`;
    found[key] = pickFields(info, cursors[key] ?? {});
  }
  assert.deepEqual(found, cursors);
}

/** Returns the contents after a complete compaction, which leaves no superseded record. */
export function toCompacted(
  { logs, ...rest }: ClusterContents,
): ClusterContents {
  const compacted = Object.entries(logs).map((
    [name, log],
  ) => [name, { ...log, supersededOffsets: [] }]);
  return { ...rest, logs: Object.fromEntries(compacted) };
}

/** Asserts that the given logs have the expected settings and records. */
export async function checkLogs(
  client: ProglogClient,
  logs: ClusterContents["logs"],
): Promise<void> {
  for (const [name, log] of Object.entries(logs)) {
    const { records, supersededOffsets = [], ...fields } = log;
    const info = await client.logs.describe(name);
    const found = pickFields({
      stableOffset: info.nextOffset,
      ...info,
      labels: { ...info.labels },
    }, fields);
    assert.deepEqual({ name, ...found }, { name, ...fields });
    if (records === undefined) continue;
    const stored = info.lowestOffset === info.nextOffset
      ? []
      : await Array.fromAsync(client.records({
        log: name,
        start: "earliest",
        appendTimes: "all",
        consistency: "linearizable",
      }));
    assert.deepEqual(
      {
        name,
        records: stored.filter(({ offset }) =>
          !supersededOffsets.includes(offset)
        )
          .map((record, n) => toExpected(record, records[n]?.[1])),
      },
      { name, records },
    );
  }
}

/** Converts a record. Its append time becomes `expectedTime` if it is within that span. */
function toExpected(
  { offset, appendTimeMs, timestampMs, key, headers, value, flags }: LogRecord,
  expectedTime: number | TimeSpan | undefined,
): ExpectedRecord {
  const isInSpan = typeof expectedTime === "object" &&
    expectedTime[0] <= appendTimeMs && appendTimeMs <= expectedTime[1];
  const record = [
    offset,
    isInSpan ? expectedTime : appendTimeMs,
    timestampMs,
    key.toBase64(),
    headers.map(({ name, value, isNull }) =>
      [name, isNull ? null : value.toBase64()] as const
    ),
    value.toBase64(),
  ] as const;
  return flags === undefined ? record : [...record, flags];
}

/** Returns the fields of `found` that `expected` has. */
export function pickFields(found: object, expected: object): object {
  return Object.fromEntries(
    Object.entries(found).filter(([key]) => key in expected),
  );
}

/**
 * Like `pickFields`, at every depth. A list keeps all its items, unless an object
 * selects them by index. The writer of an
 * archive knows some values only as `{ $between: [from, to] }` or `{ $matches: pattern }`,
 * which replace a value that satisfies them.
 */
export function pickExpected(found, expected): unknown {
  if (expected?.$between !== undefined) {
    const [from, to] = expected.$between;
    return from <= Number(found) && Number(found) <= to ? expected : found;
  }
  if (expected?.$matches !== undefined) {
    const isMatch = typeof found === "string" &&
      new RegExp(expected.$matches).test(found);
    return isMatch ? expected : found;
  }
  const isObject = (value) => typeof value === "object" && value !== null;
  if (!isObject(found) || !isObject(expected)) return found;
  if (Array.isArray(found) && Array.isArray(expected)) {
    return found.map((item, n) => pickExpected(item, expected[n]));
  }
  return Object.fromEntries(
    Object.keys(expected).map((
      key,
    ) => [key, pickExpected(found[key], expected[key])]),
  );
}
