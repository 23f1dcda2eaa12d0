/**
 * `DATA/node`: node id and cluster id of a data directory, durable before any
 * log is opened (core/cluster/node_identity.ts draws the bytes). Replaced as a
 * whole when the node gets its cluster. The lock beside it is held for as long
 * as the file is open.
 */
import { allocateWindow } from "../bytes.ts";
import {
  decodeNodeIdentity,
  encodeNodeIdentity,
  generateNodeId,
  IDENTITY_MAGIC,
  isClusterId,
  NODE_IDENTITY_BYTES,
  type NodeIdentity,
} from "../cluster/node_identity.ts";
import { makeDirectoryDurably, replaceFileDurably } from "../directories.ts";
import type { Disk, Random } from "../env.ts";
import { ProglogError } from "../errors.ts";
import { findSegments } from "../log/segment_files.ts";
import {
  detectOtherVersion,
  unsupportedVersionError,
} from "../format_version.ts";

export const NODE_FILE_NAME = "node";
const LOCK_NAME = "lock";
/** What a directory has that was used before there was a file `node`. */
const TRACES = ["cluster_id", "logs", "groups"] as const;
/** Where data of the first format has its only log. */
export const FORMAT_1_LOG = "logs/default";

export interface NodeFileOptions {
  readonly disk: Disk;
  /** DATA */
  readonly directory: string;
  readonly random: Random;
}

type Where = Pick<NodeFileOptions, "disk" | "directory">;

export class NodeFile {
  readonly #options: NodeFileOptions;
  readonly #lock: { release(): void };
  /** Whether the directory belonged to a node before. */
  readonly wasThere: boolean;
  #identity: NodeIdentity;
  #adopting: Promise<void> | undefined;

  /** Reads the file, or makes it. Throws `corrupt`, `locked`, `disk_failed`. */
  static async open(options: NodeFileOptions): Promise<NodeFile> {
    const { disk, directory, random } = options;
    refuseOldData(options);
    await makeDirectoryDurably(disk, directory);
    const lock = disk.lock(`${directory}/${LOCK_NAME}`);
    try {
      const found = readIdentity(options);
      const identity = found ??
        { nodeId: generateNodeId(random), clusterId: "" };
      if (found === undefined) await writeIdentity(options, identity);
      return new NodeFile(options, {
        lock,
        identity,
        wasThere: found !== undefined,
      });
    } catch (error) {
      lock.release();
      throw error;
    }
  }

  private constructor(
    options: NodeFileOptions,
    opened: {
      readonly lock: { release(): void };
      readonly identity: NodeIdentity;
      readonly wasThere: boolean;
    },
  ) {
    this.#options = options;
    this.#lock = opened.lock;
    this.#identity = opened.identity;
    this.wasThere = opened.wasThere;
  }

  get nodeId(): string {
    return this.#identity.nodeId;
  }

  /** Empty while the node belongs to no cluster. */
  get clusterId(): string {
    return this.#identity.clusterId;
  }

  /** Durable when it resolves. A cluster is joined once and never changed. */
  adopt(clusterId: string): Promise<void> {
    if (this.clusterId !== "" || !isClusterId(clusterId)) {
      return Promise.resolve();
    }
    this.#adopting ??= this.#write(clusterId);
    return this.#adopting;
  }

  /**
   * The node leaves its cluster, which is lost, for one of its own: only where an
   * operator says so, and its log has no other voter.
   */
  async leaveFor(clusterId: string): Promise<void> {
    await this.#write(clusterId);
  }

  close(): void {
    this.#lock.release();
  }

  async #write(clusterId: string): Promise<void> {
    const identity = { ...this.#identity, clusterId };
    await writeIdentity(this.#options, identity);
    this.#identity = identity;
  }
}

/** Names its format, and leaves it as it is. */
function refuseOldData({ disk, directory }: Where): void {
  const log = `${directory}/${FORMAT_1_LOG}/log`;
  const isOld = disk.exists(log) &&
    !disk.exists(`${directory}/${NODE_FILE_NAME}`);
  if (isOld) findSegments(disk, log);
}

/** Undefined where the directory was never used. Throws `corrupt`. */
export function readIdentity(where: Where): NodeIdentity | undefined {
  refuseOldData(where);
  const { disk, directory } = where;
  const path = `${directory}/${NODE_FILE_NAME}`;
  if (!disk.exists(path)) {
    const trace = TRACES.find((name) => disk.exists(`${directory}/${name}`));
    if (trace === undefined) return undefined;
    throw refusal(
      path,
      `Cannot start from ${directory}: it has ${trace} and no file node, which says who this node is`,
    );
  }
  const content = allocateContent(disk, path);
  const found = detectOtherVersion(content.bytes, IDENTITY_MAGIC);
  if (found !== undefined) {
    throw unsupportedVersionError(path, { found, magic: IDENTITY_MAGIC });
  }
  const decoded = decodeNodeIdentity(content);
  if (decoded.ok) return decoded.identity;
  throw refusal(path, `Cannot read ${path}: ${decoded.reason}`);
}

/** Up to a little more than any version has. */
function allocateContent(disk: Disk, path: string) {
  const file = disk.open(path, "existing");
  try {
    const length = Math.min(file.size(), NODE_IDENTITY_BYTES + 1);
    const window = allocateWindow(length);
    file.readAt(window.bytes, 0);
    return window;
  } finally {
    file.close();
  }
}

/** Replaces the file durably. */
export function writeIdentity(
  { disk, directory }: Where,
  identity: NodeIdentity,
): Promise<void> {
  const bytes = encodeNodeIdentity(identity);
  return replaceFileDurably(disk, `${directory}/${NODE_FILE_NAME}`, bytes);
}

function refusal(path: string, what: string): ProglogError {
  return new ProglogError(
    "corrupt",
    `${what}: put that file back from a backup of this directory; otherwise move the directory away, start with an empty one, and let the node join the others`,
    { details: { file: path, position: 0, kind: "log_files" } },
  );
}
