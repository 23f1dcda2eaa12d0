/**
 * Bootstraps a cluster according to the rules in bootstrap_rules.ts. While the
 * node waits, it advertises the initial voters that it agrees to and logs the
 * reason for waiting.
 */
import { toNodeViews } from "../../../core/cluster/node_view.ts";
import type { PeerConnections } from "../../../core/cluster/reconcile_types.ts";
import type { Tags } from "../../../core/swim/wire/tags.ts";
import { isLoopback } from "../../auth/loopback.ts";
import type { Replica } from "../../../core/replica/replica.ts";
import type { AgentOptions } from "../agent_config.ts";
import type { GossipPart } from "../gossip_part.ts";
import type { Host } from "../host.ts";
import {
  type BootstrapRules,
  type BootstrapView,
  currentAgreement,
  decideBootstrap,
  TAG_EXPECT,
  TAG_FIRST_VOTERS,
} from "./bootstrap_rules.ts";

/** Interval at which an unchanged reason for waiting is logged again. */
const LOG_INTERVAL_MS = 60_000;

/** The dependencies of `Bootstrap`. */
export interface BootstrapOptions {
  readonly options: AgentOptions;
  readonly host: Host;
  readonly gossip: () => GossipPart;
  /**
   * Returns the "host:port" address at which clients and peers reach this node.
   */
  readonly rpcAddress: () => string;
  readonly peers: PeerConnections;
  /** Called when the tags have changed and must be advertised again. */
  readonly announce: () => void;
}

/** The bootstrap state of a node. */
export class Bootstrap {
  readonly #options: BootstrapOptions;
  #state: "waiting" | "in_progress" | "done" = "waiting";
  #agreement = "";
  #reason: string | undefined;
  #loggedMs = -Infinity;

  constructor(options: BootstrapOptions) {
    this.#options = options;
  }

  /**
   * The reason why this node is not in a cluster yet, or undefined once it has
   * Raft entries.
   */
  get reason(): string | undefined {
    return this.#reason;
  }

  /**
   * Whether this node has started to bootstrap a cluster, in which case it will
   * generate the cluster ID.
   */
  get hasStarted(): boolean {
    return this.#state !== "waiting";
  }

  /**
   * The gossip tags for --bootstrap-expect, or none if that flag is not set.
   */
  get tags(): Tags {
    const { bootstrapExpect } = this.#options.options;
    if (bootstrapExpect === undefined) return {};
    return {
      [TAG_EXPECT]: String(bootstrapExpect),
      [TAG_FIRST_VOTERS]: this.#agreement,
    };
  }

  /**
   * Bootstraps a cluster if the rules allow it. Returns true if this call did
   * so.
   */
  async tryBootstrap(replica: Replica): Promise<boolean> {
    if (this.hasStarted) return false;
    if (replica.status().lastIndex > 0) {
      this.#reason = undefined;
      this.#setAgreement("");
      return false;
    }
    const view = this.#view(replica);
    const decision = decideBootstrap(this.#rules(), view);
    if (decision.kind === "wait") {
      this.#logWaiting(decision.reason);
      const { bootstrapExpect } = this.#options.options;
      if (bootstrapExpect !== undefined) {
        this.#setAgreement(currentAgreement(bootstrapExpect, view));
      }
      return false;
    }
    this.#state = "in_progress";
    const outcome = await replica.bootstrap(this.#members(decision.voters));
    this.#state = outcome.ok ? "done" : "waiting";
    if (outcome.ok) this.#reason = undefined;
    return outcome.ok;
  }

  #view({ nodeId }: Replica): BootstrapView {
    const { gossip, host, peers } = this.#options;
    const members = gossip().members();
    const names = new Set(toNodeViews(members).map(({ name }) => name));
    return {
      nodeId,
      members: members.filter(({ name }) => names.has(name)),
      nowMs: host.clock.monotonicMs(),
      isAuthenticated: (id) => peers.isAuthenticated(id),
    };
  }

  #rules(): BootstrapRules {
    const { options, gossip } = this.#options;
    const { bindAddress, rpcAddress, advertiseAddress, joinSeeds } = options;
    const hosts = [bindAddress, rpcAddress, advertiseAddress ?? bindAddress];
    const isLoopbackOnly = hosts.every(({ host }) => isLoopback(host));
    return {
      ...options,
      joinSeedCount: joinSeeds.length,
      unresponsiveSeedCount: gossip().unresponsiveSeedCount,
      reach: isLoopbackOnly ? "machine" : "network",
    };
  }

  #members(ids: readonly string[]) {
    const { options, gossip, rpcAddress } = this.#options;
    const { nodeName } = options;
    return toNodeViews(gossip().members())
      .filter(({ id, status }) => status === "alive" && ids.includes(id))
      .map(({ id, name, rpcAddress: address }) =>
        name === nodeName
          ? { id, name, address: rpcAddress() }
          : { id, name, address }
      );
  }

  #setAgreement(agreement: string): void {
    if (this.#agreement === agreement) return;
    this.#agreement = agreement;
    this.#options.announce();
  }

  #logWaiting(reason: string): void {
    const { clock, logger } = this.#options.host;
    const nowMs = clock.monotonicMs();
    const isDue = nowMs - this.#loggedMs >= LOG_INTERVAL_MS;
    if (reason === this.#reason && !isDue) return;
    this.#reason = reason;
    this.#loggedMs = nowMs;
    logger.info("waiting for a cluster", { reason });
  }
}
