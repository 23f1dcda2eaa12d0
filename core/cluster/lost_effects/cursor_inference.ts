/**
 * Infers the lost commands of cursors and queues from the intact entries after them.
 *
 * An epoch is the index of the entry that assigned it (plus a constant after a
 * restore), so a command shows whether a lost entry did. Suppose entry 20 is lost:
 *
 *   index  command                      original outcome   outcome in a plain replay
 *   10     A acquires the cursor        epoch 10           epoch 10
 *   20     B acquires the cursor        epoch 20           (lost)
 *   30     commit 500 with epoch 20     done               fenced: B's commit is undone
 *   40     commit 300 with epoch 10     fenced             done: A has the lease again
 *
 * Entry 30 names an epoch in the lost range, so the inference sets the epoch to 20
 * before that entry is applied. Both commits then have their original outcomes. All
 * rules have this form:
 *
 *   an intact entry                   shows that a lost one
 *   uses an epoch in the lost range   assigned a lease, reset a cursor or opened a queue
 *   acquires a missing cursor         created it
 *   resets from an unknown offset     committed that offset
 *   publishes an atomic write         made all conditions of the write true
 *
 * Invariants:
 * 1. The inference sees the entries after the lost range in order, each before it is
 *    applied. An intact entry that it has seen is thus newer than every lost one.
 * 2. An inferred epoch is in the lost range and above the cursor's, so a command that
 *    an intact entry has fenced stays fenced. Only a publication overrides this rule.
 * 3. A late command does not revive a cursor that an intact entry has deleted.
 *
 * A lost command on which no later entry depends cannot be inferred. `LossCorrector`
 * applies the corrections, and warns about the cursors that may lack a commit.
 */
import { assert } from "../../assert.ts";
import { tryCall } from "../../errors.ts";
import { logIndex } from "../../ids.ts";
import {
  type AtomicWrite,
  decodeAtomicCommand,
  isWrite,
} from "../atomic_writes/commands.ts";
import {
  type CursorRef,
  decodeCursorCommand,
} from "../cursors/cursor_commands.ts";
import type { CursorState } from "../cursors/cursors.ts";
import {
  decodeQueueCommand,
  encodeQueueCommand,
} from "../queues/queue_commands.ts";
import { isJobActive } from "../queues/queues.ts";
import type { CommittedEntry } from "../replicated_state.ts";
import type { SectionSet } from "../section_set.ts";
import type { Correction, Evidence, LostRange } from "./evidence.ts";
import { ATOMIC_WRITES, CURSORS, QUEUES } from "../section_tags.ts";
import { describeLog, describeReader } from "../logs/log_descriptions.ts";

/** A cursor or queue, and the epoch with which a command addresses it. */
interface Lease extends CursorRef {
  readonly epoch: number;
}

/** The inference during one replay of the entries that follow a lost range. */
export class CursorInference {
  readonly #evidence: Evidence;
  readonly #lost: LostRange;
  /** The cursors that have since been deleted. A late command must not revive them. */
  #deleted = new Set<string>();
  /** The offsets that the cursors had at the loss, until they are reset. */
  #offsetsAtLoss: Map<string, number>;

  /** Creates the inference. `cursors` is their state before the lost range. */
  constructor(
    evidence: Evidence,
    lost: LostRange,
    cursors: readonly CursorState[] = [],
  ) {
    this.#offsetsAtLoss = new Map(
      cursors.map((cursor) => [toKey(cursor), cursor.offset]),
    );
    this.#evidence = evidence;
    this.#lost = lost;
  }

  /** Returns the inference for a replay that starts where this one has ended. */
  fork(): CursorInference {
    const copy = new CursorInference(this.#evidence, this.#lost);
    copy.#deleted = new Set(this.#deleted);
    copy.#offsetsAtLoss = new Map(this.#offsetsAtLoss);
    return copy;
  }

  /** Yields the corrections that an entry needs. The caller must apply each at once. */
  *infer(sections: SectionSet, entry: CommittedEntry): Generator<Correction> {
    const { command, index } = entry;
    assert(index > this.#lost.lastIndex, "An entry must follow the lost range");
    if (command?.section === CURSORS) {
      yield* this.#inferFromCursorCommand(sections, command.bytes);
    } else if (command?.section === QUEUES) {
      const decoded = tryDecode(decodeQueueCommand, command.bytes);
      if (decoded && decoded.kind !== "open") {
        yield* this.#inferQueue(sections, decoded, entry);
      }
    } else if (command?.section === ATOMIC_WRITES) {
      const write = tryDecode(decodeAtomicCommand, command.bytes);
      if (write === undefined || !isWrite(write)) return;
      for (const commit of write.commits) {
        yield* this.#inferLease(sections, commit);
      }
      for (const job of write.jobs) {
        yield* this.#inferQueue(sections, job, entry);
      }
      if ("change" in write) {
        yield* this.#inferQueue(sections, write.change, entry);
      }
      if (this.#evidence.isPublished(index)) {
        yield* inferSuccess(sections, write, entry);
      }
    }
  }

  *#inferFromCursorCommand(
    sections: SectionSet,
    bytes: Uint8Array,
  ): Generator<Correction> {
    const command = tryDecode(decodeCursorCommand, bytes);
    if (command?.kind === "delete") this.#deleted.add(toKey(command));
    if (command?.kind === "release") yield* this.#inferLease(sections, command);
    if (command?.kind === "reset") yield* this.#inferOffset(sections, command);
    if (command?.kind === "commit") {
      for (const commit of command.commits) {
        yield* this.#inferLease(sections, commit);
      }
    }
    if (command?.kind !== "acquire") return;
    // The leader proposes a lease only for a cursor that exists.
    if (this.#mayExist(sections, command) && !sections.cursors.get(command)) {
      yield changeCursor(sections, command, {});
    }
    yield* this.#inferLease(sections, {
      ...command,
      epoch: command.expectedEpoch,
    });
  }

  /**
   * Infers the commit from which a relative reset started. If an intact entry has moved
   * the cursor since the loss, a different offset is a real conflict.
   */
  *#inferOffset(
    sections: SectionSet,
    reset: CursorRef & { readonly expectedOffset?: number | undefined },
  ): Generator<Correction> {
    const offsetAtLoss = this.#offsetsAtLoss.get(toKey(reset));
    this.#offsetsAtLoss.delete(toKey(reset));
    const cursor = sections.cursors.get(reset);
    if (cursor === undefined || cursor.offset !== offsetAtLoss) return;
    const { expectedOffset = cursor.offset } = reset;
    if (expectedOffset === cursor.offset) return;
    yield changeCursor(sections, reset, { offset: expectedOffset });
  }

  /** Infers the lease or the reset that assigned an epoch. */
  *#inferLease(sections: SectionSet, lease: Lease): Generator<Correction> {
    if (this.#isLost(sections, lease)) {
      yield changeCursor(sections, lease, { epoch: lease.epoch });
    }
  }

  /** Infers the creation of a queue. Its settings are lost. */
  *#inferQueue(
    sections: SectionSet,
    lease: Lease,
    entry: CommittedEntry,
  ): Generator<Correction> {
    if (!this.#isLost(sections, lease)) return;
    const { logId, name, epoch } = lease;
    // The command is repeated at the lost index, which gives the queue the same epoch.
    const index = logIndex(epoch - sections.restored.restoredEpochMax);
    yield {
      subject: describeCursor(sections, lease),
      apply: ({ queues, logs }) => {
        const offset = logs.startOffset(logId) ?? 0;
        const open = {
          kind: "open",
          logId,
          name,
          offset,
          createdBy: "",
        } as const;
        queues.execute(encodeQueueCommand(open), { ...entry, index });
      },
    };
  }

  /** Reports whether a lost entry assigned an epoch that the cursor has not reached (invariant 2). */
  #isLost(sections: SectionSet, lease: Lease): boolean {
    const index = lease.epoch - sections.restored.restoredEpochMax;
    return index >= this.#lost.firstIndex && index <= this.#lost.lastIndex &&
      this.#mayExist(sections, lease) &&
      (sections.cursors.get(lease)?.epoch ?? 0) < lease.epoch;
  }

  /** Reports whether no intact entry has deleted a cursor or its log (invariant 3). */
  #mayExist({ logs }: SectionSet, cursor: CursorRef): boolean {
    return logs.name(cursor.logId) !== undefined &&
      !this.#deleted.has(toKey(cursor));
  }
}

/** Yields the corrections with which a published write advances its cursors and jobs. */
function* inferSuccess(
  sections: SectionSet,
  write: AtomicWrite,
  entry: CommittedEntry,
): Generator<Correction> {
  const { atomicWrites } = sections;
  // First make the condition of each commit true, so that the write itself can succeed.
  for (const commit of write.commits) {
    const alone = { ...write, commits: [commit], jobs: [], appends: [] };
    if (atomicWrites.findFailure(alone) === undefined) continue;
    const { epoch, from, offset } = commit;
    yield changeCursor(sections, commit, {
      offset: from ?? offset - 1,
      ...(epoch === 0 ? { holder: "", leaseMs: 0 } : { epoch }),
    });
  }
  if (atomicWrites.findFailure(write) === undefined) return;
  // The replay will reject the write, for example because a log lacks lost records.
  // Its records are published, so the corrections must advance its cursors and jobs.
  for (const commit of write.commits) {
    yield changeCursor(sections, commit, { offset: commit.offset });
  }
  for (const job of write.jobs) {
    const queue = sections.queues.get(job);
    if (queue === undefined || !isJobActive(queue, job.offset)) continue;
    yield {
      subject: describeCursor(sections, job),
      apply: ({ queues }) => {
        if (queues.get(job) !== undefined) queues.completeJob(job, entry);
      },
    };
  }
  if ("change" in write) {
    const { change } = write;
    yield {
      subject: describeCursor(sections, change),
      apply: ({ queues }) => {
        if (queues.get(change)?.epoch !== change.epoch) return;
        queues.changeStore(change, entry, undefined);
      },
    };
  }
}

function changeCursor(
  sections: SectionSet,
  cursor: CursorRef,
  fields: Partial<CursorState>,
): Correction {
  return {
    subject: describeCursor(sections, cursor),
    apply: ({ cursors }) => cursors.overwrite(cursor, fields),
  };
}

/** Returns the name of a cursor for a message. */
export function describeCursor(
  sections: SectionSet,
  { logId, name }: CursorRef,
): string {
  return `${describeReader(name)} of ${describeLog(sections, logId)}`;
}

function toKey({ logId, name }: CursorRef): string {
  return `${logId} ${name}`;
}

function tryDecode<T>(
  decode: (bytes: Uint8Array) => T,
  bytes: Uint8Array,
): T | undefined {
  return tryCall(() => decode(bytes));
}
