/**
 * Bootstraps a cluster according to the rules in bootstrap_rules.ts. While the
 * node waits, it stores and advertises the initial voters that it agrees to, and
 * logs the reason for waiting.
 */
import { deriveClusterId } from "../../../core/cluster/node_identity.ts";
import { replaceFileDurably } from "../../../core/disk/directories.ts";
import type { Disk } from "../../../core/env.ts";
import { toNodeViews } from "../../../core/membership/node_view.ts";
import type { PeerConnections } from "../../../core/membership/reconcile_types.ts";
import { isProglogError } from "../../../core/errors.ts";
import type { MemberView } from "../../../core/swim/serf/events.ts";
import type { Tags } from "../../../core/swim/wire/tags.ts";
import { isLoopback } from "../../auth/loopback.ts";
import type { Replica } from "../../../core/replica/replica.ts";
import type { AgentOptions } from "../agent_config.ts";
import type { GossipPart } from "../gossip_part.ts";
import type { Host } from "../host.ts";
import {
  type BootstrapConfig,
  type BootstrapView,
  chooseVoters,
  computeVoterChecksum,
  decideBootstrap,
  listMissingVoters,
  TAG_EXPECT,
  TAG_FIRST_VOTERS,
  type VoterChoice,
} from "./bootstrap_rules.ts";
import { encodeCheckedText, readCheckedText } from "./checked_text_file.ts";

/** Interval at which an unchanged reason for waiting is logged again. */
const LOG_INTERVAL_MS = 60_000;

/** The dependencies of a `ClusterBootstrap`. */
export interface ClusterBootstrapOptions {
  readonly options: AgentOptions;
  readonly host: Host;
  readonly gossip: () => GossipPart;
  /**
   * Returns the "host:port" address at which clients and peers reach this node.
   */
  readonly rpcAddress: () => string;
  readonly peers: PeerConnections;
  /** Called when the tags have changed and must be advertised again. */
  readonly onTagsChanged: () => void;
}

/**
 * Tracks whether this node is waiting for a cluster, and bootstraps one when
 * the rules allow it.
 */
export class ClusterBootstrap {
  readonly #options: ClusterBootstrapOptions;
  #state: "waiting" | "in_progress" | "done" = "waiting";
  /**
   * The advertised checksum of the initial voters, or an empty string if there
   * is none.
   */
  #voterChecksum = "";
  /** The choice of the previous run, and the time at which it was read. */
  #previous:
    | { readonly choice: VoterChoice | undefined; readonly readAtMs: number }
    | undefined;
  #isSavingChoice = false;
  #hasSaveFailed = false;
  #waitReason: string | undefined;
  #lastLoggedMs = -Infinity;

  constructor(options: ClusterBootstrapOptions) {
    this.#options = options;
  }

  /**
   * The reason why this node is not in a cluster yet, or undefined once it has
   * Raft entries.
   */
  get waitReason(): string | undefined {
    return this.#waitReason;
  }

  /**
   * Whether this node has started to bootstrap a cluster, in which case
   * `tryBootstrap` returns the cluster ID.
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
      [TAG_FIRST_VOTERS]: this.#voterChecksum,
    };
  }

  /**
   * Bootstraps a cluster if the rules allow it. Returns its ID if this call
   * did so.
   */
  async tryBootstrap(replica: Replica): Promise<string | undefined> {
    if (this.hasStarted) return undefined;
    if (replica.status().lastIndex > 0) {
      this.#waitReason = undefined;
      this.#setVoterChecksum("");
      return undefined;
    }
    const view = this.#buildView(replica);
    const decision = decideBootstrap(this.#buildConfig(), view);
    if (decision.kind === "wait") {
      this.#logWaiting(decision.reason);
      await this.#updateAgreement(replica);
      return undefined;
    }
    this.#state = "in_progress";
    const members = this.#toRaftMembers(decision.voters);
    const createdMs = Math.floor(this.#options.host.clock.wallMs());
    const outcome = await replica.bootstrap(members, createdMs);
    this.#state = outcome.ok ? "done" : "waiting";
    if (!outcome.ok) return undefined;
    this.#waitReason = undefined;
    return deriveClusterId(members.map(({ id }) => id), createdMs);
  }

  /**
   * Stores the current choice of initial voters and then advertises it. Repeats
   * if the choice has changed during the write.
   */
  async #updateAgreement(replica: Replica): Promise<void> {
    const { bootstrapExpect } = this.#options.options;
    if (bootstrapExpect === undefined || this.#isSavingChoice) return;
    let savedChecksum = this.#voterChecksum;
    while (!this.hasStarted && replica.status().lastIndex === 0) {
      const view = this.#buildView(replica);
      const checksum = computeVoterChecksum(bootstrapExpect, view);
      if (checksum === "" || checksum === savedChecksum) {
        return this.#setVoterChecksum(checksum);
      }
      // The flag is cleared in the same step in which the loop continues, so no
      // other call can start a write in between.
      this.#isSavingChoice = true;
      const choice = chooseVoters(bootstrapExpect, view);
      const isSaved = await this.#trySaveChoice(choice);
      this.#isSavingChoice = false;
      if (!isSaved) return this.#setVoterChecksum("");
      savedChecksum = checksum;
    }
  }

  /** Durably stores a choice. Returns false if the disk is full. */
  async #trySaveChoice(choice: VoterChoice): Promise<boolean> {
    const { host: { disk, logger }, options } = this.#options;
    try {
      await writeVoterChoice(disk, options.dataDirectory, choice);
      this.#hasSaveFailed = false;
    } catch (error) {
      if (!isProglogError(error, "disk_full")) throw error;
      if (!this.#hasSaveFailed) {
        logger.warn("cannot save the first voters", { error });
      }
      this.#hasSaveFailed = true;
    }
    return !this.#hasSaveFailed;
  }

  /** Adds the missing voters of the previous run's choice to `members`. */
  #addMissingVoters(members: readonly MemberView[]): readonly MemberView[] {
    const { host, options } = this.#options;
    const { choice, readAtMs } = this.#previous ??= {
      choice: readVoterChoice(host, options.dataDirectory),
      readAtMs: host.clock.monotonicMs(),
    };
    if (choice === undefined) return members;
    return [...members, ...listMissingVoters(choice, members, readAtMs)];
  }

  #buildView({ nodeId }: Replica): BootstrapView {
    const { gossip, host, peers } = this.#options;
    const members = gossip().members();
    const names = new Set(toNodeViews(members).map(({ name }) => name));
    return {
      nodeId,
      members: this.#addMissingVoters(
        members.filter(({ name }) => names.has(name)),
      ),
      nowMs: host.clock.monotonicMs(),
      isAuthenticated: (id) => peers.isAuthenticated(id),
    };
  }

  #buildConfig(): BootstrapConfig {
    const { options, gossip } = this.#options;
    const { bindAddress, rpcAddress, advertiseAddress, joinSeeds } = options;
    const endpoints = [
      bindAddress,
      rpcAddress,
      advertiseAddress ?? bindAddress,
    ];
    const isLoopbackOnly = endpoints.every(({ host }) => isLoopback(host));
    return {
      ...options,
      joinSeedCount: joinSeeds.length,
      unresponsiveSeedCount: gossip().unresponsiveSeedCount,
      reachability: isLoopbackOnly ? "machine" : "network",
    };
  }

  #toRaftMembers(ids: readonly string[]) {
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

  #setVoterChecksum(checksum: string): void {
    if (this.#voterChecksum === checksum) return;
    this.#voterChecksum = checksum;
    this.#options.onTagsChanged();
  }

  #logWaiting(reason: string): void {
    const { clock, logger } = this.#options.host;
    const nowMs = clock.monotonicMs();
    const isDue = nowMs - this.#lastLoggedMs >= LOG_INTERVAL_MS;
    if (reason === this.#waitReason && !isDue) return;
    this.#waitReason = reason;
    this.#lastLoggedMs = nowMs;
    logger.info("waiting for a cluster", { reason });
  }
}

const FILE_NAME = "first_voters";
const FORMAT = "proglog-first-voters 1";

/**
 * Returns the choice stored in a data directory, or undefined if there is none.
 * A corrupt file is logged and otherwise ignored.
 */
function readVoterChoice(
  { disk, logger }: Pick<Host, "disk" | "logger">,
  directory: string,
): VoterChoice | undefined {
  const path = `${directory}/${FILE_NAME}`;
  if (!disk.exists(path)) return undefined;
  const body = readCheckedText(disk, { path, format: FORMAT });
  if (body !== undefined) return JSON.parse(body);
  logger.warn("ignoring the corrupt file of first voters", { file: path });
  return undefined;
}

/**
 * Durably stores the initial voters that a node with --bootstrap-expect has agreed
 * to. Rejects with `disk_full` or `disk_failed`.
 *
 * Another node may bootstrap a cluster on the strength of that agreement, so it
 * must survive a restart. The file is ignored once the node has Raft entries.
 *
 * The file is replaced atomically. Its format is:
 *
 *   proglog-first-voters 1 CRC\n     CRC-32 of the rest, as 8 hex digits
 *   {"expectedCount":N,"voters":[{"id":ID,"name":NAME},...]}\n
 */
function writeVoterChoice(
  disk: Disk,
  directory: string,
  choice: VoterChoice,
): Promise<void> {
  const body = `${JSON.stringify(choice)}\n`;
  const bytes = new TextEncoder().encode(encodeCheckedText(FORMAT, body));
  return replaceFileDurably(disk, `${directory}/${FILE_NAME}`, bytes);
}
