/**
 * Reports, sets and removes the pin of the feature level (core/cluster/features/pin.ts),
 * and keeps a replica from starting in a cluster that is pinned below its level.
 */
import type { LevelVersion } from "../../cluster/features/feature_levels.ts";
import { createPinCommand } from "../../cluster/features/feature_state.ts";
import {
  checkPin,
  checkUnpin,
  decodePinCommand,
  findPin,
  isPinCommand,
  type MemberPin,
  type Pin,
} from "../../cluster/features/pin.ts";
import type { Sections } from "../../cluster/sections.ts";
import { ProglogError } from "../../errors.ts";
import { rejectedError } from "../errors.ts";
import type { ReplicaLoop } from "../loop/replica_loop.ts";
import type { Proposals } from "../proposals/proposals.ts";
import type { PendingEntries } from "../stored/pending_entries.ts";
import type { ReplicaOptions } from "../types.ts";

/** The dependencies of `LevelPin`. */
export interface LevelPinParts {
  readonly options: Pick<ReplicaOptions, "upgrade">;
  readonly sections: Sections;
  readonly proposals: Pick<Proposals, "execute">;
  readonly loop: Pick<ReplicaLoop, "raft">;
}

/** The feature level of a cluster, as it is reported to operators. */
export interface LevelStatus extends LevelVersion {
  readonly pin: Pin | undefined;
}

/** The operator's view of the level and its pin. Only the leader can change the pin. */
export class LevelPin {
  readonly #parts: LevelPinParts;

  constructor(parts: LevelPinParts) {
    this.#parts = parts;
  }

  /** The level and the pin. */
  get status(): LevelStatus {
    const { features } = this.#parts.sections;
    return { ...features.current, pin: findPin(features.pin, this.#members) };
  }

  /** Pins the level, by default at its current value. */
  async pin(level?: number): Promise<void> {
    const { sections: { features }, proposals } = this.#parts;
    const pin = level ?? features.supportedLevel;
    const error = checkPin(pin, features.supportedLevel);
    if (error !== undefined) throw error;
    const result = await proposals.execute(createPinCommand(pin));
    if (result.ok) return;
    const message =
      `Cannot pin the feature level: the pin needs a label of topic "default". ${result.message}`;
    throw rejectedError({ ...result, message });
  }

  /** Removes the pin, if there is one. Rejects while the flag of a member sets one. */
  async unpin(): Promise<void> {
    const error = checkUnpin(this.#members);
    if (error !== undefined) throw error;
    await this.#parts.proposals.execute(createPinCommand(undefined));
  }

  /** The flags of the running members. */
  get #members(): MemberPin[] {
    const { options: { upgrade }, loop } = this.#parts;
    const { configuration, id: selfId } = loop.raft.status;
    return configuration.members.flatMap(({ id, name }) => {
      if (id === selfId) return { name, pinnedLevel: upgrade?.pinnedLevel };
      const member = upgrade?.findMember(id);
      return member?.hasStopped === false
        ? { name, pinnedLevel: member.pinnedLevel }
        : [];
    });
  }
}

/**
 * Throws if a pin forbids the level at which this release writes. The node's own flag
 * replaces the stored pin, so that a cluster can end a pin without its former release.
 */
export function throwIfPinned(
  { upgrade }: Pick<ReplicaOptions, "upgrade">,
  { sections: { features }, pendingEntries }: {
    readonly sections: Sections;
    readonly pendingEntries: Pick<PendingEntries, "findLastCommand">;
  },
): void {
  const { supportedLevel } = features;
  const flag = upgrade?.pinnedLevel;
  // The end of the log is applied only once a leader has confirmed it.
  const change = pendingEntries.findLastCommand(isPinCommand);
  const stored = change === undefined ? features.pin : decodePinCommand(change);
  const pin = flag ?? (features.isCurrent ? undefined : stored);
  if (pin === undefined || pin >= supportedLevel) return;
  // A stopped node cannot learn that the cluster has removed its pin.
  const remedy = flag === undefined
    ? `start the new agents once with --feature-level-pin ${supportedLevel}, even if you have unpinned the cluster since this node stopped`
    : "start this agent without --feature-level-pin";
  throw new ProglogError(
    "invalid_argument",
    `Cannot start: the feature level is pinned at ${pin}, and this release needs level ${supportedLevel}. The data is unchanged. To upgrade as docs/upgrades.md describes, ${remedy}`,
    { details: { kind: "feature_pinned", pin } },
  );
}
