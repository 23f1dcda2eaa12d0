/**
 * Executes the commands of background tasks with a deadline. A leader can keep its
 * role and still commit nothing, for example while its followers cannot write.
 *
 * A command that has missed its deadline is overdue, and may be committed at any
 * time. Until its outcome is known, all other commands are rejected, because they
 * were planned without its effect.
 */
import type { Command, CommandResult } from "../../cluster/replicated_state.ts";
import { ProglogError, withOutcome } from "../../errors.ts";
import type { Term } from "../../ids.ts";
import { getElectionTimeoutMs } from "../election_timeout.ts";
import type { Proposals } from "./proposals.ts";
import type { PendingEntries } from "../stored/pending_entries.ts";
import type { Leadership, ReplicaOptions } from "../types.ts";

/** The time within which some entry must be applied, in election timeouts. */
const DEADLINE_ELECTION_TIMEOUTS = 20;
/** The number of times that the entries ahead of a command may extend its deadline. */
const EXTENSIONS_MAX = 60;

/** The dependencies of `TaskCommands`. */
export interface TaskCommandsParts {
  readonly options: Pick<ReplicaOptions, "scheduler" | "raft" | "watcher">;
  readonly proposals: Pick<Proposals, "nextEntry" | "execute">;
  readonly pendingEntries: Pick<PendingEntries, "applied" | "lastIndex">;
  readonly leadership: Readonly<Leadership>;
}

/** A command that has been submitted, and the term in which it was. */
interface Submission {
  readonly term: Term;
}

/** The access of background tasks to the replicated state. */
export class TaskCommands {
  readonly #parts: TaskCommandsParts;
  readonly #overdue = new Set<Submission>();

  constructor(parts: TaskCommandsParts) {
    this.#parts = parts;
  }

  /**
   * Executes a command like `Replica.execute`. Rejects with an unknown outcome
   * after the deadline, and with "not_done" while another command is overdue.
   */
  execute(command: Command): Promise<CommandResult> {
    return new Promise((resolve, reject) => {
      this.checkNoneOverdue();
      const { leadership: { term }, options: { watcher } } = this.#parts;
      const submission = { term };
      // The command is proposed synchronously, so that the caller's checks still hold.
      const result = this.#parts.proposals.execute(command);
      const cancel = this.#startDeadline(() => {
        const error = overdueError();
        if (this.#overdue.size === 0) {
          watcher.warn?.("a background task cannot commit its command", error);
        }
        this.#overdue.add(submission);
        reject(error);
      });
      const settle = (): void => {
        cancel();
        this.#overdue.delete(submission);
        resolve(result);
      };
      result.then(settle, settle);
    });
  }

  /** Throws `unavailable` while a command is overdue. */
  checkNoneOverdue(): void {
    const { leadership, pendingEntries, proposals } = this.#parts;
    // The state shows that a command has ended even if its result never arrives.
    const isDrained = proposals.nextEntry === undefined &&
      pendingEntries.applied.index === pendingEntries.lastIndex;
    for (const submission of this.#overdue) {
      const hasEnded = isDrained || submission.term !== leadership.term;
      if (!hasEnded) throw withOutcome(overdueError(), "not_done");
      this.#overdue.delete(submission);
    }
  }

  /** Starts a deadline, and returns a function that cancels it. */
  #startDeadline(onExpiry: () => void): () => void {
    const { options, pendingEntries } = this.#parts;
    const timeoutMs = DEADLINE_ELECTION_TIMEOUTS *
      getElectionTimeoutMs(options);
    let cancel: () => void;
    const startTimer = (extensionCount: number): void => {
      const { index } = pendingEntries.applied;
      cancel = options.scheduler.after(timeoutMs, () => {
        const mayExtend = pendingEntries.applied.index > index &&
          extensionCount < EXTENSIONS_MAX;
        if (mayExtend) startTimer(extensionCount + 1);
        else onExpiry();
      });
    };
    startTimer(0);
    return () => cancel();
  }
}

function overdueError(): ProglogError {
  return new ProglogError(
    "unavailable",
    "Cannot change the replicated state: a command has not been committed in time, so a majority of the voters may be unable to write",
    { outcome: "unknown", details: { kind: "command_overdue" } },
  );
}
