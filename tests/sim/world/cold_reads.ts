/**
 * Evicts the page cache of simulated disks at random, so that reads go cold and
 * complete after a virtual delay. It also checks that only the reads listed in
 * `BLOCKING_READERS` ever block a process on cold data.
 */
import { isCold } from "../../../core/cold_read.ts";
import { offset } from "../../../core/ids.ts";
import type { Replica } from "../../../core/replica/replica.ts";
import type { MemoryDisk } from "../../support/memory_disk.ts";
import { MemoryPageCache } from "../../support/memory_page_cache.ts";
import { withStackTrace } from "../../support/stack_trace.ts";
import type { Machine } from "./host.ts";
import { SeededRandom } from "./random.ts";

/** The share of seeds in which reads go cold. */
const COLD_SEED_SHARE = 0.5;
/** A small page, because simulated segments are small. */
const PAGE_BYTES = 128;
const CLIENT_READ_BYTES = 1_000;

/**
 * The functions that may block on cold data. Exemption: they are rare, and match
 * the list in core/replica/reads/README.md.
 */
const BLOCKING_READERS = new RegExp([
  // Opening a replica, or the empty log after a snapshot.
  "log/recovery",
  "stored/recover\\.ts",
  "#openFirstSegment",
  // A follower's comparison of its log with the leader's, and its truncation.
  "raft/follower\\.ts",
  "raft/snapshot\\.ts",
  "verifyAcknowledged",
  "#truncate",
  // The last steps of the recovery from damaged entries.
  "#finishReplay",
  "findEndOffsets",
].join("|"));

/** The interface through which `ColdReads` reports to the simulator. */
export interface ColdReadObserver {
  countEvent(eventName: string): void;
  reportViolation(cause: unknown): void;
}

/** The cold reads of one run. */
export class ColdReads {
  /** A stream of its own, so that it does not shift the other draws of a seed. */
  readonly #random: SeededRandom;
  readonly #observer: ColdReadObserver;
  readonly #isEnabled: boolean;
  readonly #evictEveryMs: number;

  /** Creates the cold reads of a seed. */
  constructor({ seed, evictEveryMs, observer }: {
    readonly seed: number;
    readonly evictEveryMs: number;
    readonly observer: ColdReadObserver;
  }) {
    this.#random = new SeededRandom(seed ^ 0xc01d);
    this.#observer = observer;
    this.#evictEveryMs = evictEveryMs;
    this.#isEnabled = this.#random.chance(COLD_SEED_SHARE);
  }

  /** Gives `disk` an empty page cache that is valid until the machine stops. */
  attach(disk: MemoryDisk, machine: Machine): void {
    if (!this.#isEnabled) return;
    const random = this.#random;
    const isOpaque = random.chance(0.3);
    const delayMaxMs = random.pick([1, 5, 20]);
    const pageCache = disk.pageCache = new MemoryPageCache({
      pageBytes: PAGE_BYTES,
      isOpaque,
      waitForDevice: () => {
        this.#observer.countEvent(isOpaque ? "portable_read" : "cold_read");
        const delayMs = random.between({ from: 0, to: delayMaxMs });
        return new Promise((resolve) => machine.after(delayMs, resolve));
      },
      onBlockingRead: (path) => this.#checkBlockingRead(path),
    });
    const evictLater = () =>
      machine.after(
        random.between({ from: 1, to: 2 * this.#evictEveryMs }),
        () => {
          pageCache.evict(random.chance(0.5) ? random : undefined);
          evictLater();
        },
      );
    evictLater();
  }

  #checkBlockingRead(path: string): void {
    if (!/\.(segment|index|pack)$/.test(path)) return;
    const error = withStackTrace(() =>
      new Error(`No blocking: a read of ${path} waited for the disk`)
    );
    if (BLOCKING_READERS.test(error.stack ?? "")) return;
    this.#observer.reportViolation(error);
  }
}

/**
 * Reads at `from` as a client does, and reports whether that was cold. A later
 * read by a checker then verifies the fetched bytes.
 */
export function isColdAt(
  disk: MemoryDisk,
  log: Pick<Replica, "read">,
  from: number,
): boolean {
  return disk.pageCache !== undefined && isCold(log.read({
    offset: offset(from),
    bytesMax: CLIENT_READ_BYTES,
    endOffset: offset(Number.MAX_SAFE_INTEGER),
    headroomBytes: 0,
  }));
}

/** Runs a checker's read, for which all of `disk` is in the page cache. */
export function withWarmDisk<T>({ pageCache }: MemoryDisk, read: () => T): T {
  if (pageCache) pageCache.isBypassed = true;
  try {
    return read();
  } finally {
    if (pageCache) pageCache.isBypassed = false;
  }
}
