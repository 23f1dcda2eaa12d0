/**
 * Needless elections: nobody campaigns in a term that somebody led already when
 * the pre-vote for it began. A majority knew that term, and of any majority that
 * was asked one must have said so. Only where members do not change: majorities
 * that are several changes apart need not meet.
 */
import type { RaftEvent, RoleName } from "../../../core/raft/ready.ts";
import { fail } from "./fail.ts";

export class ElectionChecker {
  /** The highest term that anybody has led. */
  #ledTerm = 0;
  /**
   * What that was when a node first asked for pre-votes in its term: answers to
   * that may still be under way when it asks again.
   */
  readonly #asking = new Map<string, { term: number; ledTerm: number }>();
  readonly #roles = new Map<string, RoleName>();
  #isFixed = true;
  #founding: string | undefined;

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
    // A transfer of leadership skips the pre-vote.
    if (previousRole !== "pre_candidate") return;
    if (!this.#isFixed || term > asked.ledTerm) return;
    fail(`Needless election: ${id} in term ${term}, ${asked.ledTerm} was led`);
  }
}
