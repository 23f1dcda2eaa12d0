/**
 * Tests a follower's access to the archive, so that a missing mount or permission is
 * reported before the node leads. The result affects neither readiness nor elections.
 */
import type { Scheduler } from "../../core/env.ts";
import { isProglogError, ProglogError } from "../../core/errors.ts";
import type { ArchiveAddress, ObjectStore } from "../../core/object_store.ts";
import {
  LOCAL,
  manifestKey,
  type StoredObject,
} from "../../core/pack/names.ts";
import type { Replica } from "../../core/replica/replica.ts";
import { MINUTE_MS, SECOND_MS } from "../../core/timing/time.ts";
import { alignDelayToSecond } from "../../core/timing/whole_second.ts";
import type { ArchiveAccess } from "./archive_access.ts";
import type { Host } from "./host.ts";
import type { Part } from "./parts.ts";

/** The interval at which the monitor checks whether a test is due. */
const POLL_INTERVAL_MS = 5 * SECOND_MS;
/** The time between a successful test of a bucket and the next one. Requests cost money. */
const BUCKET_INTERVAL_MS = 5 * MINUTE_MS;
/** The time between the tests of a directory, which can be unmounted on one machine. */
const DIRECTORY_INTERVAL_MS = 8 * SECOND_MS;
/**
 * The number of consecutive failures that is reported. One may be transient.
 * After a node has started, `status --wait` allows for this many polls.
 */
const FAILURES_BEFORE_REPORT = 2;

/** The dependencies of an `ArchiveMonitor`. */
export interface ArchiveMonitorOptions {
  readonly host: Pick<Host, "clock" | "scheduler" | "logger" | "fail">;
  readonly archives: Pick<ArchiveAccess, "openForProbe">;
  readonly replica: () =>
    | Pick<Replica, "isLeader" | "nodeId" | "sections" | "archiveStatus">
    | undefined;
}

/** Tests the archive when a node starts, joins or stops leading, and periodically. */
export class ArchiveMonitor implements Part {
  readonly name = "archive monitor";
  readonly #options: ArchiveMonitorOptions;
  #cancelTimer: ReturnType<Scheduler["after"]> = () => undefined;
  #running: Promise<void> | undefined;
  /** The store of the test in progress. */
  #store: ObjectStore | undefined;
  #nextTestAtMs = -Infinity;
  #failureCount = 0;
  #error: string | undefined;
  #isStopped = false;

  constructor(options: ArchiveMonitorOptions) {
    this.#options = options;
  }

  /** Why this follower cannot use the archive; undefined if it can, or if it leads. */
  get error(): string | undefined {
    return this.#options.replica()?.isLeader ? undefined : this.#error;
  }

  start(): Promise<void> {
    this.#schedulePoll();
    return Promise.resolve();
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    this.#cancelTimer();
    this.#store?.close();
    await this.#running;
  }

  #schedulePoll(): void {
    if (this.#isStopped) return;
    const { host } = this.#options;
    const delayMs = alignDelayToSecond(host.clock.wallMs(), POLL_INTERVAL_MS);
    this.#cancelTimer = host.scheduler.after(delayMs, () => {
      this.#running = this.#poll().then(
        () => this.#schedulePoll(),
        (cause) => host.fail(cause),
      );
    });
  }

  async #poll(): Promise<void> {
    const { clock } = this.#options.host;
    const replica = this.#options.replica();
    const archive = replica?.sections.storage.archive;
    // The leader's backup reports its own failures.
    if (replica === undefined || archive === undefined || replica.isLeader) {
      return this.#reset(-Infinity);
    }
    const { prefix } = replica.archiveStatus;
    if (prefix === "" || clock.monotonicMs() < this.#nextTestAtMs) return;
    try {
      await this.#test(archive, {
        prefix,
        nodeId: replica.nodeId,
        manifest: replica.sections.storage.published,
      });
      const intervalMs = archive.url.startsWith("file://")
        ? DIRECTORY_INTERVAL_MS
        : BUCKET_INTERVAL_MS;
      this.#reset(clock.monotonicMs() + intervalMs);
    } catch (error) {
      if (!isProglogError(error)) throw error;
      if (!this.#isStopped) this.#recordFailure(error);
    }
  }

  /** Lists the cluster's prefix, finds the manifest, and writes and deletes a small object. */
  async #test(
    archive: ArchiveAddress,
    { prefix, nodeId, manifest }: {
      readonly prefix: string;
      readonly nodeId: string;
      readonly manifest: StoredObject;
    },
  ): Promise<void> {
    // The leader logs the store's warnings.
    const store = this.#options.archives.openForProbe(archive, () => undefined);
    this.#store = store;
    try {
      // A write would succeed in the empty mount point of a share.
      // The owner's objects are few, but an archive that no owner has claimed has none.
      const isEmpty = async (keyPrefix: string): Promise<boolean> =>
        (await store.list(keyPrefix)).objects.length === 0;
      if (await isEmpty(`${prefix}/owner/`) && await isEmpty(`${prefix}/`)) {
        throw new ProglogError(
          "not_found",
          `this node sees none of the cluster's objects in ${archive.url}`,
        );
      }
      if (manifest.home !== LOCAL && await isEmpty(manifestKey(manifest))) {
        throw new ProglogError(
          "not_found",
          `this node does not see the cluster's manifest ${manifest.name} in ${archive.url}, so it may have an outdated copy of the archive`,
        );
      }
      const key = `${prefix}/probes/${nodeId}`;
      await store.put(key, Uint8Array.of(0));
      await store.delete(key);
    } finally {
      this.#store = undefined;
      store.close();
    }
  }

  #recordFailure({ message }: ProglogError): void {
    if (++this.#failureCount < FAILURES_BEFORE_REPORT) return;
    if (this.#error === undefined) {
      this.#options.host.logger.warn("this node cannot use the archive", {
        error: message,
      });
    }
    this.#error = message;
  }

  #reset(nextTestAtMs: number): void {
    this.#nextTestAtMs = nextTestAtMs;
    this.#failureCount = 0;
    this.#error = undefined;
  }
}
