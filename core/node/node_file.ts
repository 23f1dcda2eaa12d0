/**
 * The file `node` in a data directory, which stores the node ID and cluster ID;
 * core/cluster/node_identity.ts defines its layout. It is made durable before
 * any log is opened, and is replaced atomically when the node joins a cluster.
 * The directory stays locked while the file is open.
 */
import { allocateWindow } from "../bytes/bytes.ts";
import {
  decodeNodeIdentity,
  encodeNodeIdentity,
  generateNodeId,
  IDENTITY_MAGIC,
  isClusterId,
  NODE_IDENTITY_BYTES,
  type NodeIdentity,
} from "../cluster/node_identity.ts";
import {
  makeDirectoryDurably,
  replaceFileDurably,
  withFile,
} from "../disk/directories.ts";
import type { Disk, Random } from "../env.ts";
import { ProglogError } from "../errors.ts";
import { findSegments } from "../log/segment/segment_files.ts";
import { checkVersion } from "../bytes/format_version.ts";

/** The name of the identity file. */
export const NODE_FILE_NAME = "node";
/** The name of the identity file until a restore from an archive is complete. */
export const RESTORING_FILE_NAME = "node.restoring";
const LOCK_NAME = "lock";
/**
 * Directory entries whose presence shows that a data directory has been used,
 * even if it has no identity file.
 */
const USAGE_INDICATORS = ["cluster_id", "logs", "groups"] as const;
/** The directory of the only log in format 1, the oldest on-disk format. */
export const FORMAT_1_LOG_DIRECTORY = "logs/default";

/** Options for `NodeFile.open`. */
export interface NodeFileOptions {
  readonly disk: Disk;
  /** The data directory. */
  readonly directory: string;
  readonly random: Random;
}

type DataDirectory = Pick<NodeFileOptions, "disk" | "directory">;

/** The identity of a node, together with the lock on its data directory. */
export class NodeFile {
  readonly #options: NodeFileOptions;
  readonly #lock: { release(): void };
  /** Whether the file existed before it was opened. */
  readonly existed: boolean;
  #identity: NodeIdentity;
  #pendingAdoption: Promise<void> | undefined;

  /**
   * Locks the directory and reads the file, creating it with a new node ID if
   * needed. Throws `corrupt`, `locked` or `disk_failed`.
   */
  static async open(options: NodeFileOptions): Promise<NodeFile> {
    const { disk, directory, random } = options;
    throwIfFormat1(options);
    await makeDirectoryDurably(disk, directory);
    const lock = disk.lock(`${directory}/${LOCK_NAME}`);
    try {
      const storedIdentity = readIdentity(options);
      const identity = storedIdentity ??
        { nodeId: generateNodeId(random), clusterId: "" };
      if (storedIdentity === undefined) await writeIdentity(options, identity);
      return new NodeFile(options, {
        lock,
        identity,
        existed: storedIdentity !== undefined,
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
      readonly existed: boolean;
    },
  ) {
    this.#options = options;
    this.#lock = opened.lock;
    this.#identity = opened.identity;
    this.existed = opened.existed;
  }

  /** The ID of this node. */
  get nodeId(): string {
    return this.#identity.nodeId;
  }

  /** The ID of the cluster, or "" if the node has not joined one. */
  get clusterId(): string {
    return this.#identity.clusterId;
  }

  /**
   * Durably records the cluster that the node has joined. It does nothing if
   * the node already has a cluster or the ID is invalid. It can be called again
   * after it has rejected.
   */
  adopt(clusterId: string): Promise<void> {
    if (this.clusterId !== "" || !isClusterId(clusterId)) {
      return Promise.resolve();
    }
    this.#pendingAdoption ??= this.#write(clusterId)
      .finally(() => this.#pendingAdoption = undefined);
    return this.#pendingAdoption;
  }

  /**
   * Durably overwrites the cluster ID. It is used only when an operator forces
   * a new cluster, after this node has become the only voter.
   */
  async replaceClusterId(clusterId: string): Promise<void> {
    await this.#write(clusterId);
  }

  /** Unlocks the data directory. */
  close(): void {
    this.#lock.release();
  }

  async #write(clusterId: string): Promise<void> {
    const identity = { ...this.#identity, clusterId };
    await writeIdentity(this.#options, identity);
    this.#identity = identity;
  }
}

/**
 * Throws an error that names the format version if the directory holds format 1
 * data.
 */
function throwIfFormat1({ disk, directory }: DataDirectory): void {
  const logDirectory = `${directory}/${FORMAT_1_LOG_DIRECTORY}/log`;
  const isFormat1 = disk.exists(logDirectory) &&
    !disk.exists(`${directory}/${NODE_FILE_NAME}`);
  // `findSegments` throws the version error when it finds a format 1 segment.
  if (isFormat1) findSegments(disk, logDirectory);
}

/**
 * Reads the identity in a data directory. Returns undefined if the directory
 * has never been used. Throws `corrupt` if the file is missing, damaged or of
 * another version.
 */
export function readIdentity(
  dataDirectory: DataDirectory,
): NodeIdentity | undefined {
  throwIfFormat1(dataDirectory);
  const { disk, directory } = dataDirectory;
  const path = `${directory}/${NODE_FILE_NAME}`;
  if (!disk.exists(path)) {
    if (disk.exists(`${directory}/${RESTORING_FILE_NAME}`)) {
      throw new ProglogError(
        "corrupt",
        `Cannot start from ${directory}: a restore into it is incomplete`,
        { details: { file: path, kind: "restore_incomplete" } },
      );
    }
    const indicator = USAGE_INDICATORS.find((name) =>
      disk.exists(`${directory}/${name}`)
    );
    if (indicator === undefined) return undefined;
    throw identityError(
      path,
      `Cannot start from ${directory}: it has ${indicator}, but the identity file "node" is missing`,
    );
  }
  const content = readContent(disk, path);
  checkVersion(content.bytes, IDENTITY_MAGIC, path);
  const decoded = decodeNodeIdentity(content);
  if (decoded.ok) return decoded.identity;
  throw identityError(path, `Cannot read ${path}: ${decoded.reason}`);
}

/**
 * Reads the file, up to one byte more than its expected size so that extra data
 * is detected.
 */
function readContent(disk: Disk, path: string) {
  return withFile(disk, path, (file) => {
    const length = Math.min(file.size(), NODE_IDENTITY_BYTES + 1);
    const window = allocateWindow(length);
    file.readAt(window.bytes, 0);
    return window;
  });
}

/** Atomically and durably writes the identity file. */
export function writeIdentity(
  { disk, directory }: DataDirectory,
  identity: NodeIdentity,
): Promise<void> {
  const bytes = encodeNodeIdentity(identity);
  return replaceFileDurably(disk, `${directory}/${NODE_FILE_NAME}`, bytes);
}

function identityError(path: string, problem: string): ProglogError {
  return new ProglogError(
    "corrupt",
    `${problem}: restore that file from a backup of this directory, or move the directory away, start with an empty one, and let the node rejoin the cluster`,
    { details: { file: path, position: 0, kind: "log_files" } },
  );
}
