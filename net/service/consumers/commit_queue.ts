/**
 * Commits of cursors at a leader: of each cursor the newest, and many cursors in
 * one command, so that readers may commit after every record. What waits here is
 * lost with the leader, and read again.
 */
import { assert } from "../../../core/assert.ts";
import {
  type CursorCommit,
  encodeCursorCommand,
} from "../../../core/cluster/cursor_commands.ts";
import {
  COMMIT_RESULTS,
  type CommitResult,
  CURSORS,
} from "../../../core/cluster/cursors.ts";
import type { Scheduler } from "../../../core/env.ts";
import { ProglogError } from "../../../core/errors.ts";
import { COMMAND_BYTES_MAX } from "../../../core/limits.ts";
import type { GroupReplica } from "../replica.ts";

/** How long a commit may wait for others. */
const COMMIT_INTERVAL_MS = 100;
/** A commit without its name: four varints and a length. */
const COMMIT_BYTES = 40;

interface Waiting {
  commit: CursorCommit;
  readonly written: PromiseWithResolvers<number>;
}

export class CommitQueue {
  readonly #replica: GroupReplica;
  readonly #scheduler: Scheduler;
  /** By cursor and epoch: an older holder does not hide what a newer one did. */
  #waiting = new Map<string, Waiting>();
  #cancel: (() => void) | undefined;

  constructor(options: { replica: GroupReplica; scheduler: Scheduler }) {
    this.#replica = options.replica;
    this.#scheduler = options.scheduler;
  }

  /**
   * Resolves when a majority has it, or a later one of the same cursor, to that
   * one's offset: all who wait share the answer. Rejects with `fenced`, `not_found`, and as `Group.execute`.
   */
  add(commit: CursorCommit): Promise<number> {
    const key = `${commit.logId} ${commit.epoch} ${commit.name}`;
    let waiting = this.#waiting.get(key);
    if (waiting === undefined) {
      waiting = { commit, written: Promise.withResolvers() };
      // Not everybody waits for it.
      waiting.written.promise.catch(() => undefined);
      this.#waiting.set(key, waiting);
    }
    if (commit.offset > waiting.commit.offset) waiting.commit = commit;
    this.#cancel ??= this.#scheduler.after(
      COMMIT_INTERVAL_MS,
      () => this.flush(),
    );
    return waiting.written.promise;
  }

  /** Proposes all that waits, before whatever the caller proposes next. */
  flush(): void {
    this.#cancel?.();
    this.#cancel = undefined;
    let batch: Waiting[] = [];
    let bytes = 0;
    for (const waiting of this.#waiting.values()) {
      bytes += COMMIT_BYTES + waiting.commit.name.length;
      if (bytes > COMMAND_BYTES_MAX) {
        this.#write(batch);
        batch = [];
        bytes = COMMIT_BYTES + waiting.commit.name.length;
      }
      batch.push(waiting);
    }
    this.#waiting = new Map();
    if (batch.length > 0) this.#write(batch);
  }

  close(): void {
    this.#cancel?.();
  }

  /** Never rejects: each waiting commit has its own answer. */
  async #write(batch: readonly Waiting[]): Promise<void> {
    const commits = batch.map(({ commit }) => commit);
    const bytes = encodeCursorCommand({ kind: "commit", commits });
    try {
      const result = await this.#replica.execute({ section: CURSORS, bytes });
      assert(result.ok, "Commits of cursors were refused as a whole");
      for (const [at, { commit, written }] of batch.entries()) {
        const became = COMMIT_RESULTS[result.response[at] ?? 0] ?? "done";
        const failure = failureOf(commit, became);
        if (failure === undefined) written.resolve(commit.offset);
        else written.reject(failure);
      }
    } catch (error) {
      for (const { written } of batch) written.reject(error);
    }
  }
}

/** What a commit that did not count is answered. */
export function failureOf(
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
          ? `Cannot commit cursor "${name}" without its lease: another reader has it`
          : `Cannot commit cursor "${name}" under the lease ${epoch}: a newer one was given, or it was reset`,
        { details: { cursor: name, epoch } },
      );
    case "not_found":
      return new ProglogError("not_found", `There is no cursor "${name}"`, {
        details: { cursor: name },
      });
  }
}
