/**
 * Cluster-wide gossip key operations, shared by `gossip keys` and `certs
 * rotate-ca`.
 */
import { randomBytes } from "node:crypto";
import { isProglogError, ProglogError } from "../../../core/errors.ts";
import type {
  GossipKeyResponse,
  ProglogClient,
} from "../../../net/client/mod.ts";
import { KeyOperation } from "../../../net/rpc/gen/proglog/v1/admin_pb.ts";

const KEY_BYTES = 32;

type KeyClient = Pick<ProglogClient, "gossipKey">;

/** Returns a random 32-byte key in base64. */
export function newGossipKey(): string {
  return randomBytes(KEY_BYTES).toString("base64");
}

/** Throws `unavailable` if a key operation failed on any node. */
export function checkKeyResponse(
  { nodeCount, failures }: GossipKeyResponse,
): void {
  const [firstFailure] = failures;
  if (firstFailure === undefined) return;
  throw new ProglogError(
    "unavailable",
    `The key operation failed on ${failures.length} of ${nodeCount} nodes, first on ${firstFailure.node}: ${firstFailure.message}`,
  );
}

/**
 * Installs a new key on all nodes, makes it the primary key, and returns it.
 * Returns undefined if gossip is not encrypted.
 */
export async function rotateGossipKey(
  client: KeyClient,
): Promise<string | undefined> {
  if (await listKeys(client) === undefined) return undefined;
  const key = newGossipKey();
  checkKeyResponse(
    await client.gossipKey({ operation: KeyOperation.INSTALL, key }),
  );
  checkKeyResponse(
    await client.gossipKey({ operation: KeyOperation.USE, key }),
  );
  return key;
}

/**
 * Removes every key that no node uses for encryption. Throws `unavailable` if
 * one remains. Failures of individual removals are ignored, since a node may
 * never have had the key.
 */
export async function removeUnusedKeys(client: KeyClient): Promise<void> {
  const operation = KeyOperation.REMOVE;
  for (const key of findUnusedKeys(await listKeys(client))) {
    await client.gossipKey({ operation, key });
  }
  const remaining = findUnusedKeys(await listKeys(client));
  if (remaining.length === 0) return;
  throw new ProglogError(
    "unavailable",
    "Cannot continue the rotation: a node still has an old gossip key",
    { details: { kind: "rotation" } },
  );
}

function findUnusedKeys(response: GossipKeyResponse | undefined): string[] {
  const keys = response?.keys.filter(({ primaryCount }) => primaryCount === 0);
  return keys?.map(({ key }) => key) ?? [];
}

/**
 * Lists the keys of all nodes. Returns undefined if gossip is not encrypted.
 */
async function listKeys(
  client: KeyClient,
): Promise<GossipKeyResponse | undefined> {
  try {
    const operation = KeyOperation.LIST;
    const response = await client.gossipKey({ operation, key: "" });
    checkKeyResponse(response);
    return response;
  } catch (error) {
    if (isProglogError(error, "invalid_argument")) return undefined;
    throw error;
  }
}
