/** The remedies for the problems of an archive, for findings and for errors. */
import type { ARCHIVE_PROBLEMS } from "../../core/archive/types.ts";

/** The remedy for each problem: an imperative sentence without a final period. */
export const ARCHIVE_REMEDIES: Readonly<
  Record<typeof ARCHIVE_PROBLEMS[number], string>
> = {
  archive_foreign:
    "Continue under a new prefix with `proglog repair fork`. The old prefix keeps the other history, which `proglog backup restore` can recover",
  archive_copy:
    "If the original still exists, continue under a new prefix with `proglog repair fork`; if this cluster replaces it, run `proglog repair claim`",
  archive_missing:
    "Mount the share or put the objects back. If they are lost for good, start the backup again with `proglog repair claim`",
  archive_damaged:
    "The leader uploads again what it still has. If the problem remains, list the affected records with `proglog backup verify`, then restore the objects or run `proglog repair accept-loss`",
  archive_held:
    "Start a restored cluster, or run `proglog repair fork` on a copy, and wait until its packs have moved. If that cluster no longer exists, run `proglog repair claim` on this one",
  archive_full:
    "Add space, or delete topics, lower `proglog backup set --archive-keep` and run `proglog cluster pack`. If that frees too little, run `proglog repair reset-backup`",
};

/** Returns the remedy for a problem in a node's status, if this version knows it. */
export function findArchiveRemedy(
  problem: string | undefined,
): string | undefined {
  return Object.entries(ARCHIVE_REMEDIES).find(([kind]) => kind === problem)
    ?.[1];
}
