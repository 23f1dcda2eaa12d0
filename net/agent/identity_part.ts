/**
 * The identity of this node, before it has a log: opens `DATA/node` first of all parts,
 * and gives its lock up last.
 */
import { NodeFile } from "../../core/node/node_file.ts";
import type { AgentOptions } from "./agent_config.ts";
import type { Host } from "./host.ts";
import type { Part } from "./parts.ts";

export class IdentityPart implements Part {
  readonly name = "identity";
  readonly #options: Pick<AgentOptions, "dataDirectory">;
  readonly #host: Pick<Host, "disk" | "random" | "logger">;
  #file: NodeFile | undefined;
  /** Empty while the node belongs to no cluster. */
  clusterId = "";

  constructor(
    options: Pick<AgentOptions, "dataDirectory">,
    host: Pick<Host, "disk" | "random" | "logger">,
  ) {
    this.#options = options;
    this.#host = host;
  }

  /** Empty before the start. */
  get nodeId(): string {
    return this.#file?.nodeId ?? "";
  }

  /** Durable when it resolves. */
  async adopt(clusterId: string): Promise<void> {
    await this.#file?.adopt(clusterId);
    this.clusterId = this.#file?.clusterId ?? "";
  }

  async start(): Promise<void> {
    const { disk, random, logger } = this.#host;
    const directory = this.#options.dataDirectory;
    this.#file = await NodeFile.open({ disk, directory, random });
    this.clusterId = this.#file.clusterId;
    // A wrong directory is an empty one: nothing else tells that from a new node.
    logger.info("opened data directory", {
      path: directory,
      state: this.#file.wasThere ? "existing" : "new",
    });
  }

  stop(): Promise<void> {
    this.#file?.close();
    return Promise.resolve();
  }
}
