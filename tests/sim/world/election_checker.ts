/**
 * A checker for elections that pre-vote should have prevented.
 *
 * A node must not campaign in a term that already had a leader when its
 * pre-vote began: a majority knew that term, so every majority contains a node
 * that rejects the pre-vote. Exemption: the invariant holds only while the
 * membership is fixed, because majorities that are several changes apart need not
 * intersect.
 */
import type { RaftEvent, RoleName } from "../../../core/raft/ready.ts";
import { fail } from "./fail.ts";

/** Detects unnecessary elections in the Raft events of all nodes. */
export class ElectionChecker {
  /** The highest term that has had a leader. */
  #leaderTerm = 0;
  /**
   * The term of each node's pre-vote, and the highest term with a leader when
   * the node first requested pre-votes in it. The first request counts because
   * its responses may still be in flight when the node retries.
   */
  readonly #preVotes = new Map<string, { term: number; leaderTerm: number }>();
  readonly #roles = new Map<string, RoleName>();
  #isMembershipFixed = true;
  /** The IDs of the initial members, joined by commas. */
  #initialMembers: string | undefined;

  /**
   * Records an event of node `id`, and fails if it starts an unnecessary
   * election.
   */
  event(id: string, event: RaftEvent): void {
    if (event.kind === "configuration_changed") {
      const members = event.configuration.members.map((member) => member.id)
        .join();
      if (members !== "") this.#initialMembers ??= members;
      if (members !== (this.#initialMembers ?? "")) {
        this.#isMembershipFixed = false;
      }
    }
    if (event.kind !== "role_changed") return;
    const { role, term } = event;
    const preVote = this.#preVotes.get(id);
    const previousRole = this.#roles.get(id);
    this.#roles.set(id, role);
    if (role === "pre_candidate" && preVote?.term !== term) {
      this.#preVotes.set(id, { term, leaderTerm: this.#leaderTerm });
    }
    if (role === "leader") this.#leaderTerm = Math.max(this.#leaderTerm, term);
    if (role !== "candidate" || preVote?.term !== term - 1) return;
    // A leadership transfer skips the pre-vote.
    if (previousRole !== "pre_candidate") return;
    if (!this.#isMembershipFixed || term > preVote.leaderTerm) return;
    fail(
      `Unnecessary election: ${id} campaigns in term ${term}, but term ${preVote.leaderTerm} already had a leader`,
    );
  }
}
