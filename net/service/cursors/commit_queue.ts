/**
 * Batches cursor commits on the leader. Only the latest commit of each cursor
 * is written, and many cursors share one command, so readers may commit after
 * every record. Pending commits are lost if the leader fails, and their records
 * are then delivered again.
 */
import { assert } from "../../../core/assert.ts";
import {
  type CursorCommit,
  encodeCursorCommand,
} from "../../../core/cluster/cursors/cursor_commands.ts";
import {
  COMMIT_RESULTS,
  type CommitResult,
} from "../../../core/cluster/cursors/cursors.ts";
import type { Scheduler } from "../../../core/env.ts";
import { ProglogError } from "../../../core/errors.ts";
import { COMMAND_BYTES_MAX } from "../../../core/limits.ts";
import type { GroupReplica } from "../replica.ts";
import { CURSORS } from "../../../core/cluster/section_tags.ts";
import { describeReader } from "../../../core/cluster/logs/log_descriptions.ts";

/** Maximum time that a commit waits for its batch. */
const COMMIT_INTERVAL_MS = 100;
/**
 * Maximum encoded size of a commit without the cursor's name: four varints and
 * a length.
 */
const COMMIT_OVERHEAD_BYTES = 40;

interface PendingCommit {
  commit: CursorCommit;
  readonly written: PromiseWithResolvers<number>;
}

/** The commits that have not been proposed yet. */
export class CommitQueue {
  readonly #replica: GroupReplica;
  readonly #scheduler: Scheduler;
  /**
   * The pending commits by cursor and epoch, so that a former lease holder
   * cannot overwrite the commit of the current one.
   */
  #pending = new Map<string, PendingCommit>();
  #cancelFlush: (() => void) | undefined;

  constructor(options: { replica: GroupReplica; scheduler: Scheduler }) {
    this.#replica = options.replica;
    this.#scheduler = options.scheduler;
  }

  /**
   * Queues a commit. Resolves with the committed offset, which may be that of a
   * later commit of the same cursor in the batch. Rejects with `fenced`,
   * `not_found`, or an error of `GroupReplica.execute`.
   */
  add(commit: CursorCommit): Promise<number> {
    const key = `${commit.logId} ${commit.epoch} ${commit.name}`;
    let pending = this.#pending.get(key);
    if (pending === undefined) {
      pending = { commit, written: Promise.withResolvers() };
      // Callers need not await the result.
      pending.written.promise.catch(() => undefined);
      this.#pending.set(key, pending);
    }
    if (commit.offset > pending.commit.offset) pending.commit = commit;
    this.#cancelFlush ??= this.#scheduler.after(
      COMMIT_INTERVAL_MS,
      () => this.flush(),
    );
    return pending.written.promise;
  }

  /**
   * Proposes all pending commits now, so that they precede the caller's next
   * proposal.
   */
  flush(): void {
    this.#cancelFlush?.();
    this.#cancelFlush = undefined;
    let batch: PendingCommit[] = [];
    let bytes = 0;
    for (const pending of this.#pending.values()) {
      bytes += COMMIT_OVERHEAD_BYTES + pending.commit.name.length;
      if (bytes > COMMAND_BYTES_MAX) {
        this.#write(batch);
        batch = [];
        bytes = COMMIT_OVERHEAD_BYTES + pending.commit.name.length;
      }
      batch.push(pending);
    }
    this.#pending = new Map();
    if (batch.length > 0) this.#write(batch);
  }

  /** Cancels the scheduled flush. */
  close(): void {
    this.#cancelFlush?.();
  }

  /**
   * Proposes a batch. It never rejects: errors go to the promise of each
   * commit.
   */
  async #write(batch: readonly PendingCommit[]): Promise<void> {
    const commits = batch.map(({ commit }) => commit);
    const bytes = encodeCursorCommand({ kind: "commit", commits });
    try {
      const result = await this.#replica.execute({ section: CURSORS, bytes });
      assert(result.ok, "A batch of cursor commits was rejected as a whole");
      for (const [index, { commit, written }] of batch.entries()) {
        const commitResult = COMMIT_RESULTS[result.response[index] ?? 0] ??
          "done";
        const failure = commitError(commit, commitResult);
        if (failure === undefined) written.resolve(commit.offset);
        else written.reject(failure);
      }
    } catch (error) {
      for (const { written } of batch) written.reject(error);
    }
  }
}

/**
 * Returns the error for the result of a commit, or undefined if it succeeded.
 */
export function commitError(
  { name, epoch }: Pick<CursorCommit, "name" | "epoch">,
  result: CommitResult,
): ProglogError | undefined {
  switch (result) {
    case "done":
      return undefined;
    case "fenced":
      return new ProglogError(
        "fenced",
        epoch === 0
          ? `Cannot commit ${
            describeReader(name)
          } without its lease: another reader has it`
          : `Cannot commit ${
            describeReader(name)
          } with lease epoch ${epoch}: a newer lease was granted, or the cursor was reset`,
        { details: { cursor: name, epoch } },
      );
    case "not_found":
      return new ProglogError(
        "not_found",
        `There is no ${describeReader(name)}`,
        {
          details: { cursor: name },
        },
      );
  }
}
