/**
 * Generates the reference of limits. Each figure comes from the constant that the
 * code enforces, except for a few estimates.
 */
import { globSync, readFileSync } from "node:fs";
import { join } from "node:path";

import * as KAFKA from "../../core/kafka/limits.ts";
import * as LIMITS from "../../core/limits.ts";
import { LOG_NAME_BYTES_MAX } from "../../core/names.ts";
import { RAFT_CONFIG_DEFAULT } from "../../core/raft/config.ts";
import { defaultHttp2Limits } from "../../net/protocol/http2/limits.ts";
import { IDLE_TIMEOUT_MS } from "../../net/protocol/kafka/connection.ts";
import { admissionLimits } from "../../net/transport/admission.ts";
import { renderTable } from "./markdown_table.ts";

const ROOT = join(import.meta.dirname ?? ".", "..", "..");
/** The limit on open files for which the page gives the limits of a node. */
const OPEN_FILES = 32_768;

/** A resource and its limit. */
type Row = readonly [resource: string, limit: string];

/** Returns the page in Markdown. */
export function generateLimitsPage(): string {
  const table = (rows: readonly Row[]) =>
    renderTable([["resource", "limit"], ...rows]);
  return `# Limits

[Guarantees and limits](../guarantees.md#limits) has the ten limits that shape a
design. A _subject_ is an authenticated user or certificate, and each partition of a
topic is a _log_. The [runbook](../runbook.md#full-tables) explains what happens when
a table that all subjects share is full.

## Cluster

${table(listClusterLimits())}
## Requests

${table(listRequestLimits())}
## Each node

These limits apply with ${count(OPEN_FILES)} open files and 1 GiB of memory.

${table(listNodeLimits())}
## Kafka

${table(listKafkaLimits())}
## Native transactions

${table(listNativeTransactionLimits())}
## Kafka transactions

${table(listKafkaTransactionLimits())}
## Work queues

${table(listQueueLimits())}`;
}

function listClusterLimits(): Row[] {
  const { PARTITION_COUNT_MAX, PRODUCER_COUNT_MAX } = LIMITS;
  const topicNameMax = LOG_NAME_BYTES_MAX -
    `/${PARTITION_COUNT_MAX - 1}`.length;
  const cursorPartitionsMax = readConstant(
    "net/client/**/topic_subscription.ts",
    "PARTITIONS_MAX",
  );
  return [
    row`voters | ${RAFT_CONFIG_DEFAULT.votersMax}; further nodes remain learners`,
    row`logs, counting each partition | ${LIMITS.LOG_COUNT_MAX}`,
    row`partitions of a topic | ${PARTITION_COUNT_MAX}; ${cursorPartitionsMax} for \`consume --cursor\``,
    row`name | ${LOG_NAME_BYTES_MAX} characters for a log, ${topicNameMax} for a topic`,
    row`labels | ${LIMITS.LOG_LABELS_MAX} for a log, and ${LIMITS.LABEL_CHARS_MAX} characters in total`,
    row`cursors, counting each committed offset of a group | ${LIMITS.CURSOR_COUNT_MAX}; ${LIMITS.CURSORS_PER_CREATOR_MAX} for one subject in one log`,
    row`idempotent producers, counted per log | ${PRODUCER_COUNT_MAX}; the last ${LIMITS.PRODUCER_RECENT_REQUESTS_MAX} requests of each, for ${
      duration(LIMITS.PRODUCER_AGE_MAX_MS)
    } after its last append`,
    row`remembered requests of all producers | ${LIMITS.PRODUCER_REQUESTS_MAX}; the producers that have been idle longest then keep their last ${
      readConstant("core/**/producer*.ts", "HISTORY_LENGTH_MIN")
    }`,
    row`epochs of forgotten producers, counted per log | ${PRODUCER_COUNT_MAX}, without expiry; native producers to a topic count too`,
    row`producers of one Durable Stream | the last ${
      readConstant("core/**/streams/*.ts", "PRODUCERS_MAX")
    }`,
    row`users, credentials and rules | ${
      size(LIMITS.ACCESS_BYTES_MAX)
    }, or about 500,000 entries`,
  ];
}

function listRequestLimits(): Row[] {
  const framing = size(LIMITS.RECORD_FRAMING_BYTES);
  const record = size(
    LIMITS.RECORD_BYTES_DEFAULT + LIMITS.RECORD_FRAMING_BYTES,
  );
  const jsonElements = readConstant("net/rpc/json*.ts", "ELEMENTS_MAX");
  return [
    row`record | \`--record-bytes-max\`, by default ${record} less ${framing}, because gRPC libraries reject larger messages. A topic's \`max.message.bytes\` can raise it to the request limit less ${framing}, and [further](kafka_behavior.md#large-records) for Kafka clients`,
    row`request | \`--message-bytes-max\`, by default ${
      size(LIMITS.MESSAGE_BYTES_DEFAULT)
    }; ${readConstant("net/rpc/*.ts", "REQUEST_RECORDS_MAX")} records; ${
      readSize("net/rpc/*.ts", "SMALL_REQUEST_BYTES_MAX")
    } for a key lookup`,
    row`JSON call | ${
      jsonElements / 2
    } records, and ${jsonElements} commas and brackets; ${
      readConstant("net/gateway/connect/*.ts", "JSON_RECORDS_MAX")
    } records in a response message`,
    row`appends to Durable Streams | ${
      readConstant("net/gateway/streams/*.ts", "ELEMENTS_MAX")
    } commas and brackets; ${
      readConstant("net/service/**/*.ts", "STREAM_QUEUE_APPENDS_MAX")
    } waiting for one stream, and the memory pool \`stream_appends\` for all`,
  ];
}

function listNodeLimits(): Row[] {
  const { admittedMax, pendingMax } = admissionLimits(OPEN_FILES);
  return [
    row`connections with a certificate | ${admittedMax} for the RPC port, and again for all Kafka listeners, plus one for each live reader; a quarter for one subject`,
    row`connections without a certificate | ${pendingMax} for each of those`,
    row`calls on one connection | ${defaultHttp2Limits.concurrentStreamsMax}; the TypeScript client opens more connections`,
    row`streaming calls | ${LIMITS.STREAMS_MAX}; ${LIMITS.STREAMS_PER_SUBJECT_MAX} for one subject. A Connect or gRPC-Web stream counts as four`,
    row`live readers of Durable Streams and answers | ${LIMITS.LIVE_READERS_MAX}; ${LIMITS.LIVE_READERS_PER_SUBJECT_MAX} for one subject. Each takes 20 to 55 KB`,
    row`other concurrent HTTP requests | about 1,500`,
  ];
}

function listKafkaLimits(): Row[] {
  const gateway = "net/gateway/kafka/**/*.ts";
  const patterns = "net/service/**/topic_pattern.ts";
  return [
    row`request | ${
      readSize(gateway, "REQUEST_BYTES_MAX")
    } for Produce, otherwise ${
      readSize(gateway, "CONTROL_REQUEST_BYTES_MAX")
    }; ${
      readSize(gateway, "ANONYMOUS_REQUEST_BYTES_MAX")
    } before authentication`,
    row`batch | ${size(LIMITS.PROPOSAL_BYTES_MAX)} after decompression`,
    row`fetch response | ${
      readSize("net/service/**/*.ts", "FETCH_BYTES_MAX")
    }, or one record if that is larger`,
    row`consumer groups | ${LIMITS.CONSUMER_GROUP_COUNT_MAX}, of which ${KAFKA.ACTIVE_GROUPS_MAX} may have members; half for one subject`,
    row`regular expression of a group member | ${
      readConstant(patterns, "PATTERN_CHARS_MAX")
    } characters, and ${
      readConstant(patterns, "PROGRAM_SIZE_MAX")
    } RE2 instructions after counted repetitions are expanded`,
    row`members of a group | ${KAFKA.MEMBERS_MAX}, with ${
      size(LIMITS.GENERATION_BYTES_MAX)
    } of subscriptions and assignments. Equal topic lists count once; in a classic group, the lists may take ${
      size(KAFKA.CLASSIC_GROUP_BYTES_MAX)
    }`,
    row`size of all groups | ${
      size(LIMITS.CONSUMER_GROUP_BYTES_MAX)
    } stored, and ${
      size(KAFKA.COORDINATOR_BYTES_MAX)
    } of active members; half for one subject`,
    row`ACLs that one request creates or deletes | ${
      readConstant(gateway, "BINDINGS_MAX")
    }, applied in batches of 1,000; changes that reduce access come first`,
    row`metadata of a committed offset | ${LIMITS.COMMIT_METADATA_LENGTH_MAX} characters`,
    row`session timeout of a classic group | ${
      duration(KAFKA.SESSION_TIMEOUT_MIN_MS)
    } to ${duration(KAFKA.SESSION_TIMEOUT_MAX_MS)}`,
    row`idle connection | ${duration(IDLE_TIMEOUT_MS)}`,
  ];
}

function listNativeTransactionLimits(): Row[] {
  return [
    row`transaction | ${LIMITS.ATOMIC_WRITE_APPENDS_MAX} appends with ${
      size(LIMITS.ATOMIC_WRITE_BYTES_MAX)
    } of records; ${LIMITS.KEY_CONDITIONS_MAX} key conditions; ${LIMITS.ATOMIC_WRITE_PARTS_MAX} each of partitions, cursors and jobs`,
    row`producers | ${LIMITS.PRODUCER_COUNT_MAX}, for ${
      duration(LIMITS.PRODUCER_AGE_MAX_MS)
    } after their last transaction; beyond ${
      size(LIMITS.ATOMIC_RESULT_BYTES_MAX)
    } of results, a retry of the oldest fails with an unknown outcome`,
    row`idempotency keys | no limit but the disk; ${
      readConstant("net/service/**/idempotency.ts", "KEY_BYTES_MAX")
    } bytes each`,
    row`lifetime of an idempotency key | by default ${
      duration(LIMITS.IDEMPOTENCY_TTL_DEFAULT_MS)
    }; at most ${duration(LIMITS.IDEMPOTENCY_TTL_MAX_MS)}`,
    row`transactions in flight | ${
      size(LIMITS.UNPUBLISHED_BYTES_MAX)
    } of records`,
    row`batch of \`transform\` or \`consume --to\` | 1,000 records, or about ${
      readSize("net/client/**/transform.ts", "BATCH_BYTES_TARGET")
    }`,
  ];
}

function listKafkaTransactionLimits(): Row[] {
  const ranges = LIMITS.TRANSACTION_RANGE_COUNT_MAX;
  const finishedProducers = LIMITS.PRODUCER_COUNT_MAX *
    readConstant("core/**/producer*.ts", "FINISHED_FRACTION");
  return [
    row`timeout | \`--transaction-timeout-max\`, by default ${
      duration(LIMITS.TRANSACTION_TIMEOUT_MAX_DEFAULT_MS)
    }`,
    row`open transactions | ${LIMITS.OPEN_TRANSACTION_COUNT_MAX}, with ${ranges} partitions and ${
      size(LIMITS.PENDING_OFFSET_BYTES_MAX)
    } of group offsets in total`,
    row`size of a transactional ID | ${LIMITS.TRANSACTIONAL_ID_BYTES_MAX} bytes`,
    row`[idle transactional IDs](kafka_behavior.md#idle-ids) | ${
      size(LIMITS.COMPACT_ID_BYTES_MAX)
    }, half for one subject`,
    row`transactional IDs in one listing | ${
      readConstant("net/service/**/*.ts", "LISTED_IDS_MAX")
    }; a listing that matches more fails with \`POLICY_VIOLATION\``,
    row`producers between transactions, counted per log | ${finishedProducers}, apart from other producers; the oldest may then continue with any sequence number`,
    row`offset ranges that are open, or aborted and not yet packed | ${ranges}; transactional producers then wait`,
  ];
}

function listQueueLimits(): Row[] {
  return [
    row`queues | ${LIMITS.QUEUE_COUNT_MAX}, each with ${LIMITS.QUEUE_WORKERS_MAX} workers that hold ${LIMITS.QUEUE_JOBS_PER_WORKER_MAX} jobs each`,
    row`lease | ${duration(LIMITS.QUEUE_LEASE_MIN_MS)} to ${
      duration(LIMITS.QUEUE_LEASE_MAX_MS)
    }`,
    row`delayed, failed or blocked jobs | only the disk; of those that cannot move to the [store](jobs.md#waiting-jobs), ${LIMITS.QUEUE_WAITING_JOBS_MAX} for a queue, or ${LIMITS.QUEUE_DEFERRED_JOBS_MAX} delayed ones with no finished job between them`,
    row`schedules | ${LIMITS.SCHEDULES_PER_TOPIC_MAX} for a topic, each with an ID of ${LIMITS.SCHEDULE_ID_BYTES_MAX} bytes and a record of ${
      size(LIMITS.SCHEDULE_RECORD_BYTES_MAX)
    }`,
    row`failed jobs with a stored reason | ${LIMITS.QUEUE_REASONS_MAX}`,
    row`result of a job | ${size(LIMITS.JOB_RESULT_BYTES_MAX)}`,
  ];
}

/** A template tag that formats numbers, and splits "resource | limit" into a row. */
function row(
  texts: TemplateStringsArray,
  ...values: readonly (string | number)[]
): Row {
  const formatted = values.map((value) =>
    typeof value === "number" ? count(value) : value
  );
  const text = String.raw({ raw: texts }, ...formatted);
  const [resource = "", limit = ""] = text.split(" | ");
  return [resource, limit];
}

function count(value: number): string {
  return value.toLocaleString("en-US");
}

/** Formats a size in the largest unit that divides it. */
function size(bytes: number): string {
  if (bytes % 2 ** 20 === 0) return `${count(bytes / 2 ** 20)} MiB`;
  if (bytes % 2 ** 10 === 0) return `${count(bytes / 2 ** 10)} KiB`;
  return `${count(bytes)} bytes`;
}

const UNITS_MS = [
  ["day", 86_400_000],
  ["hour", 3_600_000],
  ["minute", 60_000],
  ["second", 1_000],
] as const;

/** Formats a duration in the largest unit that divides it. */
function duration(ms: number): string {
  const [unit, unitMs] = UNITS_MS.find(([, unitMs]) => ms % unitMs === 0) ??
    ["millisecond", 1];
  return `${count(ms / unitMs)} ${unit}${ms === unitMs ? "" : "s"}`;
}

function readSize(files: string, name: string): string {
  return size(readConstant(files, name));
}

/**
 * Returns the value of a constant that is private to a module. Exactly one of the
 * files that match the glob pattern must declare it, as an arithmetic expression of
 * numbers and of the constants in core/limits.ts.
 */
export function readConstant(files: string, name: string): number {
  const declaration = new RegExp(`^(?:export )?const ${name} = ([^;]+);`, "m");
  const expressions = globSync(files, { cwd: ROOT }).flatMap((file) =>
    declaration.exec(readFileSync(join(ROOT, file), "utf8"))?.[1] ?? []
  );
  if (expressions.length !== 1) {
    throw new Error(
      `Cannot read ${name}: ${expressions.length} files in ${files} declare it`,
    );
  }
  const evaluate = new Function(
    ...Object.keys(LIMITS),
    `return ${expressions[0]}`,
  );
  return evaluate(...Object.values(LIMITS));
}
