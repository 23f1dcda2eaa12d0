/**
 * Executes the commands of a restore on the leader, one at a time, so that the state
 * that it checks is the one that the command installs.
 */
import { completeUploadedState } from "../../cluster/backup/backup_state.ts";
import { createPinCommand } from "../../cluster/features/feature_state.ts";
import type { Command, CommandResult } from "../../cluster/replicated_state.ts";
import { createPartCommands } from "../../cluster/restore_state.ts";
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
    const missingBytes = completeUploadedState(backup, preview.state);
    const { pin } = sections.features;
    if (pin !== undefined && backup.features.pin !== pin) {
      throw pinLossError(pin);
    }
    const installsAccess = backup.access.revision > 0 &&
      sections.access.revision === 0;
    // Anyone could otherwise store a credential that becomes valid when TLS is enabled.
    if (installsAccess && options.isInsecure?.()) {
      throw new ProglogError(
        "invalid_argument",
        "Cannot restore the backup: it contains access, which an agent with --insecure cannot enforce; run the agent with TLS, or restore the topics with --topic",
      );
    }
    const parts = createPartCommands(missingBytes, {
      backup: sections.restored.backup,
      position: preview.state.length,
    });
    for (const part of parts) {
      const result = await proposals.execute(part);
      if (!result.ok) return result;
    }
    const result = await proposals.execute(command);
    // Older clients send the pin of the cluster from which they took the backup.
    if (sections.features.pin !== pin) {
      await proposals.execute(createPinCommand(pin));
    }
    return result;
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

/**
 * Returns the error for a restore that would remove the pin. Older clients send
 * the backup's state without the target cluster's pin.
 */
function pinLossError(pin: number): ProglogError {
  return new ProglogError(
    "invalid_argument",
    `Cannot restore the backup: that would remove the pin at feature level ${pin}; restore it with the CLI of version 0.3.0 or later`,
  );
}
