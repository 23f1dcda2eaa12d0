/**
 * Checks that a node can use an archive, by writing, listing, reading and
 * deleting a small probe object under the cluster's prefix.
 */
import { isProglogError, ProglogError } from "../../../core/errors.ts";
import { listObjects, type ObjectStore } from "../../../core/object_store.ts";

const PROBE_ID = /^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/;

/** The archive of a cluster, as one node accesses it. */
export interface ProbeTarget {
  readonly store: ObjectStore;
  readonly clusterId: string;
}

/**
 * Writes, lists and reads a new probe object, calls `use` with its ID, and
 * deletes the object.
 */
export async function withProbe(
  target: ProbeTarget,
  use: (probeId: string) => Promise<void>,
): Promise<void> {
  const { store } = target;
  const probeId = crypto.randomUUID();
  const key = getProbeKey(target, probeId);
  await store.put(key, new TextEncoder().encode(probeId));
  try {
    const listed = await Array.fromAsync(listObjects(store, key));
    if (!listed.some((object) => object.key === key)) {
      throw new ProglogError(
        "invalid_argument",
        "the archive does not list an object that was just written",
      );
    }
    await readProbe(target, probeId);
    await use(probeId);
  } catch (error) {
    // The first failure is the one to report.
    await store.delete(key).catch(() => undefined);
    throw error;
  }
  await store.delete(key);
}

/** Reads the probe object that the leader has written. */
export async function readLeaderProbe(
  target: ProbeTarget,
  probeId: string,
): Promise<void> {
  if (!PROBE_ID.test(probeId)) {
    throw new ProglogError("invalid_argument", "The probe ID is not valid");
  }
  await readProbe(target, probeId).catch((cause) => {
    if (!isProglogError(cause, "not_found")) throw cause;
    throw new ProglogError(
      "invalid_argument",
      "it cannot see an object that the leader wrote, so the archive is not shared by all nodes",
      { cause },
    );
  });
}

async function readProbe(target: ProbeTarget, probeId: string): Promise<void> {
  // Packs are read in ranges, which some proxies do not support.
  const range = { position: 1, length: probeId.length - 2 };
  const bytes = await target.store.get(getProbeKey(target, probeId), range);
  if (new TextDecoder().decode(bytes) === probeId.slice(1, -1)) return;
  throw new ProglogError(
    "invalid_argument",
    "the archive returned other bytes than were written",
  );
}

function getProbeKey({ clusterId }: ProbeTarget, probeId: string): string {
  return `${clusterId}/probes/${probeId}`;
}

/** Keeps a client from taking the store's denial for a lack of its own permission. */
export function rethrowStoreError(cause: unknown): never {
  if (!isProglogError(cause) || !("archive" in cause.details)) throw cause;
  throw new ProglogError("unavailable", cause.message, {
    details: { kind: "archive" },
    cause,
  });
}
