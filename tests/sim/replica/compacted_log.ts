/**
 * A workload for a compacted log. It overwrites and deletes a few keys, and
 * checks scans and lookups against what was sent and acknowledged:
 *
 * - A record never changes its offset.
 * - The newest record of a key is never lost.
 * - A key is absent only if a tombstone may be its newest record, and has expired.
 * - A tombstone stays until the cursor has passed it.
 * - Every tombstone that was removed for its age is below `expiredOffset`.
 */
import { COMPACTION_LABELS } from "../../../core/cluster/logs/compaction_settings.ts";
import { encodeLogCommand } from "../../../core/cluster/logs/log_commands.ts";
import { isProglogError, outcomeOf } from "../../../core/errors.ts";
import {
  encodeRecords,
  TOMBSTONE_FLAG,
} from "../../../core/log/record/record.ts";
import type { Replica } from "../../../core/replica/replica.ts";
import { fail } from "../world/fail.ts";
import { decodeBatch, scanLog, type SimRecord } from "../world/log_reads.ts";
import { SeededRandom } from "../world/random.ts";
import { type Audit, type AuditedLog, LogAuditor } from "./audits.ts";
import type { ReplicaCluster } from "./replica_cluster.ts";
import type { CheckedNode } from "./replica_checks.ts";
import { encodeCursorCommand } from "../../../core/cluster/cursors/cursor_commands.ts";
import { CURSORS, LOGS } from "../../../core/cluster/section_tags.ts";

const NAME = "keyed";
const KEYS = [..."abcdefghijkl"];
const TOMBSTONE_CHANCE = 0.25;
const CURSOR_NAME = "reader";
const COMMIT_CHANCE = 0.1;
const AUDIT_EVERY_MS = 150;

const utf8 = new TextEncoder();

/** A record that was sent. Its timestamp is its ID. */
interface Write {
  readonly id: number;
  readonly key: string;
  /** The value, or undefined for a tombstone. */
  readonly value: string | undefined;
  readonly sentMs: number;
  /** The offset, once the record has been acknowledged or read. */
  offset?: number;
  isRejected?: boolean;
}

/** Writes to a compacted log and checks its readers. */
export class CompactedLog {
  readonly #cluster: ReplicaCluster;
  readonly #random: SeededRandom;
  readonly #tombstoneAgeMs: number;
  /** All writes. The position of each is its ID minus 1. */
  readonly #writes: Write[] = [];
  readonly #writesByOffset = new Map<number, Write>();
  /** Whether the log needs a cursor before its first write. */
  #needsCursor: boolean;
  /** The highest offset that was sent for the cursor, or Infinity if there is no cursor. */
  #cursorOffsetMax: number;

  constructor(cluster: ReplicaCluster, seed: number) {
    this.#cluster = cluster;
    this.#random = new SeededRandom(seed ^ 0xc0a7);
    this.#tombstoneAgeMs = this.#random.pick([0, 500, 60_000]);
    this.#needsCursor = seed % 2 === 1;
    this.#cursorOffsetMax = this.#needsCursor ? 0 : Infinity;
  }

  /** Schedules writes and audits until the safety phase ends. */
  start(writeEveryMs: number): void {
    if (writeEveryMs === Infinity) return;
    const [cluster, random] = [this.#cluster, this.#random];
    const audit: Audit = async (log, { node, isAbandoned }) => {
      await this.#checkLookup(log, node.id, random.pick(KEYS));
      await this.#checkScan(log, node, isAbandoned);
    };
    const auditor = new LogAuditor(cluster, NAME, audit);
    const write = () => cluster.request(random, (it) => this.#write(it));
    cluster.every(writeEveryMs, write, random);
    cluster.every(
      AUDIT_EVERY_MS,
      () => auditor.start(random.pick([...cluster.nodes.values()])),
      random,
    );
  }

  /** Checks the log of a node that has caught up. */
  async check(node: CheckedNode): Promise<void> {
    const log = node.replica?.findLog(NAME);
    const end = Math.max(-1, ...this.#writesByOffset.keys()) + 1;
    if ((log?.stableOffset ?? 0) < end) {
      fail(`Durability: ${NAME} ends before offset ${end} on ${node.id}`);
    }
    if (log === undefined) return;
    while (!await this.#checkScan(log, node));
    await this.#checkLookup(log, node.id, this.#random.pick(KEYS));
  }

  async #write(replica: Replica): Promise<void> {
    const log = replica.findLog(NAME);
    if (log === undefined) return await this.#create(replica);
    if (this.#needsCursor) return await this.#createCursor(replica);
    const random = this.#random;
    if (this.#cursorOffsetMax < Infinity && random.chance(COMMIT_CHANCE)) {
      return await this.#commit(replica, random.below(log.stableOffset + 1));
    }
    const id = this.#writes.length + 1;
    // Later keys are rare, so that their records stay in old packs.
    const key = KEYS[random.below(1 + random.below(KEYS.length))]!;
    const isTombstone = random.chance(TOMBSTONE_CHANCE);
    const value = isTombstone ? undefined : `${NAME}:${id}`;
    const write: Write = { id, key, value, sentMs: this.#cluster.events.nowMs };
    this.#writes.push(write);
    const records = encodeRecords([{
      key: utf8.encode(key),
      value: utf8.encode(value ?? ""),
      timestampMs: id,
      flags: isTombstone ? TOMBSTONE_FLAG : 0,
    }]);
    try {
      this.#place(write, (await log.propose({ records, count: 1 })).offset);
    } catch (error) {
      if (!isProglogError(error)) throw error;
      write.isRejected = outcomeOf(error) === "not_done";
    }
  }

  async #create(replica: Replica): Promise<void> {
    const labels = new Map([
      [COMPACTION_LABELS.mode, "on"],
      [COMPACTION_LABELS.tombstoneAgeMs, String(this.#tombstoneAgeMs)],
    ]);
    const bytes = encodeLogCommand({
      kind: "create",
      name: NAME,
      createdBy: "",
      change: { labels, retentionBytes: Infinity, retentionMs: Infinity },
    });
    await replica.execute({ section: LOGS, bytes });
  }

  async #createCursor(replica: Replica): Promise<void> {
    const bytes = encodeCursorCommand({
      kind: "put",
      logId: replica.sections.logs.findId(NAME)!,
      name: CURSOR_NAME,
      offset: 0,
    });
    const { ok } = await replica.execute({ section: CURSORS, bytes });
    if (ok) this.#needsCursor = false;
  }

  async #commit(replica: Replica, offset: number): Promise<void> {
    this.#cursorOffsetMax = Math.max(this.#cursorOffsetMax, offset);
    const logId = replica.sections.logs.findId(NAME)!;
    const commits = [{ logId, name: CURSOR_NAME, epoch: 0, offset }];
    const bytes = encodeCursorCommand({ kind: "commit", commits });
    await replica.execute({ section: CURSORS, bytes });
  }

  /** Records the offset of a write, and checks that it has only one. */
  #place(write: Write, offset: number): void {
    const other = this.#writesByOffset.get(offset) ?? write;
    if ((write.offset ?? offset) !== offset || other !== write) {
      fail(
        `Compaction: write ${write.id} is at offsets ${write.offset} and ${offset}, which holds write ${other.id}`,
      );
    }
    write.offset = offset;
    this.#writesByOffset.set(offset, write);
  }

  #recordRead(record: SimRecord, node: string): void {
    const write = this.#writes[record.timestampMs - 1];
    const value = record.isTombstone ? undefined : record.value;
    if (
      write?.key !== record.key || write.value !== value || write.isRejected
    ) {
      return fail(`Compaction: ${node} returned ${JSON.stringify(record)}`);
    }
    this.#place(write, record.offset);
  }

  async #checkLookup(log: AuditedLog, node: string, key: string) {
    const end = log.stableOffset;
    const { signal } = new AbortController();
    const batch = await log.findLatest(utf8.encode(key), signal);
    const [record] = batch === undefined ? [] : decodeBatch(batch);
    if (record !== undefined) this.#recordRead(record, node);
    if ((record?.key ?? key) !== key) {
      fail(`Compaction: ${node} returned key ${record?.key} for ${key}`);
    }
    this.#checkNewest(key, { found: record?.offset, end, node, log });
    this.#cluster.countEvent("key_lookup");
  }

  /**
   * Scans the log. Resolves to false if it could not check the newest records,
   * because the scan may have overlapped a compaction. Exemption: such a scan is
   * no snapshot. The final check repeats it.
   */
  async #checkScan(
    log: AuditedLog,
    { id: node, disk, replica }: CheckedNode,
    isAbandoned = () => false,
  ): Promise<boolean> {
    const manifestName = replica?.packStatus.manifestName;
    const end = log.stableOffset;
    const newest = new Map<string, number>();
    let count = 0;
    await scanLog(
      { disk, log, mayHaveGaps: true },
      {
        isAbandoned,
        onRecord: (record) => {
          this.#recordRead(record, node);
          newest.set(record.key, record.offset);
          count += 1;
        },
      },
    );
    if (isAbandoned() || replica?.packStatus.manifestName !== manifestName) {
      return false;
    }
    if (log.lowestOffset > 0) fail(`Deletion: ${node} has trimmed ${NAME}`);
    if (count < end) this.#cluster.countEvent("compacted_read");
    for (const key of KEYS) {
      this.#checkNewest(key, { found: newest.get(key), end, node, log });
    }
    return true;
  }

  /**
   * Checks the offset that was found for a key by a read that began when the
   * log ended at `end`.
   */
  #checkNewest(
    key: string,
    { found, end, node, log }: {
      readonly log: AuditedLog;
      readonly found: number | undefined;
      readonly end: number;
      readonly node: string;
    },
  ): void {
    const writes = this.#writes.filter((write) =>
      write.key === key && !write.isRejected
    );
    const floor = Math.max(
      -1,
      ...writes.map(({ offset = end }) => offset < end ? offset : -1),
    );
    if (found !== undefined && found < floor) {
      fail(
        `Compaction: key ${key} has offset ${found} on ${node}, but was overwritten or deleted at ${floor}`,
      );
    }
    if (found !== undefined || floor === -1) return;
    const { nowMs, clockErrorMs } = this.#cluster.limits;
    const expiredMs = nowMs() + clockErrorMs() - this.#tombstoneAgeMs;
    const tombstones = writes.filter(({ value, sentMs, offset = Infinity }) =>
      value === undefined && offset >= floor && sentMs <= expiredMs
    );
    if (tombstones.length === 0) {
      fail(`Compaction: ${node} has lost key ${key} at offset ${floor}`);
    }
    const lowest = Math.min(...tombstones.map(({ offset = floor }) => offset));
    if (lowest >= this.#cursorOffsetMax) {
      fail(
        `Compaction: ${node} has removed the tombstone of ${key} before the cursor passed it`,
      );
    }
    if (lowest >= log.expiredOffset) {
      fail(
        `Compaction: ${node} does not report that it has removed the tombstone of ${key}`,
      );
    }
    this.#cluster.countEvent("tombstone_removed");
  }
}
