/**
 * Replicates the suspicion that a cluster is a copy of the owner of its prefix. It is
 * a reserved label of the default log:
 *
 *   PREFIX          Another cluster has used the prefix. Only an operator ends this.
 *   PREFIX VOTERS   A leader's directory was copied or moved. VOTERS is the checksum
 *                   of the voters' IDs at that time, and only they can vouch for it.
 *
 * Members report with their heartbeats whether their own directories are suspected.
 * The leader of an unsuspected cluster vouches for a follower that has moved.
 */
import type { Head } from "../../archive/owner_objects.ts";
import { crc32 } from "../../bytes/crc32.ts";
import { createLabelCommand } from "../../cluster/features/feature_state.ts";
import type { Sections } from "../../cluster/sections.ts";
import { LOG_SETTINGS } from "../../cluster/logs/setting_table.ts";
import { isProglogError } from "../../errors.ts";
import { DEFAULT_LOG_ID } from "../../ids.ts";
import { voterIds } from "../../raft/configuration.ts";
import type { PackReport } from "../../raft/messages.ts";
import { majority } from "../../raft/quorum.ts";
import { getElectionTimeoutMs } from "../election_timeout.ts";
import { rejectedError } from "../errors.ts";
import type { ReplicaLoop } from "../loop/replica_loop.ts";
import type { PackStorage } from "../pack_store/pack_storage.ts";
import type { StorageReports } from "../health/storage_reports.ts";
import type { TaskCommands } from "../proposals/task_commands.ts";
import type { ReplicaOptions } from "../types.ts";
import type { Origin } from "./origin.ts";
import type { ArchiveTerm } from "./term.ts";

const LABEL = LOG_SETTINGS.archiveSuspicion.label;
/** The number of checks during the wait for the first reports of the followers. */
const REPORT_POLLS = 10;

/** The dependencies of `CopySuspicion`. */
export interface CopySuspicionParts {
  readonly options: ReplicaOptions;
  readonly sections: Sections;
  readonly loop: ReplicaLoop;
  readonly storage: Pick<PackStorage, "prefix">;
  readonly reports: StorageReports;
  readonly commands: Pick<TaskCommands, "execute">;
  readonly origin: Origin;
  readonly onFailure: (cause: unknown) => void;
}

/** A replica's view of whether its cluster may be a copy. */
export class CopySuspicion {
  readonly #parts: CopySuspicionParts;

  constructor(parts: CopySuspicionParts) {
    this.#parts = parts;
  }

  /** Whether the cluster or this node's directory is suspected. */
  get isSuspected(): boolean {
    return this.#isReplicated || this.#isLocal;
  }

  /** Whether another cluster is known to have used the prefix. */
  get isConflict(): boolean {
    return this.#label === this.#parts.storage.prefix;
  }

  /** The value of `PackReport.origin` in this node's next report. */
  get report(): PackReport["origin"] {
    const { origin, loop, sections } = this.#parts;
    if (!origin.isLoaded) return undefined;
    if (this.#isLocal) return "suspected";
    if (loop.leadership.role !== "leader") {
      return origin.isNew ? undefined : "confirmed";
    }
    // The label may be in an entry that this leader has not applied.
    if (!loop.isCurrentLeader || sections.isSuspended) return undefined;
    return this.#isReplicated ? "suspected" : "confirmed";
  }

  /** Applies the leader's report to this node's directory. It is cheap. */
  poll(): void {
    const { origin, reports, storage, onFailure } = this.#parts;
    if (!origin.isNew && !this.#isLocal) return;
    const report = reports.leader?.packs?.origin;
    if (this.#isReplicated || report === "suspected") {
      // A new member inherits the suspicion, even if the label did not fit.
      if (origin.isNew) origin.suspect(storage.prefix).catch(onFailure);
    } else if (report === "confirmed") origin.clear().catch(onFailure);
  }

  /**
   * Replicates the suspicion of this leader's directory, and ends the suspicion if
   * the voters vouch for the cluster. It does not use the archive.
   */
  async update(term: ArchiveTerm): Promise<void> {
    if (this.#isLocal && !this.#isReplicated) {
      await this.#setLabel(term, this.#movedLabel).catch(ignoreFailure);
      await this.#waitForReports(term);
    }
    if (this.#isVouchedFor) await this.dismiss(term);
  }

  /** Ends the suspicion of a move if the cluster has written a head since. */
  async acceptHeads(term: ArchiveTerm, own: readonly Head[]): Promise<void> {
    const isOnlyMove = !this.#isReplicated || this.#label === this.#movedLabel;
    if (isOnlyMove && this.#parts.origin.isRefutedBy(term.prefix, own)) {
      await this.dismiss(term);
    }
  }

  /** Records that another cluster has used the prefix. */
  async recordConflict(term: ArchiveTerm): Promise<void> {
    await this.#parts.origin.suspect(term.prefix);
    await this.#setLabel(term, term.prefix).catch(ignoreFailure);
  }

  /** Ends the suspicion of the cluster and of this leader's directory. */
  async dismiss(term: ArchiveTerm): Promise<void> {
    await this.#setLabel(term, "");
    await this.#parts.origin.clear();
  }

  /**
   * Whether so many voters run in confirmed directories that the originals of the
   * others could not form a majority.
   */
  get #isVouchedFor(): boolean {
    if (this.#label !== this.#movedLabel) return false;
    const { reports, loop, options: { nodeId } } = this.#parts;
    const followers = new Map(reports.followers());
    const voters = voterIds(loop.raft.configuration);
    const unconfirmed = voters.filter((id) =>
      id === nodeId
        ? this.#isLocal
        : followers.get(id)?.packs?.origin !== "confirmed"
    );
    return unconfirmed.length < majority(voters.length);
  }

  /** Waits until all followers have reported, for at most an election timeout. */
  async #waitForReports(term: ArchiveTerm): Promise<void> {
    const { reports, loop, options } = this.#parts;
    for (let count = 0; count < REPORT_POLLS; count++) {
      const followerCount = loop.raft.configuration.members.length - 1;
      if ([...reports.followers()].length >= followerCount) return;
      await term.sleep(getElectionTimeoutMs(options) / REPORT_POLLS);
      term.check();
    }
  }

  async #setLabel(term: ArchiveTerm, value: string): Promise<void> {
    term.check();
    if (this.#label === value) return;
    const command = createLabelCommand(LABEL, value);
    const result = await this.#parts.commands.execute(command);
    if (!result.ok) throw rejectedError(result);
  }

  get #isLocal(): boolean {
    return this.#parts.origin.isSuspected(this.#parts.storage.prefix);
  }

  /** Whether the label applies. It does not after a fork, a restore or a recovery. */
  get #isReplicated(): boolean {
    return this.#label.split(" ")[0] === this.#parts.storage.prefix;
  }

  get #label(): string {
    const log = this.#parts.sections.logs.get(DEFAULT_LOG_ID);
    return log?.labels.get(LABEL) ?? "";
  }

  /** The label for a move that is detected under the current voters. */
  get #movedLabel(): string {
    const { storage, loop } = this.#parts;
    const voters = voterIds(loop.raft.configuration).toSorted().join(" ");
    return `${storage.prefix} ${crc32(voters)}`;
  }
}

/** Ignores a failed command. The node's own suspicion makes the next check retry. */
function ignoreFailure(error: unknown): void {
  if (!isProglogError(error)) throw error;
}
