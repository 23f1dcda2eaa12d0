/**
 * The cluster of the Raft simulator. It connects the hosts to the network, and
 * passes the output of every node to the checker, the trace and the coverage
 * counts.
 */
import type { Message } from "../../../core/raft/messages.ts";
import {
  MemoryNode,
  type NodeReady,
} from "../../core/raft/support/memory_node.ts";
import {
  renderEvent,
  renderMessage,
  renderPersist,
} from "../../core/raft/support/render.ts";
import { Checker, type Rules } from "./checker.ts";
import type { Host, Machine } from "../world/host.ts";
import { Machines } from "../world/machines.ts";
import { Network } from "../world/network.ts";
import { getRaftConfig, type SimOptions } from "../world/options.ts";
import { createVersionedSend } from "../world/newer_version.ts";
import { SeededRandom } from "../world/random.ts";
import { type NodeTiming, type Observer, RaftProcess } from "./raft_process.ts";
import type { Trace } from "../world/trace.ts";
import type { Workload } from "./workload.ts";

/** A Raft node and the host that it runs on. */
export interface SimNode {
  readonly host: Host;
  readonly node: MemoryNode;
  readonly timing: NodeTiming;
  process: RaftProcess | undefined;
  /** The node's commit index at its last Ready. */
  committedIndex: number;
}

/** A simulated cluster of Raft nodes with in-memory logs. */
export class Cluster extends Machines implements Observer {
  readonly checker: Checker;
  readonly nodes = new Map<string, SimNode>();
  readonly network: Network;
  workload: Workload | undefined;
  /**
   * Called after every Ready, so that the nemesis can inject faults at critical
   * moments.
   */
  afterReady:
    | ((node: SimNode, ready: NodeReady, committedBefore: number) => void)
    | undefined;
  readonly #options: SimOptions;

  constructor(
    setup: {
      options: SimOptions;
      trace: Trace;
      rules?: Rules;
    },
  ) {
    const { options } = setup;
    // The options were drawn from the plain seed. Use a different sequence
    // here.
    super(new SeededRandom(options.seed ^ 0x5eed5eed), setup.trace);
    this.checker = new Checker(setup.rules);
    this.#options = options;
    this.network = new Network({
      events: this.events,
      random: this.random.fork(),
      counter: this,
      faults: options,
      deliver: (to, bytes) => this.nodes.get(to)?.host.receive(bytes),
    });
    const names = [..."abcdefgh"];
    const initialVoters = names.slice(0, options.voterCount);
    const spares = names.slice(initialVoters.length).slice(
      0,
      options.spareCount,
    );
    for (const id of initialVoters) this.#add(id, initialVoters);
    for (const id of spares) this.#add(id, []);
  }

  /** The Raft configuration of all nodes. */
  get raftConfig() {
    return getRaftConfig(this.#options);
  }

  /**
   * Calls `work` on a node and processes its output. Returns false if the node
   * is down or paused.
   */
  call(
    id: string,
    work: (node: MemoryNode, nowMs: number) => void,
  ): boolean {
    const simNode = this.nodes.get(id);
    const { host, node, process } = simNode ?? {};
    if (!host?.isUp || host.isPaused || !node || !process) return false;
    work(node, host.nowMs);
    process.processReady();
    host.rescheduleWake();
    return true;
  }

  onReady(node: MemoryNode, ready: NodeReady): void {
    const simNode = this.nodes.get(node.id);
    if (simNode === undefined) return;
    const write = ready.persist && renderPersist(ready.persist);
    if (write) this.addTrace(`${node.id} ${write}`);
    for (const event of ready.events) {
      this.addTrace(`${node.id} ${renderEvent(event)}`);
    }
    countReadyEvents(this, { node, ready });
    const before = simNode.committedIndex;
    simNode.committedIndex = node.committedIndex;
    this.checker.checkReady(node, ready, before);
    this.workload?.resolveProposals(node);
    this.afterReady?.(simNode, ready, before);
  }

  onSend(node: MemoryNode, message: Message): void {
    this.checker.checkSend(node, message);
  }

  onReceive(_node: MemoryNode, message: Message): void {
    if (this.isTraced) this.addTrace(renderMessage(message));
  }

  /**
   * Erases the disk of a node, restarts it under a new ID and returns that ID.
   */
  wipe(id: string): string {
    this.hosts.get(id)?.decommission();
    this.hosts.delete(id);
    this.nodes.delete(id);
    const newId = `${id}2`;
    this.#add(newId, []).host.start();
    return newId;
  }

  /**
   * Adds a node. `initialVoters` is empty for a node that starts outside the
   * cluster.
   */
  #add(id: string, initialVoters: readonly string[]): SimNode {
    const random = this.random.fork();
    const { appendEntriesMax, syncMaxMs, batching } = this.#options;
    const node = new MemoryNode({
      id,
      random,
      nowMs: 0,
      config: { ...this.raftConfig, appendEntriesMax },
    }, initialVoters);
    const timing = { syncMaxMs, batching };
    const host = this.addHost(this.#options.clockSkew, {
      name: id,
      random,
      send: createVersionedSend(
        id,
        this.#options,
        (to, bytes) => this.network.send({ from: id, to }, bytes),
      ),
      boot: (machine) => this.#boot(simNode, machine),
      powerLoss: () => this.#powerLoss(simNode, random),
    });
    const simNode: SimNode = {
      host,
      node,
      timing,
      process: undefined,
      committedIndex: 0,
    };
    this.nodes.set(id, simNode);
    return simNode;
  }

  #boot(simNode: SimNode, machine: Machine): RaftProcess {
    const { node, timing } = simNode;
    node.restart(machine.nowMs());
    simNode.committedIndex = node.committedIndex;
    const process = new RaftProcess({ machine, node, observer: this, timing });
    simNode.process = process;
    return process;
  }

  #powerLoss(simNode: SimNode, random: SeededRandom): void {
    const { node } = simNode;
    if (node.needsSync) this.countEvent("lost_unsynced");
    node.log.crash((count) => random.below(count + 1));
    simNode.process = undefined;
    this.workload?.dropProposals(node.id);
  }
}

/** Counts the events in a Ready for coverage. */
function countReadyEvents(
  cluster: Cluster,
  output: { node: MemoryNode; ready: NodeReady },
): void {
  const { ready } = output;
  const truncates = ready.persist?.truncateFrom !== undefined;
  for (const event of ready.events) {
    switch (event.kind) {
      case "role_changed":
        if (event.role === "leader") cluster.countEvent("election");
        break;
      case "truncated":
        cluster.countEvent("truncation");
        break;
      case "reset":
        cluster.countEvent("reset");
        break;
      case "configuration_changed":
        if (truncates) cluster.countEvent("configuration_rollback");
        cluster.countEvent("configuration_change");
        if (event.configuration.members.length > 0) {
          countPromotion(cluster, output);
        }
        break;
      case "stepped_down":
        if (event.reason === "quorum_lost") cluster.countEvent("quorum_lost");
        if (event.reason === "disk_stalled") cluster.countEvent("disk_stalled");
        if (event.reason === "write_failed") cluster.countEvent("write_failed");
        if (event.reason === "removed") cluster.countEvent("leader_removal");
        break;
    }
  }
  for (const message of [...ready.sendNow, ...ready.sendAfterPersist]) {
    if (message.kind === "timeout_now") cluster.countEvent("transfer");
    const isLater = message.kind === "snapshot" && message.position > 0;
    if (isLater) cluster.countEvent("chunked_reset");
  }
}

/**
 * Counts a promotion if the latest configuration has more voters than the
 * previous one.
 */
function countPromotion(
  cluster: Cluster,
  output: { node: MemoryNode },
): void {
  const [last, previous] = output.node.log.configurations().toReversed();
  const countVoters = (entry: typeof last): number =>
    entry?.configuration.members.filter(({ role }) => role === "voter")
      .length ?? 0;
  if (previous !== undefined && countVoters(last) > countVoters(previous)) {
    cluster.countEvent("promotion");
  }
}
