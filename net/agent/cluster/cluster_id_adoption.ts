/**
 * Gives a node its cluster ID: the one that it bootstrapped, or that of the
 * cluster that added it. `findClusterToAdopt` decides, and this file stores the
 * result.
 */
import { generateClusterId } from "../../../core/cluster/node_identity.ts";
import { isCold } from "../../../core/cold_read.ts";
import { isProglogError } from "../../../core/errors.ts";
import type { NodeView } from "../../../core/membership/node_view.ts";
import type { Replica } from "../../../core/replica/replica.ts";
import { LOG_MESSAGES } from "../../telemetry/log_messages.ts";
import type { Host } from "../host.ts";
import type { IdentityPart } from "../identity_part.ts";
import { findClusterToAdopt, MISSING_ID_GRACE_MS } from "./bootstrap_rules.ts";

/** The delay before another attempt to store the cluster ID on a full disk. */
const WRITE_RETRY_MS = 1_000;

const BOOTSTRAPPED_MESSAGE = "bootstrapped a cluster";

/** The dependencies of a `ClusterIdAdoption`. */
export interface ClusterIdAdoptionOptions {
  readonly host: Host;
  readonly identity: IdentityPart;
  /** Returns the nodes that gossip knows. */
  readonly nodes: () => readonly NodeView[];
  /** Requests another call of `adoptIfKnown`, which is made synchronously. */
  readonly refresh: () => void;
  readonly onStored: () => void;
}

/** Stores the cluster ID of this node, at most once. */
export class ClusterIdAdoption {
  readonly #options: ClusterIdAdoptionOptions;
  #isStoring = false;
  #isStopped = false;
  /** Cancels the timer that runs while no member seems to have a cluster ID. */
  #cancelMissingIdTimer: (() => void) | undefined;
  /** Cancels the next attempt to store the cluster ID on a full disk. */
  #cancelWriteRetry: (() => void) | undefined;

  constructor(options: ClusterIdAdoptionOptions) {
    this.#options = options;
  }

  /** Stores the ID of the cluster that this node has just bootstrapped. */
  storeBootstrapped(clusterId: string): Promise<void> {
    return this.#store(BOOTSTRAPPED_MESSAGE, clusterId);
  }

  /**
   * Stores the cluster ID if this node has just been added to a cluster, or if
   * a crash interrupted its bootstrap.
   */
  async adoptIfKnown(replica: Replica): Promise<void> {
    const { identity, nodes, refresh } = this.#options;
    if (identity.clusterId !== "") return;
    // Wait for a durable entry. On restart, a cluster ID without entries would
    // be mistaken for data loss.
    if (replica.status().durableIndex === 0) return;
    const createdMs = replica.readCreationTimeMs();
    if (isCold(createdMs)) return await createdMs.cold.then(refresh);
    const adoption = findClusterToAdopt(
      { ...replica.status(), nodeId: replica.nodeId, createdMs },
      nodes(),
    );
    if (adoption.kind !== "missing") {
      this.#cancelMissingIdTimer?.();
      this.#cancelMissingIdTimer = undefined;
    }
    switch (adoption.kind) {
      case "joined":
        return await this.#store(
          LOG_MESSAGES.joinedCluster,
          adoption.clusterId,
        );
      case "bootstrapped":
        return await this.#storeNewId();
      case "missing":
        return this.#startMissingIdTimer();
      case "unknown":
        return;
    }
  }

  stop(): void {
    this.#isStopped = true;
    this.#cancelMissingIdTimer?.();
    this.#cancelWriteRetry?.();
  }

  #startMissingIdTimer(): void {
    const { host: { scheduler, fail }, refresh } = this.#options;
    this.#cancelMissingIdTimer ??= scheduler.after(MISSING_ID_GRACE_MS, () => {
      // This cancels the timer if the ID is no longer missing.
      refresh();
      if (this.#cancelMissingIdTimer) this.#storeNewId().catch(fail);
    });
  }

  #storeNewId(): Promise<void> {
    const { random, clock } = this.#options.host;
    return this.storeBootstrapped(generateClusterId(random, clock.wallMs()));
  }

  async #store(logMessage: string, clusterId: string): Promise<void> {
    if (this.#isStoring) return;
    this.#isStoring = true;
    await this.#write(logMessage, clusterId);
  }

  /** Writes the cluster ID, and retries while the disk is full. */
  async #write(logMessage: string, clusterId: string): Promise<void> {
    const { identity, host: { logger, scheduler, fail } } = this.#options;
    try {
      await identity.adopt(clusterId);
    } catch (error) {
      if (!isProglogError(error, "disk_full")) throw error;
      if (this.#isStopped) return;
      if (this.#cancelWriteRetry === undefined) {
        logger.warn("cannot save the cluster ID", { error });
      }
      this.#cancelWriteRetry = scheduler.after(
        WRITE_RETRY_MS,
        () => this.#write(logMessage, clusterId).catch(fail),
      );
      return;
    }
    logger.info(logMessage, { cluster_id: identity.clusterId });
    this.#options.onStored();
  }
}
