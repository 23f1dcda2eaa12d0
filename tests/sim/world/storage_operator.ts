/**
 * The operator's storage commands, and the check of erasures: once a node
 * reports that an erasure is complete, none of its files may hold a value whose
 * deletion was acknowledged before the erasure was requested.
 */
import { getArchiveProblem } from "../../../core/archive/types.ts";
import { isProglogError } from "../../../core/errors.ts";
import {
  encodeStorageCommand,
  type StorageCommand,
} from "../../../core/cluster/storage/storage_state.ts";
import { createEraseCommand } from "../../../core/replica/packs/erasure_progress.ts";
import type { Replica } from "../../../core/replica/replica.ts";
import type { MemoryDisk } from "../../support/memory_disk.ts";
import { ARCHIVE_ADDRESS, type SimArchive } from "./archive.ts";
import { fail } from "./fail.ts";
import { SeededRandom } from "./random.ts";
import type { StorageOptions } from "./storage_options.ts";
import type { World, WorldNode } from "./world.ts";

const RETRY_MS = 150;
const CHECK_EVERY_MS = 100;
const DECIDE_EVERY_MS = 400;

/**
 * Matches the tag and length of a record's value, if text follows. The codec of
 * the simulators leaves all three unchanged.
 */
// deno-lint-ignore no-control-regex
const VALUE_START = /\n[\x04-\x20][a-z]/g;

const latin1 = new TextDecoder("latin1");

/** A node whose files can be inspected. */
interface StorageNode extends WorldNode {
  readonly disk: MemoryDisk;
}

/** A simulated cluster with an archive. */
type StorageWorld = World<StorageNode> & { readonly archive: SimArchive };

/** An acknowledged request for an erasure. */
interface Erasure {
  /** An upper bound on the index of the request's entry. */
  readonly index: number;
  readonly values: ReadonlySet<string>;
  /** The nodes whose files have been checked. */
  readonly checkedIds: Set<string>;
}

/** Configures the storage of a simulated cluster, and requests erasures. */
export class StorageOperator {
  readonly #world: StorageWorld;
  readonly #options: StorageOptions;
  readonly #random: SeededRandom;
  readonly #getDeletedValues: () => Iterable<string>;
  /** The commands that have not been acknowledged yet. */
  readonly #pending = new Set<StorageCommand>();
  #erasure: Erasure | undefined;
  /** Whether the cluster's twin is gone, so that its holds may be removed. */
  mayClaim = false;
  /** The time at which the operator first saw that the cluster had lost its prefix. */
  #deniedAtMs: number | undefined;

  /** `getDeletedValues` returns the values whose deletion was acknowledged. */
  constructor(world: StorageWorld, setup: {
    readonly seed: number;
    readonly options: StorageOptions;
    readonly getDeletedValues: () => Iterable<string>;
  }) {
    this.#world = world;
    this.#options = setup.options;
    this.#random = new SeededRandom(setup.seed ^ 0x09e7);
    this.#getDeletedValues = setup.getDeletedValues;
  }

  /** Schedules the commands of the run. */
  start(): void {
    const [world, random] = [this.#world, this.#random];
    const { eraseWithinMs, eraseEveryMs, archiveAtMs } = this.#options;
    const { backupIntervalMs, archiveKeepMs } = this.#options;
    if (eraseWithinMs < Infinity) {
      this.#submit({ kind: "configure", change: { eraseWithinMs } }, 0);
    }
    if (archiveAtMs < Infinity) {
      const change = { backupIntervalMs, archiveKeepMs };
      this.#submit({ kind: "configure", change }, archiveAtMs);
      this.#submit({ kind: "archive", address: ARCHIVE_ADDRESS }, archiveAtMs);
      this.#watchArchive();
    }
    if (eraseEveryMs === Infinity) return;
    const erase = () =>
      world.request(random, (it) => this.#execute(it, { kind: "erase" }));
    world.every(eraseEveryMs, erase, random);
    world.every(CHECK_EVERY_MS, () => this.checkErasure(), random);
  }

  /** Requests an erasure, and repeats the request until it is acknowledged. */
  erase(): void {
    this.#submit({ kind: "erase" }, 0);
  }

  /** Whether all commands that are repeated have been acknowledged. */
  get isIdle(): boolean {
    return this.#pending.size === 0;
  }

  /** Checks the files of the nodes that have completed the last erasure. */
  checkErasure(): void {
    const erasure = this.#erasure;
    if (erasure === undefined) return;
    for (const { id, disk, replica } of this.#world.nodes.values()) {
      if (replica === undefined || erasure.checkedIds.has(id)) continue;
      const isComplete = replica.packStatus.isErasedLocally &&
        replica.sections.storage.erasure.index >= erasure.index;
      if (!isComplete) continue;
      erasure.checkedIds.add(id);
      // Exemption: only an operator removes saved copies of discarded entries.
      const files = disk.paths().filter((path) => !path.includes("/discarded/"))
        .map((path) => [path, disk.contentOf(path)] as const);
      checkErased(files, { values: erasure.values, place: id });
      if (erasure.values.size > 0) this.#world.countEvent("erasure_checked");
    }
  }

  /** Fails if an object holds a value that the last erasure covers. */
  checkArchiveErased(objects: Iterable<readonly [string, Uint8Array]>): void {
    const { values = new Set<string>() } = this.#erasure ?? {};
    checkErased(objects, { values, place: "the archive" });
    if (values.size > 0) this.#world.countEvent("archive_erasure_checked");
  }

  /** Takes the decision that a leader asks for, if an injected fault explains it. */
  #watchArchive(): void {
    const world = this.#world;
    world.events.after(DECIDE_EVERY_MS, () => this.#watchArchive());
    for (const node of world.nodes.values()) {
      const { replica } = node;
      if (!replica?.isLeader || !world.isReachable(node)) continue;
      this.#decide(replica).catch((error) => {
        if (!isProglogError(error)) world.reportViolation(error);
      });
    }
  }

  async #decide(replica: Replica): Promise<void> {
    const world = this.#world;
    const { archive, events: { nowMs } } = world;
    const { lastError, holds } = replica.archiveStatus;
    const problem = getArchiveProblem(lastError);
    if (needsFork(replica)) {
      if (!archive.mayHaveTwin) fail(`Archive: a false alarm: ${lastError}`);
      if (nowMs - (this.#deniedAtMs ??= nowMs) < this.#options.forkAfterMs) {
        return;
      }
      world.countEvent("storage_fork_started");
      await replica.archiveOwnership.fork().finally(() =>
        world.countEvent("storage_fork_ended")
      );
      world.recordEvent("storage_fork", "acknowledged");
    } else if (
      problem === "archive_missing" || (this.mayClaim && holds.length > 0)
    ) {
      const hasLostHead = archive.lostKeys.values().some((key) =>
        key.includes("/head-")
      );
      if (problem === "archive_missing" && !hasLostHead) {
        fail(`Archive: a false alarm: ${lastError}`);
      }
      await replica.archiveOwnership.claim({ dryRun: false });
      world.recordEvent("storage_claim", "acknowledged");
    }
  }

  /** Sends a command after `delayMs`, and repeats it until it succeeds. */
  #submit(command: StorageCommand, delayMs: number): void {
    this.#pending.add(command);
    this.#world.events.after(delayMs, () => {
      if (!this.#pending.has(command)) return;
      this.#submit(command, RETRY_MS);
      this.#world.request(this.#random, (it) => this.#execute(it, command));
    });
  }

  async #execute(replica: Replica, command: StorageCommand): Promise<void> {
    const values = new Set(
      command.kind === "erase" ? this.#getDeletedValues() : [],
    );
    if (command.kind === "archive") {
      await replica.archiveOwnership.enable(command.address);
    } else {
      const result = await replica.execute(
        command.kind === "erase"
          ? createEraseCommand(
            replica.sections,
            replica.packStatus.oldestErasure,
          )
          : encodeStorageCommand(command),
      );
      if (!result.ok) {
        fail(`Storage: ${command.kind} failed: ${result.message}`);
      }
    }
    this.#pending.delete(command);
    this.#world.recordEvent(`storage_${command.kind}`, "acknowledged");
    if (command.kind !== "erase") return;
    const { index } = replica.sections.storage.erasure;
    this.#erasure = { index, values, checkedIds: new Set() };
  }
}

/** Reports whether a leader says that another cluster may own its prefix. */
export function needsFork(replica: Replica | undefined): boolean {
  const problem = getArchiveProblem(replica?.archiveStatus.lastError);
  return problem === "archive_foreign" || problem === "archive_copy";
}

/** Fails if one of the files holds one of the values. */
function checkErased(
  files: Iterable<readonly [string, Uint8Array]>,
  { values, place }: {
    readonly values: ReadonlySet<string>;
    readonly place: string;
  },
): void {
  if (values.size === 0) return;
  for (const [path, bytes] of files) {
    const text = latin1.decode(bytes);
    for (const { index } of text.matchAll(VALUE_START)) {
      const length = text.charCodeAt(index + 1);
      const value = text.slice(index + 2, index + 2 + length);
      if (!values.has(value)) continue;
      fail(`Erasure: the deleted value ${value} is in ${path} on ${place}`);
    }
  }
}
