/** The period during which one leader works on one prefix of one archive. */
import type { ClusterArchive } from "../../archive/catalog.ts";
import type { Sections } from "../../cluster/sections.ts";
import type { Term } from "../../ids.ts";
import type { ArchiveAddress, ObjectStore } from "../../object_store.ts";
import type { Pause } from "../../pack/run.ts";
import { SECOND_MS, sleep } from "../../timing/time.ts";
import { notLeaderError } from "../errors.ts";
import type { ReplicaLoop } from "../loop/replica_loop.ts";
import { createPause } from "../tasks/pacer.ts";
import type { PackStorage } from "../pack_store/pack_storage.ts";
import type { PendingEntries } from "../stored/pending_entries.ts";
import type { ReplicaOptions } from "../types.ts";

const CHECK_INTERVAL_DEFAULT_MS = 5 * SECOND_MS;

/** The dependencies of `ArchiveTerm`. */
export interface ArchiveTermParts {
  readonly options: ReplicaOptions;
  readonly sections: Sections;
  readonly loop: ReplicaLoop;
  readonly storage: PackStorage;
  readonly pendingEntries: PendingEntries;
}

/**
 * A leader's access to the archive. It ends with the Raft term, with a change of the
 * prefix or the address, or by `stop`.
 */
export class ArchiveTerm {
  readonly number: Term;
  readonly prefix: string;
  /** The interval at which the leader checks who owns the prefix. */
  readonly checkIntervalMs: number;
  /** Yields to the event loop, and throws once the term has ended. */
  readonly pause: Pause;
  readonly #parts: ArchiveTermParts;
  readonly #address: ArchiveAddress | undefined;
  readonly #stopping = new AbortController();

  constructor(parts: ArchiveTermParts) {
    const { options, sections, loop, storage, pendingEntries } = parts;
    this.#parts = parts;
    this.number = loop.leadership.term;
    this.prefix = storage.prefix;
    this.checkIntervalMs = options.ownerCheckIntervalMs ??
      CHECK_INTERVAL_DEFAULT_MS;
    this.#address = sections.storage.archive;
    this.pause = createPause({
      ...options,
      getAppendedBytes: () => pendingEntries.appliedBytes,
      // The backup must keep up with appends, so it only yields.
      getUrgency: () => 1,
      check: this.check,
    });
  }

  /** Whether the term has not ended. */
  get isCurrent(): boolean {
    const { loop: { leadership }, sections, storage } = this.#parts;
    return leadership.role === "leader" && leadership.term === this.number &&
      !this.#stopping.signal.aborted &&
      sections.storage.archive === this.#address &&
      storage.prefix === this.prefix;
  }

  /** Throws `not_leader` if the term has ended. */
  readonly check = (): void => {
    if (!this.isCurrent) {
      throw notLeaderError(this.#parts.loop.leadership.leaderId);
    }
  };

  /** The archive. It throws if the term has ended. */
  get store(): ObjectStore {
    this.check();
    return this.#parts.storage.getArchive();
  }

  /** The cluster's part of the archive. It throws if the term has ended. */
  get archive(): ClusterArchive {
    return { store: this.store, clusterId: this.prefix };
  }

  /** The monotonic time. */
  get nowMs(): number {
    return this.#parts.options.clock.monotonicMs();
  }

  /** A signal that aborts when `stop` is called. */
  get signal(): AbortSignal {
    return this.#stopping.signal;
  }

  /** Waits for a delay, or until `stop` is called. */
  sleep(delayMs: number): Promise<void> {
    return sleep(this.#parts.options.scheduler, delayMs, this.signal);
  }

  /** Ends the term, and has the replica start the next one. */
  restart(): void {
    this.stop();
    this.#parts.loop.wake();
  }

  /** Ends the term. */
  stop(): void {
    this.#stopping.abort();
  }
}
