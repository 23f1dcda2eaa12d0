/**
 * Detects whether the owner of a prefix is running. A clone of its devices has its
 * history and its creation times, and looks like the owner after a crash.
 *
 * A running owner deletes all probe objects at each of its checks, as 0.6.0 does too.
 * A leader therefore writes a probe, and watches whether it disappears.
 */
import { createProbeKey } from "../../archive/owner_objects.ts";
import { EMPTY_BYTES } from "../../bytes/bytes.ts";
import type { Random } from "../../env.ts";
import type { ArchiveTerm } from "./term.ts";

/** The number of listings within which a running owner deletes a probe. */
const LISTINGS_MAX = 2;
/** The number of probes that must disappear. One may be lost for other reasons. */
const DELETIONS_MIN = 2;

/** The input of `isOwnerRunning`. */
export interface OwnerProbe {
  readonly term: ArchiveTerm;
  readonly random: Random;
  /** The delay before each listing. It must exceed half of the owner's check interval. */
  readonly intervalMs: number;
  /** Lists the keys of the probes. It may reject to cancel the wait. */
  readonly listProbes: () => Promise<readonly string[]>;
}

/** Resolves to whether another cluster deletes the probes of this leader. */
export async function isOwnerRunning(probe: OwnerProbe): Promise<boolean> {
  for (let count = 0; count < DELETIONS_MIN; count++) {
    if (!await isProbeDeleted(probe)) return false;
  }
  return true;
}

async function isProbeDeleted(
  { term, random, intervalMs, listProbes }: OwnerProbe,
): Promise<boolean> {
  const key = createProbeKey(term.prefix, random);
  await term.store.put(key, EMPTY_BYTES);
  for (let count = 0; count < LISTINGS_MAX; count++) {
    await term.sleep(intervalMs);
    if (!(await listProbes()).includes(key)) return true;
  }
  return false;
}
