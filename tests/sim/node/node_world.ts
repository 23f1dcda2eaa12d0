/**
 * The cluster of the node simulator. It runs complete nodes on simulated hosts,
 * and observes them through their log messages, which it traces, counts and
 * checks.
 */
import { isUnsupportedLevelError } from "../../../core/cluster/features/feature_state.ts";
import { isProglogError, type ProglogError } from "../../../core/errors.ts";
import type { LogFields } from "../../../net/telemetry/logger.ts";
import type { EventQueue } from "../world/event_queue.ts";
import { fail } from "../world/fail.ts";
import type { Host } from "../world/host.ts";
import { Network } from "../world/network.ts";
import { SeededRandom } from "../world/random.ts";
import type { Trace } from "../world/trace.ts";
import { World } from "../world/world.ts";
import { SimArchive } from "../world/archive.ts";
import { ColdReads } from "../world/cold_reads.ts";
import { MembershipChecker } from "./membership_checker.ts";
import { getNodeStorage, type NodeSimOptions } from "./options.ts";
import { renderFields } from "./sim_logger.ts";
import {
  GOSSIP_PORT,
  SimNode,
  type SimNodeWatcher,
  type StartOptions,
} from "./sim_node.ts";
import { SimPolicy } from "./sim_policy.ts";
import { KAFKA_PORT, OUTER_KAFKA_PORT } from "./sim_sockets.ts";
import { Tcp } from "./tcp.ts";
import { Wire } from "./wire.ts";

/**
 * Probability that a machine that moves gets an address that was in use before.
 */
const ADDRESS_REUSE_CHANCE = 0.3;

/** The delay before a supervisor restarts an agent that has exited. */
const RESTART_MS = 1_000;

/**
 * The path of the gossip key, which the agent reads from the real file system.
 */
const GOSSIP_KEY = new URL("gossip.key", import.meta.url).pathname;

/** The message that a node logs when another node has its name. */
export const NAME_IN_USE =
  "another node uses this node's name: give one of them another --node-name";

/** The message that a node logs when a torn tail makes it doubtful. */
export const TORN_TAIL =
  "truncating a torn tail: acknowledged records may be lost unless another node has them";

/** The log messages that are counted for coverage. */
const COUNTED_MESSAGES: ReadonlySet<string> = new Set([
  NAME_IN_USE,
  TORN_TAIL,
  "changing the members",
  "bootstrapped a cluster",
  "joined a cluster",
  "member failed",
  "member join",
  "member leave",
  "member update",
  "stepped down",
  "membership change failed",
]);

/** The events on which a rolling upgrade depends. */
export interface UpgradeObserver {
  /** Called when a node has become the leader. */
  onElection(node: SimNode, term: number): void;
  /** Called when an agent exits because it does not support the cluster's level. */
  onTooOld(node: SimNode): void;
}

/** A simulated cluster of complete nodes. */
export class NodeWorld extends World<SimNode> implements SimNodeWatcher {
  /** The names of the machines that have left permanently. */
  readonly departed = new Set<string>();
  /** The names of the machines whose faults never heal. */
  readonly outsiders = new Set<string>();
  /** The names of the client machines. */
  readonly clients: string[] = [];
  /** Start options that override the defaults, by machine name. */
  readonly startOverrides = new Map<string, Partial<StartOptions>>();
  readonly policy = new SimPolicy();
  readonly tcp: Tcp;
  readonly archive: SimArchive;
  readonly network: Network<() => void>;
  /**
   * Called after elections, joins and membership changes, so that the nemesis
   * can inject faults at critical moments.
   */
  onCriticalEvent: ((node: SimNode) => void) | undefined;
  /** The observer of a rolling upgrade, if the run has one. */
  upgrade: UpgradeObserver | undefined;
  readonly #coldReads: ColdReads;
  readonly #options: NodeSimOptions;
  readonly #wire: Wire;
  readonly #members: MembershipChecker;
  /** The addresses that machines have moved away from. */
  readonly #oldAddresses = new Set<string>();
  #addressCount = 0;
  #kafkaClientCount = 0;

  /** Clusters that are given the same `sharedEvents` run in the same virtual time. */
  constructor(
    options: NodeSimOptions,
    trace: Trace,
    sharedEvents?: EventQueue,
  ) {
    super(options.seed ^ 0x90de, trace, sharedEvents);
    this.#options = options;
    this.archive = new SimArchive(this, options.seed, options.storage);
    this.#coldReads = new ColdReads({
      seed: options.seed,
      evictEveryMs: 500,
      observer: this,
    });
    this.network = new Network({
      events: this.events,
      random: this.random.fork(),
      counter: this,
      faults: options,
      deliver: (to, work) => this.hosts.get(to)?.deliver(work),
    });
    const { events, network } = this;
    this.#wire = new Wire({
      events,
      network,
      random: this.random.fork(),
      isPaused: (machine) => this.hosts.get(machine)?.isPaused === true,
    });
    this.tcp = new Tcp({
      events,
      network,
      random: new SeededRandom(options.seed ^ 0x7c9),
      loss: () => this.isSafetyPhase ? options.loss : 0,
    });
    this.#members = new MembershipChecker(this);
    for (const name of [..."abcdefgh"].slice(0, options.machineCount)) {
      this.add(name);
    }
  }

  /** Whether any node may run with --kafka-defaults. */
  get hasKafkaDefaults(): boolean {
    return ["some", "all"].includes(this.#options.kafkaDefaults);
  }

  /** Whether leaders offload Kafka consumers. */
  get hasBusyNodes(): boolean {
    return this.#options.hasBusyNodes;
  }

  /** The ports of the Kafka listeners of every node. */
  get kafkaPorts(): number[] {
    return this.#options.hasOuterListener
      ? [KAFKA_PORT, OUTER_KAFKA_PORT]
      : [KAFKA_PORT];
  }

  /**
   * Returns the number of forced elections and of forks, which fence all producers and
   * group members. `ElectionOperator` checks that each election had a cause.
   */
  countRecoveries(forks: "started" | "ended"): number {
    return (this.coverage.get("forced_election_won") ?? 0) +
      (this.coverage.get(`storage_fork_${forks}`) ?? 0);
  }

  /** Returns the port for a new Kafka client. Clients take the listeners in turn. */
  nextKafkaPort(): number {
    return this.kafkaPorts[++this.#kafkaClientCount % this.kafkaPorts.length];
  }

  /** Adds a machine that is not yet started. */
  add(name: string): SimNode {
    const random = this.random.fork();
    const node: SimNode = new SimNode({
      name,
      address: this.#newAddress(),
      segmentBytesMax: random.pick([864, 100_064]),
      syncMaxMs: this.#options.syncMaxMs,
      fsync: this.#options.fsync,
      start: (): StartOptions => this.#getStartOptions(node),
      gossipKeyFile: this.#options.gossip === "encrypted"
        ? GOSSIP_KEY
        : undefined,
      storage: getNodeStorage(this.#options),
      limits: this.#options.limits,
      // The small pool of sessions has no room for those of two share members.
      hasSmallBudget: this.#options.hasSmallBudgets &&
        !this.#options.workloads.includes("share_group") &&
        name.charCodeAt(0) % 3 !== 0,
      recentIdsTarget: this.#options.compactsIds ? 0 : undefined,
      kafkaDefaults: this.#options.kafkaDefaults === "some"
        ? name.charCodeAt(0) % 2 === 1
        : this.hasKafkaDefaults,
      isBusy: this.hasBusyNodes,
      kafkaPorts: this.kafkaPorts,
      archive: this.archive,
      policy: this.policy,
      wire: this.#wire,
      tcp: this.tcp,
      watcher: this,
    });
    const host: Host = this.addHost(this.#options.clockSkew, {
      name,
      random,
      send: () => {},
      boot: (machine) => {
        this.#coldReads.attach(node.disk, machine);
        return node.boot(machine, (work) => host.run(work));
      },
      powerLoss: () => node.powerLoss(random),
    });
    this.nodes.set(name, node);
    return node;
  }

  /**
   * Gives a stopped machine a different address, possibly one that another
   * machine had before.
   */
  move(node: SimNode): void {
    const taken = new Set(
      [...this.nodes.values()].map(({ address }) => address),
    );
    const free = [...this.#oldAddresses].filter((address) =>
      !taken.has(address)
    );
    this.#oldAddresses.add(node.address);
    const isReused = free.length > 0 &&
      this.intervals.chance(ADDRESS_REUSE_CHANCE);
    if (isReused) this.countEvent("address_reused");
    node.address = isReused ? this.intervals.pick(free) : this.#newAddress();
  }

  /** Resolves a machine name or an IP address, like DNS. */
  resolve(name: string): string | undefined {
    return this.nodes.get(name)?.address ??
      (/^[\d.]+$/.test(name) ? name : undefined);
  }

  onLog(node: SimNode, message: string, fields: LogFields): void {
    this.addTrace(`${node.id} ${message} ${renderFields(fields)}`);
    if (COUNTED_MESSAGES.has(message)) this.countEvent(message);
    if (fields["encrypted"] === true) this.countEvent("gossip_encrypted");
    if (message === "stepped down") {
      this.countEvent(`stepped down: ${fields["reason"]}`);
    }
    this.check(() => this.#checkLogMessage(node, message, fields));
  }

  onLinkRejected(node: SimNode, reason: string): void {
    this.addTrace(`${node.id} rejects a link: ${reason}`);
    this.countEvent("link_refused");
  }

  onFailure(node: SimNode, cause: unknown): void {
    // Check the capacity, because a slow disk may have overwritten
    // `node.diskFault`. An agent reports a failed start after it has stopped.
    const isFull = node.disk.capacityBytes !== Infinity ||
      (node.fullDiskIncarnation === node.incarnation && !node.isStarted);
    if (isFull && isProglogError(cause, "disk_full")) {
      return this.#restartAfterFullDisk(node);
    }
    if (isProglogError(cause, "corrupt") && explainsDamage(node, cause)) {
      return this.#wipeAndRestart(node);
    }
    if (this.upgrade !== undefined && isUnsupportedLevelError(cause)) {
      return this.check(() => this.upgrade?.onTooOld(node));
    }
    this.addTrace(`${node.id} FAILED ${cause}`);
    this.reportViolation(cause);
  }

  /**
   * Wipes and restarts a node that cannot start with a missing or corrupt log, as its error
   * message tells the operator to.
   */
  #wipeAndRestart(node: SimNode): void {
    this.recordEvent("log_loss_refused", node.id);
    const host = this.hosts.get(node.name);
    this.events.after(0, () => {
      host?.crash();
      node.wipe();
      this.recordEvent("wipe", node.id);
    });
    this.events.after(RESTART_MS, () => host?.start());
  }

  /**
   * Restarts an agent that exited because its disk is full, as a supervisor
   * would.
   */
  #restartAfterFullDisk(node: SimNode): void {
    this.addTrace(`${node.id} exits because its disk is full`);
    this.countEvent("ended_disk_full");
    const host = this.hosts.get(node.name);
    this.events.after(0, () => host?.crash());
    this.events.after(RESTART_MS, () => {
      if (!this.departed.has(node.name)) host?.start();
    });
  }

  /** The quorum size of the largest configuration so far. */
  get largestQuorum(): number {
    return Math.floor(this.#members.largestVoterCount / 2) + 1;
  }

  #checkLogMessage(node: SimNode, message: string, fields: LogFields): void {
    // A node that is forced to bootstrap forms a separate cluster with its own
    // terms.
    if (this.startOverrides.get(node.name)?.bootstrap === true) return;
    if (message.startsWith("elected with the votes of nodes")) {
      this.countEvent("forced_election_won");
    }
    switch (message) {
      case "closed a Kafka connection":
        if (!/limit of \w+ per second/.test(String(fields["reason"]))) return;
        return fail(`Quota: ${node.id} ${message}: ${fields["reason"]}`);
      case "role changed":
        if (fields["role"] !== "leader") return;
        this.history.recordLeader(node.id, Number(fields["term"]));
        this.countEvent("election");
        this.upgrade?.onElection(node, Number(fields["term"]));
        return this.onCriticalEvent?.(node);
      case "changing the members":
        this.#countChange(String(fields["reason"]));
        this.#members.checkProposal(node);
        return this.onCriticalEvent?.(node);
      case "bootstrapped a cluster":
      case "joined a cluster":
        this.#members.checkJoin(node, String(fields["cluster_id"]));
        return this.onCriticalEvent?.(node);
      case "members changed":
        this.events.after(
          0,
          () => this.check(() => this.#members.checkChange(node)),
        );
        return this.onCriticalEvent?.(node);
    }
  }

  #countChange(reason: string): void {
    if (reason.includes("has joined")) this.countEvent("change_join");
    if (reason.includes("left")) {
      this.countEvent("change_leave");
    }
    if (reason.includes("has replaced")) this.countEvent("change_wipe");
    if (reason.includes("has been gone")) this.countEvent("change_reap");
    if (reason.includes("moved")) this.countEvent("change_readdress");
  }

  /**
   * Returns the start options of a node. Its seeds are the DNS names of all
   * other machines.
   */
  #getStartOptions(node: SimNode): StartOptions {
    const joinSeeds = [...this.nodes.keys()]
      .filter((name) => name !== node.name && !this.departed.has(name))
      .map((name) => `${name}:${GOSSIP_PORT}`);
    const { bootstrapMode, machineCount, seed } = this.#options;
    const expectCount = seed % 2 === 0
      ? Math.min(machineCount, 3)
      : machineCount;
    const isFirstDisk = node.diskCount === 1;
    const isOriginal = [...this.nodes.keys()].indexOf(node.name) < machineCount;
    return {
      joinSeeds,
      bootstrap: bootstrapMode === "first" && isFirstDisk && node.name === "a",
      bootstrapExpect: bootstrapMode === "expect" && isFirstDisk && isOriginal
        ? expectCount
        : undefined,
      ...this.startOverrides.get(node.name),
    };
  }

  #newAddress(): string {
    this.#addressCount += 1;
    return `10.0.${this.#addressCount >> 8}.${this.#addressCount & 0xff}`;
  }
}

/** Reports whether an injected fault explains why a node cannot open its log. */
function explainsDamage(node: SimNode, { details }: ProglogError): boolean {
  // The error names the group's directory if the only segment was zeroed.
  return node.hasLostLog ||
    node.damagedSegment?.startsWith(String(details["file"])) === true;
}
