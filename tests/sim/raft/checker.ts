/**
 * The safety invariants of Raft (figure 3 of the paper). After every event,
 * they are checked against everything that any node has committed, voted for or
 * written. The first failure ends the run with a `Violation`.
 */
import type { Message } from "../../../core/raft/messages.ts";
import type { RaftEvent, ReadState } from "../../../core/raft/ready.ts";
import type { MemoryEntry } from "../../core/raft/support/memory_log.ts";
import type {
  MemoryNode,
  NodeReady,
} from "../../core/raft/support/memory_node.ts";
import { renderEntry } from "../../core/raft/support/render.ts";
import { ElectionChecker } from "../world/election_checker.ts";
import { fail } from "../world/fail.ts";

interface Committed {
  readonly entry: MemoryEntry;
  /** The term of the first node that committed the entry. */
  readonly byTerm: number;
}

/**
 * Selects the invariants to check. "effects" checks only those that a client, a
 * disk or another node could observe. "all" adds the rules that a node follows
 * internally.
 */
export type Rules = "all" | "effects";

/** Checks the output of all nodes of a cluster against Raft's invariants. */
export class Checker {
  readonly reads = new ReadChecker();
  readonly #rules: Rules;
  readonly #elections = new ElectionChecker();
  readonly #leaders = new Map<number, string>();
  readonly #votes = new Map<string, string>();
  /**
   * The content of each entry and the term of its predecessor, keyed by
   * "index/term".
   */
  readonly #written = new Map<string, string>();
  /** The highest durable term of each node. */
  readonly #terms = new Map<string, number>();
  #committed: Committed[] = [];

  constructor(rules: Rules = "all") {
    this.#rules = rules;
  }

  /** The highest index that any node has committed. */
  get committedIndex(): number {
    return this.#committed.length;
  }

  /** The committed entries, starting at index 1. */
  get committed(): readonly MemoryEntry[] {
    return this.#committed.map(({ entry }) => entry);
  }

  /**
   * Checks a Ready of `node`. `committedBefore` is the node's commit index at
   * its previous Ready.
   */
  checkReady(
    node: MemoryNode,
    ready: NodeReady,
    committedBefore: number,
  ): void {
    this.#checkTerm(node, ready);
    this.#checkWrites(node, ready);
    if (this.#rules === "all") this.#checkPreVotes(node, ready);
    for (const event of ready.events) this.#checkEvent(node, event);
    this.#checkCommits(node, committedBefore);
    if (this.#rules === "all") this.#checkCommitRule(node, committedBefore);
    this.#checkChanges(node);
    for (const read of ready.readStates) this.reads.checkResult(node.id, read);
  }

  /** Checks a message that `node` is about to send. */
  checkSend(node: MemoryNode, message: Message): void {
    this.#checkDurableBeforeSend(node, message);
    this.#checkVote(message);
  }

  /**
   * Checks that a vote or an acknowledged entry is durable before the response
   * is sent.
   */
  #checkDurableBeforeSend(node: MemoryNode, message: Message): void {
    const { hardState, start, entries } = node.log.durable;
    // Exemption: a later durable term supersedes the promises of earlier terms.
    if ((hardState?.term ?? 0) > message.term) return;
    if (message.kind === "vote_response" && message.vote !== "refused") {
      const isDurable = hardState?.term === message.term &&
        hardState.votedFor === message.to;
      if (!isDurable) {
        fail(`Persist before send: the vote of ${node.id} is not durable`);
      }
    }
    if (message.kind === "append_accepted") {
      const durableIndex = start.index + entries.length;
      if (durableIndex >= message.matchIndex) return;
      fail(
        `Persist before send: ${node.id} acknowledged index ${message.matchIndex}, but only ${durableIndex} is durable`,
      );
    }
  }

  /** Checks that a node votes only once per term, even across restarts. */
  #checkVote(message: Message): void {
    if (message.kind !== "vote_response" || message.vote === "refused") return;
    const key = `${message.from} in term ${message.term}`;
    const earlier = this.#votes.get(key) ?? message.to;
    this.#votes.set(key, earlier);
    if (earlier !== message.to) {
      fail(`One vote per term: ${key} voted for ${earlier} and ${message.to}`);
    }
  }

  /**
   * Checks that a node's durable term never decreases, even across restarts.
   */
  #checkTerm(node: MemoryNode, ready: NodeReady): void {
    const durable = node.log.durable.hardState?.term ?? 0;
    const before = this.#terms.get(node.id) ?? 0;
    const hardState = ready.persist?.hardState;
    if (hardState && hardState.term < before) {
      fail(
        `Monotonic terms: ${node.id} went from ${before} to ${hardState.term}`,
      );
    }
    this.#terms.set(node.id, Math.max(before, durable));
  }

  /**
   * Checks log matching: entries with the same index and term have the same
   * content and predecessor.
   */
  #checkWrites(node: MemoryNode, ready: NodeReady): void {
    for (const { index, term } of ready.persist?.entries ?? []) {
      const entry = node.log.entryAt(index);
      // The disk was full, so this entry and the later ones were not written.
      if (entry === undefined) return;
      const previous = index - 1 === node.log.start.index
        ? node.log.start.term
        : node.log.entryAt(index - 1)?.term;
      const key = `${index}/${term}`;
      const found = `${renderEntry(entry)} after term ${previous}`;
      const known = this.#written.get(key) ?? found;
      this.#written.set(key, known);
      if (known !== found) {
        fail(`Log matching: ${node.id} has ${found}, another had ${known}`);
      }
    }
  }

  /** Checks that a pre-vote is granted only for a future term. */
  #checkPreVotes(node: MemoryNode, ready: NodeReady): void {
    for (const message of [...ready.sendNow, ...ready.sendAfterPersist]) {
      if (message.kind !== "pre_vote_response") continue;
      const { term } = node.raft.status;
      // Exemption: a later input in the same Ready may have raised the term after
      // the grant.
      if (ready.persist?.hardState !== undefined) continue;
      if (message.vote === "granted" && message.term <= term) {
        fail(`Pre-vote: ${node.id} in term ${term} granted ${message.term}`);
      }
    }
  }

  #checkEvent(node: MemoryNode, event: RaftEvent): void {
    this.#elections.event(node.id, event);
    if (event.kind !== "role_changed" || event.role !== "leader") return;
    const known = this.#leaders.get(event.term) ?? node.id;
    this.#leaders.set(event.term, known);
    if (known !== node.id) {
      fail(`Election safety: ${known} and ${node.id} lead term ${event.term}`);
    }
    this.#checkLeader(node, event.term);
  }

  /**
   * Checks leader completeness: a new leader has every entry committed in an
   * earlier term.
   */
  #checkLeader(node: MemoryNode, term: number): void {
    for (const { entry, byTerm } of this.#committed) {
      if (byTerm >= term || entry.index <= node.log.start.index) continue;
      const own = node.log.entryAt(entry.index);
      if (own?.term === entry.term) continue;
      fail(
        `Leader completeness: ${node.id} leads term ${term} without ${
          renderEntry(entry)
        }`,
      );
    }
  }

  /**
   * Checks state machine safety: all nodes commit the same entry at each index.
   */
  #checkCommits(node: MemoryNode, committedBefore: number): void {
    const { log } = node;
    const first = Math.max(committedBefore, log.start.index) + 1;
    for (let index = first; index <= node.committedIndex; index++) {
      const entry = log.entryAt(index);
      if (entry === undefined) {
        fail(`${node.id} committed index ${index}, which is not in its log`);
      }
      const known = this.#committed[index - 1]?.entry;
      if (known === undefined) this.#commitFirst(node, entry);
      else if (renderEntry(known) !== renderEntry(entry)) {
        fail(
          `State-machine safety: ${node.id} committed ${
            renderEntry(entry)
          }, another ${renderEntry(known)}`,
        );
      }
    }
  }

  /**
   * Checks that a leader commits by counting replicas only for entries of its
   * own term (section 5.4.2).
   */
  #checkCommitRule(node: MemoryNode, committedBefore: number): void {
    const { role, term } = node.raft.status;
    const isMoved = node.committedIndex > committedBefore;
    if (role !== "leader" || !isMoved) return;
    const entry = node.log.entryAt(node.committedIndex);
    if (entry !== undefined && entry.term !== term) {
      fail(
        `Commit rule: ${node.id} in term ${term} counted replicas of ${
          renderEntry(entry)
        }`,
      );
    }
  }

  /** Records an entry that no node has committed before. */
  #commitFirst(node: MemoryNode, entry: MemoryEntry): void {
    if (entry.index !== this.#committed.length + 1) {
      fail(`${node.id} committed index ${entry.index} before earlier entries`);
    }
    this.#committed.push({ entry, byTerm: node.raft.status.term });
    this.reads.committedIndex = entry.index;
  }

  /** Checks that a leader has at most one uncommitted configuration change. */
  #checkChanges(node: MemoryNode): void {
    if (node.raft.status.role !== "leader") return;
    const pending = node.log.configurations().filter((entry) =>
      entry.index > this.committedIndex
    );
    if (pending.length > 1) {
      const indexes = pending.map((entry) => entry.index).join(" and ");
      fail(
        `One change at a time: ${node.id} has uncommitted changes at ${indexes}`,
      );
    }
  }
}

/**
 * Checks that reads are linearizable: a read index is at least the highest
 * index that was committed when the read began.
 */
class ReadChecker {
  /** Highest index known to be committed anywhere. */
  committedIndex = 0;
  completedCount = 0;
  /** The commit index when each read began, by read context. */
  readonly #floors = new Map<number, number>();

  recordStart(context: number): void {
    this.#floors.set(context, this.committedIndex);
  }

  checkResult(nodeId: string, read: ReadState): void {
    const floor = this.#floors.get(read.context);
    if (floor === undefined) {
      return fail(`Reads: ${nodeId} completed a read that never began`);
    }
    if (!read.ok) return;
    this.completedCount++;
    if (read.index < floor) {
      fail(
        `Stale read: ${nodeId} returned index ${read.index} for a read that began when ${floor} was committed`,
      );
    }
  }
}
