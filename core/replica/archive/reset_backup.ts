/**
 * Deletes a cluster's restore points and tail objects at an operator's request. It
 * frees a store in which a new chain does not fit beside the old one. No sweep does
 * that, because nothing can be restored until the new chain is complete.
 */
import { listBackup } from "../../archive/catalog.ts";
import { receiptKey } from "../../archive/objects.ts";
import { deleteObjects, isStoreFull } from "../../object_store.ts";
import type { Claim } from "./claim.ts";
import type { ArchiveTerm } from "./term.ts";

/** The objects that `resetBackup` deletes. */
export interface ResetResult {
  readonly objectCount: number;
  readonly sizeBytes: number;
}

/** Deletes the objects, and ends the term, so that the next one lists the store. */
export async function resetBackup(
  { term, claim }: { readonly term: ArchiveTerm; readonly claim: Claim },
  { dryRun }: { readonly dryRun: boolean },
): Promise<ResetResult> {
  await claim.check();
  const { receipts, points, tails } = await listBackup(term.archive);
  const objects = [...points, ...tails];
  const sizeBytes = objects.reduce((sum, object) => sum + object.sizeBytes, 0);
  const result = { objectCount: objects.length, sizeBytes };
  if (dryRun) return result;
  await claim.confirm().catch((error) => {
    // This command is the only way to free a store that accepts not even a probe.
    if (!isStoreFull(error)) throw error;
  });
  const phases = [
    receipts.values().map(receiptKey),
    points.map(({ key }) => key),
    tails.map(({ key }) => key),
  ];
  try {
    for (const keys of phases) {
      await deleteObjects(term.store, keys, { beforeBatch: term.pause });
    }
  } finally {
    term.restart();
  }
  return result;
}
