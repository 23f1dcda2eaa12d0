/**
 * Executes the commands of a restore on the leader, one at a time, so that the state
 * that it checks is the one that the command installs.
 */
import type { Command, CommandResult } from "../../cluster/replicated_state.ts";
import type { Sections } from "../../cluster/sections.ts";
import { ProglogError, withOutcome } from "../../errors.ts";
import type { Term } from "../../ids.ts";
import { notLeaderError } from "../errors.ts";
import type { ReplicaOptions } from "../types.ts";
import type { Proposals, ProposalsParts } from "./proposals.ts";

/** The dependencies of `RestoreCommands`. */
export interface RestoreCommandsParts
  extends Pick<ProposalsParts, "fence" | "leadership" | "pendingEntries"> {
  readonly options: Pick<ReplicaOptions, "isInsecure">;
  readonly sections: Sections;
  readonly proposals: Pick<Proposals, "execute">;
  readonly loop: { readonly isCurrentLeader: boolean };
}

/** Checks and proposes the commands of the restore section. */
export class RestoreCommands {
  readonly #parts: RestoreCommandsParts;
  /** Resolves when the last queued operation has ended. */
  #lastOperation: Promise<unknown> = Promise.resolve();

  constructor(parts: RestoreCommandsParts) {
    this.#parts = parts;
  }

  /** Executes a command of the restore section. */
  execute(command: Command): Promise<CommandResult> {
    return this.#runSerialized(() => this.#restore(command));
  }

  async #restore(command: Command): Promise<CommandResult> {
    const { sections, proposals, options } = this.#parts;
    const preview = sections.restored.preview(command.bytes);
    if (preview === undefined) return await proposals.execute(command);
    if ("ok" in preview) return preview;
    const backup = sections.createEmpty();
    backup.reset(preview.state);
    if (backup.restored.attachment.length > 0) throw attachmentError();
    if (backup.features.pin !== sections.features.pin) throw pinChangeError();
    const installsAccess = backup.access.revision > 0 &&
      sections.access.revision === 0;
    // Anyone could otherwise store a credential that becomes valid when TLS is enabled.
    if (installsAccess && options.isInsecure?.()) {
      throw new ProglogError(
        "invalid_argument",
        "Cannot restore the backup: it contains access, which an agent with --insecure cannot enforce; run the agent with TLS, or restore the topics with --topic",
      );
    }
    return await proposals.execute(command);
  }

  /**
   * Runs an operation after all earlier ones have ended and their entries have
   * been applied.
   */
  #runSerialized<T>(operation: () => Promise<T>): Promise<T> {
    const result = this.#lastOperation.then(async () => {
      const { term } = this.#checkLeader();
      await this.#waitUntilLogApplied();
      const { loop, leadership } = this.#parts;
      if (this.#checkLeader().term !== term || !loop.isCurrentLeader) {
        throw notLeaderError(leadership.leaderId);
      }
      return await operation();
    });
    this.#lastOperation = result.catch(() => undefined);
    return result;
  }

  /** Throws unless this node is the leader. */
  #checkLeader(): { readonly term: Term } {
    const { fence, leadership } = this.#parts;
    if (fence.error !== undefined) throw fence.error;
    if (leadership.role !== "leader") throw notLeaderError(leadership.leaderId);
    return { term: leadership.term };
  }

  /**
   * Waits until the entire log is applied. Its tail may contain a part of the
   * state from an earlier leader, or one whose outcome was reported as unknown.
   */
  async #waitUntilLogApplied(): Promise<void> {
    const { pendingEntries, leadership: { term } } = this.#parts;
    const index = pendingEntries.lastIndex;
    if (index <= pendingEntries.applied.index) return;
    await new Promise((committed, reject) => {
      const failed = (error: ProglogError) =>
        reject(withOutcome(error, "not_done"));
      pendingEntries.wait({ index, term, committed, failed });
    });
  }
}

/** Returns the error for a state that lacks the sections in its attachment. */
function attachmentError(): ProglogError {
  return new ProglogError(
    "invalid_argument",
    "Cannot restore the backup: this client has not read all of its state; upgrade the CLI to the release of the agents",
    { details: { kind: "client_too_old" } },
  );
}

/** Returns the error for a state into which the client has not copied the cluster's pin. */
function pinChangeError(): ProglogError {
  return new ProglogError(
    "conflict",
    "Cannot restore the backup: that would change the pin of the feature level; run the restore again, with the CLI of the agents' release",
    { details: { kind: "restore" } },
  );
}
