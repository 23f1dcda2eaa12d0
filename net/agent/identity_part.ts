/**
 * Loads the node and cluster IDs from the node file in the data directory. This
 * part (agent subsystem) starts before the Raft groups and stops after them,
 * because it holds the lock on the directory.
 */
import { NodeFile } from "../../core/node/node_file.ts";
import type { AgentOptions } from "./agent_config.ts";
import type { Host } from "./host.ts";
import type { Part } from "./parts.ts";

/** The persistent identity of this node. */
export class IdentityPart implements Part {
  readonly name = "identity";
  readonly #options: Pick<AgentOptions, "dataDirectory">;
  readonly #host: Pick<Host, "disk" | "random" | "logger">;
  #file: NodeFile | undefined;
  #clusterId = "";
  readonly #joined = Promise.withResolvers<void>();

  constructor(
    options: Pick<AgentOptions, "dataDirectory">,
    host: Pick<Host, "disk" | "random" | "logger">,
  ) {
    this.#options = options;
    this.#host = host;
  }

  /** The ID of the cluster, or an empty string if the node is not in one yet. */
  get clusterId(): string {
    return this.#clusterId;
  }

  /** A promise that resolves when `adopt` has stored the ID of a cluster. */
  get joined(): Promise<void> {
    return this.#joined.promise;
  }

  /** The ID of this node, or an empty string until the part has started. */
  get nodeId(): string {
    return this.#file?.nodeId ?? "";
  }

  /**
   * Stores the ID of the cluster that this node has joined. The ID is durable
   * when the promise resolves.
   */
  async adopt(clusterId: string): Promise<void> {
    await this.#file?.adopt(clusterId);
    this.#clusterId = this.#file?.clusterId ?? "";
    this.#joined.resolve();
  }

  async start(): Promise<void> {
    const { disk, random, logger } = this.#host;
    const directory = this.#options.dataDirectory;
    this.#file = await NodeFile.open({ disk, directory, random });
    this.#clusterId = this.#file.clusterId;
    // With a mistyped path, the agent would silently start as a new node, so
    // log whether the directory already existed.
    logger.info("opened data directory", {
      path: directory,
      state: this.#file.existed ? "existing" : "new",
    });
  }

  stop(): Promise<void> {
    this.#file?.close();
    return Promise.resolve();
  }
}
