/**
 * Reads the jobs in the stores of a backup's queues (net/service/queues/store), for a
 * restore of single logs. A queue's `finished` has their offsets, although they are open.
 */
import type { BackupBatch } from "../../../core/cluster/backup/backup_codec.ts";
import { storeName } from "../../../core/cluster/logs/ledger_names.ts";
import type { QueueState } from "../../../core/cluster/queues/queues.ts";
import {
  countStoredJobs,
  hasStoredJobs,
} from "../../../core/cluster/queues/store_state.ts";
import type { Sections } from "../../../core/cluster/sections.ts";
import type { LogId } from "../../../core/ids.ts";
import {
  decodeRecord,
  skipRecords,
} from "../../../core/log/record/record_walk.ts";
import { decodeValue } from "../../../net/service/queues/store/job_store.ts";
import {
  DEAD_JOB,
  KEY_KINDS,
  LINK,
  type Link,
  STORED_JOB,
} from "../../../net/service/queues/store/store_format.ts";
import type { ImportedJob } from "../../../net/service/queues/setup/store_import.ts";
import type { BackupDisk } from "./backup_file.ts";
import { selectCommitted } from "./committed_records.ts";
import { type BackupContents, readBackupRecords } from "./read_backup.ts";
import { describeNamedQueue } from "../../shared/queue_names.ts";

/** The open and dead jobs in the stores of some queues, in the order of their import. */
export type StoredJobs = ReadonlyMap<QueueState, readonly ImportedJob[]>;

/** The current values of a store, by key. */
type StoreValues = Map<string, Uint8Array>;

const decoder = new TextDecoder();
const NO_RECORD = new Uint8Array(0);

/** Returns a line for each queue whose store has jobs but is not in the backup. */
export function describeMissingStores(
  sections: Sections,
  logId?: LogId,
): string[] {
  const { queues } = sections;
  return (logId === undefined ? [...queues.values()] : queues.listByLog(logId))
    .filter((queue) =>
      hasStoredJobs(queue.store) && !findStoreId(sections, queue)
    )
    .map(({ logId, name, store }) =>
      `the backup lacks ${
        countStoredJobs(store) + store.summary.dead
      } waiting or dead jobs of ${
        describeNamedQueue({ log: sections.logs.name(logId)!, queue: name })
      }, because the program that took it did not know them`
    );
}

/**
 * Reads the stored jobs of some queues into memory. It leaves `isCorrected` false,
 * because only the ledger records corrections. See `readJobs`.
 */
export async function readStoredJobs(
  { disk, path, contents }: {
    readonly disk: BackupDisk;
    readonly path: string;
    readonly contents: BackupContents;
  },
  queues: readonly QueueState[],
): Promise<StoredJobs> {
  const owners = new Map<LogId, QueueState>();
  for (const queue of queues.filter(({ store }) => hasStoredJobs(store))) {
    const id = findStoreId(contents.sections, queue);
    if (id !== undefined) owners.set(id, queue);
  }
  if (owners.size === 0) return new Map();
  const stores = new Map<LogId, StoreValues>(
    owners.keys().map((id) => [id, new Map()]),
  );
  const batches = selectCommitted(readBackupRecords(disk, path), {
    ...contents,
    logs: contents.ledgers,
  });
  for await (const batch of batches) {
    const values = stores.get(batch.logId);
    if (values !== undefined) applyBatch(values, batch);
  }
  return new Map(
    owners.entries()
      .map(([id, queue]) => [queue, listJobs(queue, stores.get(id)!)]),
  );
}

function findStoreId(
  { logs }: Sections,
  { logId, epoch }: QueueState,
): LogId | undefined {
  return logs.findId(storeName(logId, epoch));
}

function applyBatch(values: StoreValues, { records }: BackupBatch): void {
  for (let at = 0; at < records.length; at = skipRecords(records, at, 1)) {
    const { key, value, tombstone } = decodeRecord(records, at);
    if (tombstone) values.delete(decoder.decode(key));
    // A copy does not keep the whole block in memory.
    else values.set(decoder.decode(key), value.slice());
  }
}

/**
 * Returns the jobs of a store in the order of their keys: those that have returned,
 * then the others that no chain holds, and then the chains from front to back.
 */
function listJobs(queue: QueueState, values: StoreValues): ImportedJob[] {
  const jobs = new Map<number, ImportedJob>();
  const deadJobs: ImportedJob[] = [];
  const links: (Link & { readonly number: number })[] = [];
  for (const [key, value] of values) {
    if (key.startsWith(KEY_KINDS.job)) {
      const job = decodeOpenJob(queue, value);
      if (job !== undefined) jobs.set(job.offset, job);
    } else if (key.startsWith(KEY_KINDS.deadJob)) {
      const { copy, ...job } = decodeValue(DEAD_JOB, value);
      const { keptUntilMs: dueMs = 0, appendTimeMs = 0, record = NO_RECORD } =
        copy ?? {};
      deadJobs.push({
        ...job,
        dueMs,
        appendTimeMs,
        record,
        isAdmitted: false,
        isDead: true,
        isCorrected: false,
      });
    } else if (key.startsWith(KEY_KINDS.link)) {
      const number = Number.parseInt(key.slice(KEY_KINDS.link.length));
      links.push({ number, ...decodeValue(LINK, value) });
    }
  }
  const chained = new Set(
    links
      .filter((it) => jobs.get(it.offset)?.appendTimeMs === it.appendTimeMs)
      .sort((a, b) => a.number - b.number)
      .map(({ offset }) => offset),
  );
  const order = new Set([
    ...queue.store.returned.keys(),
    ...jobs.keys().filter((offset) => !chained.has(offset)),
    ...chained,
  ]);
  return [...[...order].flatMap((it) => jobs.get(it) ?? []), ...deadJobs];
}

/** Decodes a job, with its failures since it has returned. Returns undefined if it has ended. */
function decodeOpenJob(
  queue: QueueState,
  value: Uint8Array,
): ImportedJob | undefined {
  const { state, key: _, ...job } = decodeValue(STORED_JOB, value);
  if (queue.store.returned.get(job.offset)?.isOpen === false) return undefined;
  const failure = queue.failed.get(job.offset);
  return {
    ...job,
    ...failure,
    reason: failure?.reason || job.reason,
    isAdmitted: state !== "delayed" || (failure?.attempts ?? 0) > job.attempts,
    isDead: false,
    isCorrected: false,
  };
}
