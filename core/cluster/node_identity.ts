/**
 * Encodes and decodes the identity file of a data directory, `DATA/node`, and
 * generates node and cluster IDs. The file is written before any log, so all
 * logs of a node share one identity. The layout is permanent:
 *
 *     0    4  magic "pln", version 1
 *     4    4  crc: CRC-32 of bytes 8..520
 *     8  256  node ID: length u8, then UTF-8
 *   264  256  cluster ID: length u8 (0 before joining a cluster), then UTF-8
 *
 * Numbers are big-endian.
 */
import {
  allocateWindow,
  type ByteWindow,
  readText,
  writeText,
} from "../bytes/bytes.ts";
import { crc32 } from "../bytes/crc32.ts";
import type { Random } from "../env.ts";
import type { NodeId } from "../raft/configuration.ts";

/** Size of the identity file. */
export const NODE_IDENTITY_BYTES = 520;
/** The magic number and format version of the identity file. */
export const IDENTITY_MAGIC = 0x706c6e01;
const NODE_ID_OFFSET = 8;
const CLUSTER_ID_OFFSET = 264;
const CLUSTER_ID_PATTERN = /^[\w-]{1,255}$/;

/** The contents of the identity file. */
export interface NodeIdentity {
  readonly nodeId: NodeId;
  /** The ID of the node's cluster, or empty if it has not joined one. */
  readonly clusterId: string;
}

/** A decoded identity, or the reason why the file is invalid. */
export type DecodedIdentity =
  | { readonly ok: true; readonly identity: NodeIdentity }
  | { readonly ok: false; readonly reason: string };

/** Encodes the identity file. */
export function encodeNodeIdentity(identity: NodeIdentity): Uint8Array {
  const window = allocateWindow(NODE_IDENTITY_BYTES);
  const { bytes, view } = window;
  view.setUint32(0, IDENTITY_MAGIC);
  writeText(window, NODE_ID_OFFSET, identity.nodeId);
  writeText(window, CLUSTER_ID_OFFSET, identity.clusterId);
  view.setUint32(4, crc32(bytes.subarray(8)));
  return bytes;
}

/**
 * Decodes the identity file. `window` must hold its contents up to
 * NODE_IDENTITY_BYTES + 1 bytes, so that an overlong file is detected.
 */
export function decodeNodeIdentity(window: ByteWindow): DecodedIdentity {
  const { bytes, view } = window;
  if (bytes.length !== NODE_IDENTITY_BYTES) return DAMAGED_RESULT;
  if (view.getUint32(0) !== IDENTITY_MAGIC) return DAMAGED_RESULT;
  if (view.getUint32(4) !== crc32(bytes.subarray(8))) {
    return { ok: false, reason: "its checksum does not match" };
  }
  const nodeId = readText(window, NODE_ID_OFFSET);
  const clusterId = readText(window, CLUSTER_ID_OFFSET);
  return { ok: true, identity: { nodeId, clusterId } };
}

const DAMAGED_RESULT: DecodedIdentity = {
  ok: false,
  reason: "it is truncated or damaged",
};

/** Generates a random node ID of 16 hexadecimal digits. */
export function generateNodeId(random: Random): NodeId {
  return randomHex(random) + randomHex(random);
}

/**
 * Generates a cluster ID. It starts with the creation time, so the IDs of two
 * clusters show which is older.
 */
export function generateClusterId(random: Random, createdMs: number): string {
  return formatClusterId(createdMs, random.nextU32());
}

/**
 * Returns the ID of a cluster that was bootstrapped with the given voters. The
 * first Raft entry stores both arguments, so each voter can derive the ID
 * without the node that wrote the entry.
 */
export function deriveClusterId(
  voters: readonly NodeId[],
  createdMs: number,
): string {
  const ids = new TextEncoder().encode(voters.toSorted().join());
  return formatClusterId(createdMs, crc32(ids));
}

function formatClusterId(createdMs: number, suffix: number): string {
  return Math.max(0, Math.floor(createdMs)).toString(16).padStart(12, "0") +
    suffix.toString(16).padStart(8, "0");
}

/**
 * Reports whether `clusterId` was created before `otherId`. It is false for
 * equal IDs.
 */
export function isOlderCluster(clusterId: string, otherId: string): boolean {
  return clusterId < otherId;
}

/**
 * Reports whether `text` is a valid cluster ID. Values from gossip must be
 * checked before they are stored.
 */
export function isClusterId(text: string): boolean {
  return CLUSTER_ID_PATTERN.test(text);
}

function randomHex(random: Random): string {
  return random.nextU32().toString(16).padStart(8, "0");
}
