/** The rows that the goals and docs/performance.md take their figures from. */
import {
  CLOUD,
  coldReader,
  manyLogs,
  ONE_NODE,
  readBack,
  SLOW_VOLUME,
  timed,
  WITH_READER,
} from "./rows.ts";
import type { Contender, Row } from "./runner.ts";
import { NATS, REDIS, type System } from "./systems.ts";

/** The names under which the contenders are recorded. */
export type ContenderName = keyof ReturnType<typeof createContenders>;

/** A row and the contenders that run it. */
export type PeerRow = Row & { readonly contenders: readonly ContenderName[] };

const ALL = ["proglog", "NATS", "Redis"] as const;
const REPLICATED = ["proglog", "NATS"] as const;
const MIB = 1024 ** 2;

/** All rows, in an order in which neighbours can share servers. */
export const PEER_ROWS = {
  "one": { ...timed(ONE_NODE, "write", 800), contenders: ALL },
  "many": { ...timed(ONE_NODE, "write -in-flight 64", 800), contenders: ALL },
  "live": { ...timed(ONE_NODE, "live -rate 1000", 1_000), contenders: ALL },
  "stream": {
    ...timed(ONE_NODE, "stream -in-flight 4000 -batch 500", 500),
    contenders: ALL,
  },
  "fan-out": {
    ...timed(ONE_NODE, "live -readers 1000 -rate 10", 1_500),
    contenders: [...ALL, "proglog over HTTP"],
  },
  "read-small": {
    ...readBack({ sizeBytes: 128, records: 300_000 }),
    contenders: ALL,
  },
  "read-large": {
    ...readBack({ sizeBytes: 1_024, records: 100_000 }),
    contenders: ALL,
  },
  "huge": {
    ...timed(ONE_NODE, `stream -size ${MIB} -in-flight 16`, 1_000),
    isExclusive: true,
    contenders: REPLICATED,
  },
  "cloud-many": {
    ...timed(CLOUD, "write -in-flight 64", 1_500),
    contenders: [...REPLICATED, "proglog over HTTP"],
  },
  "cloud-one": { ...timed(CLOUD, "write", 800), contenders: REPLICATED },
  "cloud-stream": {
    ...timed(CLOUD, "stream -size 1024 -in-flight 4000 -batch 500", 800),
    contenders: REPLICATED,
  },
  "volume": { ...timed(SLOW_VOLUME, "write", 1_000), contenders: REPLICATED },
  "cold": {
    ...coldReader(),
    contenders: ["proglog", "proglog with a reader"],
  },
  "many-logs": { ...manyLogs(5_000_000), contenders: ["proglog"] },
  "many-logs-50m": { ...manyLogs(50_000_000), contenders: ["proglog"] },
} satisfies Record<string, PeerRow>;

/** The name of a row. */
export type RowName = keyof typeof PEER_ROWS;

/** Returns a function that lists the contenders of a row. */
export function contendersOf(program: string): (row: PeerRow) => Contender[] {
  const all = createContenders({ kind: "proglog", program });
  return (row) => row.contenders.map((name) => ({ name, ...all[name] }));
}

function createContenders(proglog: System) {
  return {
    "proglog": { system: proglog },
    "proglog over HTTP": { system: proglog, flags: "-protocol http" },
    "proglog with a reader": { system: proglog, flags: WITH_READER },
    "NATS": { system: NATS },
    "Redis": { system: REDIS },
  };
}
