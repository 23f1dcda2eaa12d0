/**
 * The rule by which a leader below the current feature level ends that state. Such a
 * leader serves only reads, status and trims, because this release has no code that
 * writes at a lower level. It either hands leadership back to an older member, which
 * has that code, or raises the level. A member is *older* if its release does not
 * support the current level.
 *
 * Invariants:
 * 1. The level is raised only if a majority of the voters supports it and responds, so
 *    the cluster keeps its quorum when the older members stop at the raise.
 * 2. The level is not raised while an older member responds, unless it is drained.
 *    Until the raise, every member can therefore return to the older release.
 * 3. The level is not raised above a pin.
 *
 * Example, with the voters a, b and c at level 15:
 *
 *   a is upgraded, and wins an election    b and c respond     hand back to b
 *   b stops, and makes a the leader        c responds          hand back to c
 *   b is upgraded                          c still leads       no decision is needed
 *   c stops, and makes b the leader        a and b support 16  raise
 */
import { assert } from "../../assert.ts";
import type { NodeId } from "../../raft/configuration.ts";
import { majority } from "../../raft/quorum.ts";

/** A member of the cluster, as the leader sees it. */
export interface UpgradeMember {
  readonly id: NodeId;
  readonly name: string;
  readonly isVoter: boolean;
  /** "unknown" until the member's announcement has arrived. */
  readonly release: "current" | "older" | "unknown";
  /** "awaited" while a new leader has not had the time to hear from the member. */
  readonly contact: "responds" | "awaited" | "absent";
  /** Whether an operator has prepared the member for a stop. */
  readonly isDrained: boolean;
}

/** The facts on which the decision depends. */
export interface UpgradeFacts {
  /** All members, including the leader. */
  readonly members: readonly UpgradeMember[];
  /** Whether a pin forbids the current level. */
  readonly isPinned: boolean;
  /** Whether damaged entries keep the leader from executing commands. */
  readonly isDamaged: boolean;
}

/** The leader's next step. */
export type UpgradeStep =
  | { readonly kind: "raise" }
  | {
    readonly kind: "hand_back";
    readonly successors: readonly UpgradeMember[];
    /** Whether the level would be raised if the successors stopped. */
    readonly hasMajority: boolean;
  }
  | {
    readonly kind: "wait";
    readonly reason:
      | "contact"
      | "damage"
      | "minority"
      | "older_learner"
      | "pin";
    /** The members that the reason concerns. */
    readonly members: readonly UpgradeMember[];
  };

/** Returns the next step of a leader that is below the current level. */
export function decideUpgrade(
  { members, isPinned, isDamaged }: UpgradeFacts,
): UpgradeStep {
  const voters = members.filter(({ isVoter }) => isVoter);
  const upgraded = voters.filter(({ release, contact }) =>
    release === "current" && contact === "responds"
  );
  const hasMajority = upgraded.length >= majority(voters.length);
  const others = members.filter(({ release, contact, isDrained }) =>
    release !== "current" && contact !== "absent" && !isDrained
  );
  const older = others.filter(({ release, contact }) =>
    release === "older" && contact === "responds"
  );
  const successors = older.filter(({ isVoter }) => isVoter);
  if (successors.length > 0) {
    return { kind: "hand_back", successors, hasMajority };
  }
  if (isPinned) return { kind: "wait", reason: "pin", members: [] };
  if (isDamaged) return { kind: "wait", reason: "damage", members: [] };
  if (older.length > 0) {
    return { kind: "wait", reason: "older_learner", members: older };
  }
  if (others.length > 0) {
    return { kind: "wait", reason: "contact", members: others };
  }
  if (!hasMajority) {
    const missing = voters.filter((voter) => !upgraded.includes(voter));
    assert(missing.length > 0, "A minority must lack a voter");
    return { kind: "wait", reason: "minority", members: missing };
  }
  return { kind: "raise" };
}

/** Explains why a step has not ended the upgrade yet, and what an operator can do. */
export function describeUpgradeStep(step: UpgradeStep): string {
  if (step.kind === "raise") return "the leader is raising it";
  const members = step.kind === "wait" ? step.members : step.successors;
  const names = members.map(({ name }) => name).sort().join(", ");
  if (step.kind === "hand_back") {
    return `the leader is handing over to an older release on ${names}; if this lasts, upgrade ${names}`;
  }
  switch (step.reason) {
    case "contact":
      return `the leader is waiting to learn the release of ${names}`;
    case "damage":
      return "the leader has damaged entries; repair or trim them, as `proglog doctor` explains";
    case "minority":
      return `too few voters run the new release; upgrade or start ${names}`;
    case "older_learner":
      return `an older release runs on ${names}, which cannot lead; upgrade ${names}`;
    case "pin":
      return "the cluster is pinned; run `proglog cluster feature-level unpin`";
  }
}
