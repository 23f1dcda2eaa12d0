/**
 * A run of the Raft simulator in which disks lose synced entries, and an impatient
 * operator forces elections while the other faults continue. A model checks that a
 * leader lacks a committed entry only if the operator has given that entry up.
 */
import { isProglogError } from "../../../core/errors.ts";
import type { LogPoint } from "../../../core/ids.ts";
import type { Message } from "../../../core/raft/messages.ts";
import type {
  MemoryNode,
  NodeReady,
} from "../../core/raft/support/memory_node.ts";
import { fail } from "../world/fail.ts";
import { drawOptions, type SimOptions } from "../world/options.ts";
import { Trace } from "../world/trace.ts";
import { Cluster, type SimNode } from "./cluster.ts";
import { startNemesis, stopFaults } from "./nemesis.ts";
import { Workload } from "./workload.ts";

/** Every node keeps its entire log, so that the model can inspect it. */
const OVERRIDES: Partial<SimOptions> = {
  safetyMs: 20_000,
  proposeEveryMs: 60,
  readEveryMs: Infinity,
  changeEveryMs: Infinity,
  compactEveryMs: Infinity,
  wipeAtMs: Infinity,
  spareCount: 0,
  // A connection does not outlive its process, so no message outlasts an outage.
  reordering: 0,
  delayMaxMs: 20,
};
const OUTAGE_EVERY_MS = 2_500;
const COMMAND_EVERY_MS = 600;

/** Runs one seed, and returns the counts of its events. Throws on a violation. */
export function simulateForcedElections(
  seed: number,
): ReadonlyMap<string, number> {
  const options = {
    ...drawOptions(seed),
    ...OVERRIDES,
    voterCount: 3 + seed % 3,
  };
  const cluster = new LossyCluster({
    options,
    trace: new Trace({ mode: "off" }),
  });
  for (const { host } of cluster.nodes.values()) host.start();
  startNemesis(cluster, options);
  new Workload(cluster).start(options);
  cluster.every(OUTAGE_EVERY_MS, () => cluster.cutPower(), cluster.random);
  cluster.every(
    COMMAND_EVERY_MS,
    () => cluster.forceElection(),
    cluster.random,
  );
  cluster.runUntil(options.safetyMs);
  cluster.isSafetyPhase = false;
  stopFaults(cluster);
  cluster.runUntil(options.safetyMs + options.livenessMs);
  cluster.checkConverged();
  return cluster.coverage;
}

/** A cluster whose checker allows the losses that the operator has accepted. */
class LossyCluster extends Cluster {
  /** The committed entries, each with the term of the node that first committed it. */
  readonly #committed = new Map<string, LogPoint & { byTerm: number }>();
  /** The last entry that each of the operator's commands promised to keep. */
  readonly #commands: { last: LogPoint; afterTerm: number }[] = [];
  /** The entries of the winner of each forced election, by term. */
  readonly #forcedLogs = new Map<number, ReadonlySet<string>>();
  #lastReceiver = "";

  /** Runs the events, and restarts a node that had applied an overruled entry. */
  runUntil(endMs: number): void {
    for (;;) {
      try {
        if (!this.events.step(endMs)) return;
      } catch (error) {
        if (!isProglogError(error, "corrupt") || this.#forcedLogs.size === 0) {
          throw error;
        }
        const { host } = this.nodes.get(this.#lastReceiver)!;
        host.crash();
        this.events.after(100, () => host.start());
      }
    }
  }

  /** Cuts all power. The leader stays down longest, and the others may lose entries. */
  cutPower(): void {
    const nodes = [...this.nodes.values()];
    const leader = nodes.find(({ host, node }) =>
      host.isUp && node.raft.status.role === "leader"
    );
    if (leader === undefined) return;
    for (const { host } of nodes) host.crash();
    for (const simNode of nodes) {
      const isLeader = simNode === leader;
      if (!isLeader && this.random.chance(0.7)) this.#tearTail(simNode, leader);
      const downMs = this.random.between({
        from: 200,
        to: isLeader ? 5_000 : 800,
      });
      this.events.after(downMs, () => simNode.host.start());
    }
  }

  /** Destroys some last entries of a node, but never the last copy of one. */
  #tearTail({ node }: SimNode, holder: SimNode): void {
    const tail = node.log.entries.slice(1).slice(
      -this.random.between({ from: 1, to: 4 }),
    );
    const copies = listEntries(holder.node);
    if (tail.every((entry) => copies.has(toKey(entry)))) {
      node.log.loseEntries(tail.length, "doubtful");
    }
  }

  /** Sends the operator's command to a random node. */
  forceElection(): void {
    this.call(this.random.pick([...this.nodes.keys()]), ({ raft }, nowMs) => {
      const blocked = raft.forceElection(nowMs);
      if (blocked) {
        this.#commands.push({
          last: blocked.last,
          afterTerm: raft.status.term,
        });
      }
    });
  }

  override onReceive({ id }: MemoryNode, _message: Message): void {
    this.#lastReceiver = id;
  }

  override onReady(node: MemoryNode, { events }: NodeReady): void {
    const simNode = this.nodes.get(node.id)!;
    for (
      const { index, term } of node.log.entries.slice(
        simNode.committedIndex,
        node.committedIndex,
      )
    ) {
      const entry = { index, term, byTerm: node.raft.status.term };
      if (!this.#committed.has(toKey(entry))) {
        this.#committed.set(toKey(entry), entry);
      }
    }
    simNode.committedIndex = node.committedIndex;
    for (const event of events) {
      if (event.kind !== "role_changed" || event.role !== "leader") continue;
      if (event.forcedWithout) this.#recordForced(node, event.term);
      this.#checkComplete(node, event.term);
    }
  }

  /** Checks that a command allows a forced election, and that the winner reports it. */
  #recordForced(node: MemoryNode, term: number): void {
    const own = node.log.entries.findLast((entry) => entry.term < term)!;
    // A command ends with the first leader that its node hears from. Later terms do not
    // count: a paused candidate may process its votes after another election.
    const settledTerm = Math.max(
      0,
      ...this.#committed.values().map((it) => it.term).filter((it) =>
        it <= term
      ),
    );
    const isAllowed = this.#commands.some(({ last, afterTerm }) =>
      afterTerm >= settledTerm - 1 &&
      (own.term - last.term || own.index - last.index) >= 0
    );
    if (!isAllowed) {
      fail(
        `Forced election: no command allows ${node.id} to lead term ${term}`,
      );
    }
    if (node.raft.forcedElections.at(-1)?.term !== term) {
      fail(`Forced election: ${node.id} has not recorded that of term ${term}`);
    }
    this.#forcedLogs.set(term, listEntries(node));
    this.countEvent("forced_election");
  }

  /** Checks that a leader has each committed entry that no forced election has lost. */
  #checkComplete(node: MemoryNode, term: number): void {
    const own = listEntries(node);
    for (const [key, { byTerm }] of this.#committed) {
      if (byTerm >= term || own.has(key)) continue;
      const isGivenUp = this.#forcedLogs.entries().some(([forcedTerm, log]) =>
        forcedTerm > byTerm && !log.has(key)
      );
      if (!isGivenUp) {
        fail(
          `Leader completeness: ${node.id} leads term ${term} without ${key}`,
        );
      }
      this.countEvent("entry_given_up");
    }
  }

  /** Checks that all nodes have committed the same log without another command. */
  checkConverged(): void {
    const logs = new Set<string>();
    for (const { node } of this.nodes.values()) {
      const { commitIndex, lastIndex, memory } = node.raft.status;
      if (commitIndex < lastIndex || memory !== "whole") {
        fail(
          `Convergence: ${node.id} is ${memory} at ${commitIndex} of ${lastIndex}`,
        );
      }
      this.#checkComplete(node, Infinity);
      const own = listEntries(node);
      const hasLoss = this.#committed.keys().some((key) => !own.has(key));
      if (hasLoss && node.raft.forcedElections.length === 0) {
        fail(`Forced election: ${node.id} knows of none, but entries are lost`);
      }
      logs.add([...own].join());
    }
    if (logs.size > 1) fail("Convergence: the logs differ");
  }
}

function listEntries({ log }: MemoryNode): Set<string> {
  return new Set(log.entries.map(toKey));
}

function toKey({ index, term }: LogPoint): string {
  return `${index}/${term}`;
}
