/**
 * The handshake on a peer connection. The certificate proves that the remote end is a
 * cluster node, and the hello identifies which one. The payload layouts are permanent:
 *
 *   hello    version u8 = 2 | lane u8 | cluster | from | to | process | address
 *   welcome  version u8 = 2 | cluster | from
 *
 * lane (class of traffic): 0 control, 1 bulk, 2 spare.
 * cluster, from, to, process, address: length u8, then UTF-8.
 *
 * An empty cluster means that it is not known yet. process is a random ID that
 * distinguishes two processes with the same node ID. address is the "host:port" of the
 * dialling node. The first five fields of the hello are the same in every version, so
 * a node can identify the sender even if it does not support the version.
 */
import { ByteReader, ByteWriter } from "../../../core/bytes/byte_codec.ts";
import { ProglogError } from "../../../core/errors.ts";
import { type Lane, LANES } from "./link_limits.ts";

const VERSION = 2;

/** The first message on a peer connection, sent by the dialling node. */
export interface Hello {
  /**
   * The lane (class of traffic) that this connection carries. A node opens one
   * connection to each peer for each lane.
   */
  readonly lane: Lane;
  /**
   * The cluster ID of the dialling node; empty if it has not joined a cluster.
   */
  readonly clusterId: string;
  /** The ID of the dialling node. */
  readonly from: string;
  /** The ID of the node being dialled. */
  readonly to: string;
  /** A random ID of the dialling process, which changes with each restart. */
  readonly processId: string;
  /** The "host:port" at which the dialling node can be reached. */
  readonly address: string;
}

/** The response with which the accepting node confirms a hello. */
export interface Welcome {
  readonly clusterId: string;
  /** The ID of the accepting node. */
  readonly from: string;
}

/**
 * The identity of the local node. `clusterId` returns "" until it has joined a
 * cluster.
 */
export interface LocalNode {
  readonly id: string;
  readonly clusterId: () => string;
  /** A random ID of this process. */
  readonly processId: string;
  /** Returns the "host:port" at which peers can reach this node. */
  readonly address: () => string;
}

/** Encodes the payload of a hello frame. */
export function encodeHello(hello: Hello): Uint8Array {
  const writer = new ByteWriter();
  writer.u8(VERSION);
  writer.u8(LANES.indexOf(hello.lane));
  writer.text(hello.clusterId);
  writer.text(hello.from);
  writer.text(hello.to);
  writer.text(hello.processId);
  writer.text(hello.address);
  return writer.finish();
}

/**
 * Decodes the payload of a hello frame. Throws `corrupt` if it is malformed or
 * has another version.
 */
export function decodeHello(bytes: Uint8Array): Hello {
  const reader = new ByteReader(bytes, "a peer's hello");
  const version = reader.u8();
  const lane = LANES[reader.u8()];
  const [clusterId, from, to] = [reader.text(), reader.text(), reader.text()];
  if (version !== VERSION) throw versionMismatchError({ from, to, version });
  const hello = {
    lane: lane ?? reader.fail("the lane is unknown"),
    clusterId,
    from,
    to,
    processId: reader.text(),
    address: reader.text(),
  };
  reader.end();
  return hello;
}

/**
 * Returns the error for a version mismatch. The message includes both node IDs,
 * because both nodes log it.
 */
function versionMismatchError(
  { from, to, version }: Pick<Hello, "from" | "to"> & { version: number },
): ProglogError {
  const outdatedNodeId = version < VERSION ? from : to;
  return new ProglogError(
    "corrupt",
    `nodes ${from} and ${to} run incompatible versions: upgrade ${outdatedNodeId}`,
  );
}

/** Encodes the payload of a welcome frame. */
export function encodeWelcome(welcome: Welcome): Uint8Array {
  const writer = new ByteWriter();
  writer.u8(VERSION);
  writer.text(welcome.clusterId);
  writer.text(welcome.from);
  return writer.finish();
}

/**
 * Decodes the payload of a welcome frame. Throws `corrupt` if it is malformed
 * or has another version.
 */
export function decodeWelcome(bytes: Uint8Array): Welcome {
  const reader = new ByteReader(bytes, "a peer's welcome");
  checkVersion(reader);
  const welcome = { clusterId: reader.text(), from: reader.text() };
  reader.end();
  return welcome;
}

/** Returns the reason to reject a hello, or undefined if it is acceptable. */
export function validateHello(
  hello: Pick<Hello, "clusterId" | "from" | "to">,
  self: Pick<LocalNode, "id" | "clusterId">,
): string | undefined {
  if (hello.to !== self.id) {
    return `this is node ${self.id} and not ${hello.to}`;
  }
  if (hello.from === "" || hello.from === self.id) {
    return `"${hello.from}" cannot be the name of another node`;
  }
  return validateClusterId(hello.clusterId, self);
}

/**
 * Returns the reason to reject the welcome for a hello to node `to`, or
 * undefined if it is acceptable.
 */
export function validateWelcome(
  welcome: Welcome,
  { self, to }: { self: Pick<LocalNode, "id" | "clusterId">; to: string },
): string | undefined {
  if (welcome.from !== to) return `it is node ${welcome.from} and not ${to}`;
  return validateClusterId(welcome.clusterId, self);
}

function validateClusterId(
  remoteClusterId: string,
  self: Pick<LocalNode, "clusterId" | "id">,
): string | undefined {
  const localClusterId = self.clusterId();
  if (
    remoteClusterId === "" || localClusterId === "" ||
    remoteClusterId === localClusterId
  ) return undefined;
  return `node ${self.id} belongs to cluster ${localClusterId} and not to ${remoteClusterId}`;
}

/**
 * Reports whether a hello comes from another cluster that expects one of its
 * own members at this address.
 */
export function isFromForeignCluster(
  hello: Pick<Hello, "clusterId" | "to">,
  self: Pick<LocalNode, "id" | "clusterId">,
): boolean {
  const localClusterId = self.clusterId();
  return hello.to !== self.id && hello.clusterId !== "" &&
    localClusterId !== "" &&
    hello.clusterId !== localClusterId;
}

function checkVersion(reader: ByteReader): void {
  const version = reader.u8();
  if (version !== VERSION) reader.fail(`version ${version} is unknown`);
}
