/**
 * A checker for elections that pre-vote should have prevented.
 *
 * A node must not campaign in a term that already had a leader when its
 * pre-vote began: a majority knew that term, so every majority contains a node
 * that rejects the pre-vote. The invariant holds only while the membership is
 * fixed, because majorities that are several changes apart need not intersect.
 */
import type { RaftEvent, RoleName } from "../../../core/raft/ready.ts";
import { fail } from "./fail.ts";

/** Detects unnecessary elections in the Raft events of all nodes. */
export class ElectionChecker {
  /** The highest term that has had a leader. */
  #ledTerm = 0;
  /**
   * The term of each node's pre-vote, and the highest term with a leader when
   * the node first requested pre-votes in it. The first request counts because
   * its responses may still be in flight when the node retries.
   */
  readonly #asking = new Map<string, { term: number; ledTerm: number }>();
  readonly #roles = new Map<string, RoleName>();
  #isFixed = true;
  /** The IDs of the initial members, joined by commas. */
  #founding: string | undefined;

  /**
   * Records an event of node `id`, and fails if it starts an unnecessary
   * election.
   */
  event(id: string, event: RaftEvent): void {
    if (event.kind === "configuration_changed") {
      const members = event.configuration.members.map((it) => it.id).join();
      if (members !== "") this.#founding ??= members;
      if (members !== (this.#founding ?? "")) this.#isFixed = false;
    }
    if (event.kind !== "role_changed") return;
    const { role, term } = event;
    const asked = this.#asking.get(id);
    const previousRole = this.#roles.get(id);
    this.#roles.set(id, role);
    if (role === "pre_candidate" && asked?.term !== term) {
      this.#asking.set(id, { term, ledTerm: this.#ledTerm });
    }
    if (role === "leader") this.#ledTerm = Math.max(this.#ledTerm, term);
    if (role !== "candidate" || asked?.term !== term - 1) return;
    // A leadership transfer skips the pre-vote.
    if (previousRole !== "pre_candidate") return;
    if (!this.#isFixed || term > asked.ledTerm) return;
    fail(
      `Unnecessary election: ${id} campaigns in term ${term}, but term ${asked.ledTerm} already had a leader`,
    );
  }
}
