/**
 * Maintains the report of a possible loss (core/cluster/possible_loss.ts) on the
 * leader: records the details of a forced election, and dismisses the report.
 */
import {
  createDetailsCommand,
  createDismissalCommand,
  findPossibleLoss,
} from "../cluster/possible_loss.ts";
import type { Sections } from "../cluster/sections.ts";
import { ProglogError } from "../errors.ts";
import { getMemberNames } from "../raft/configuration.ts";
import { rejectedError } from "./errors.ts";
import type { ReplicaLoop } from "./loop/replica_loop.ts";
import type { Proposals } from "./proposals/proposals.ts";
import type { ReplicaOptions } from "./types.ts";

/** The dependencies of `LossReport`. */
export interface LossReportParts {
  readonly options: Pick<ReplicaOptions, "clock" | "watcher">;
  readonly sections: Sections;
  readonly loop: ReplicaLoop;
  readonly proposals: Pick<Proposals, "execute">;
}

/** Proposes the commands that change the report of a possible loss. */
export class LossReport {
  readonly #parts: LossReportParts;
  /** The last term in which this node led and checked for a forced election. */
  #checkedTerm = 0;

  constructor(parts: LossReportParts) {
    this.#parts = parts;
    parts.loop.addPoller(() => this.#recordDetails());
  }

  /**
   * Dismisses the forced election of `term` and all earlier ones. Rejects like
   * `Replica.execute`, and with `invalid_argument` unless it is the newest.
   */
  async dismiss(term: number): Promise<void> {
    const { loop, proposals } = this.#parts;
    const newest = loop.raft.forcedElections.at(-1);
    if (newest?.term !== term) {
      throw new ProglogError(
        "invalid_argument",
        `Cannot dismiss the possible loss of term ${term}: it is not the newest forced election`,
      );
    }
    const result = await proposals.execute(createDismissalCommand(newest));
    if (result.ok) return;
    const message =
      `Cannot dismiss the possible loss: that needs a label of topic "default". ${result.message}`;
    throw rejectedError({ ...result, message });
  }

  /**
   * Records the time and the absent members if this node has won a forced
   * election. If that fails, the report treats every member as absent.
   */
  #recordDetails(): void {
    const { options, sections, loop, proposals } = this.#parts;
    const { term } = loop.leadership;
    if (term === this.#checkedTerm || !loop.isWritableLeader) return;
    this.#checkedTerm = term;
    const { forcedElections, status } = loop.raft;
    const election = forcedElections.at(-1);
    if (election === undefined || status.forcedWithout === undefined) return;
    proposals.execute(createDetailsCommand(election, {
      timeMs: options.clock.wallMs(),
      absent: getMemberNames(status.configuration, status.forcedWithout),
      earlier: findPossibleLoss(sections.logs, forcedElections.slice(0, -1)),
    })).then((result) => {
      if (!result.ok) throw rejectedError(result);
    }).catch((error) =>
      options.watcher.warn?.(
        "cannot record which nodes were absent from a forced election",
        error,
      )
    );
  }
}
