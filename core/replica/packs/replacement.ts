/**
 * Plans the replacement of an archived manifest that the leader cannot install, such
 * as one whose new packs are lost. The leader still has the records, so it packs
 * them again and builds on its own, older manifest.
 *
 * A sweep may be deleting the packs that only the older manifest lists, and the
 * replacement must not depend on those. There are two safe cases:
 *
 * 1. The published manifest can be read. The replacement keeps only the packs that
 *    it lists too, and copies the others.
 * 2. A majority of the voters has no later manifest than the leader, and the
 *    leader's packs exist. A sweep waits for a majority, so none has started.
 */
import { isProglogError, ProglogError } from "../../errors.ts";
import { isSamePack, type Manifest, type Pack } from "../../pack/manifest.ts";
import { isArchived } from "../../pack/names.ts";
import { type Pause, pausePeriodically } from "../../pack/run.ts";
import { voterIds } from "../../raft/configuration.ts";
import { majority } from "../../raft/quorum.ts";
import { isUnreadableError } from "../pack_store/archive_reads.ts";
import type { PackJob, PackJobRunnerParts } from "./pack_job_runner.ts";
import { findMissingObjects } from "./pack_listing.ts";
import { listPackInput } from "./worker/job_input.ts";

/** The value of `details.remedy` in the error of a manifest that cannot be replaced. */
const TRANSFER_REMEDY = "transfer_leadership";

/** The dependencies of `planReplacement`. */
export type ReplacementParts = Pick<
  PackJobRunnerParts,
  | "options"
  | "loop"
  | "sections"
  | "manifests"
  | "newestManifest"
  | "storage"
  | "localPacks"
  | "reports"
>;

/**
 * Reports whether an installation has failed because of the manifest or its packs,
 * rather than because of an outage or of this node's disk.
 */
export function isManifestDefect(error: unknown): error is ProglogError {
  return isProglogError(error, "corrupt") ||
    isProglogError(error, "not_found") || isUnreadableError(error);
}

/**
 * Returns the job that replaces the published manifest, whose installation has
 * failed with `cause`. If replacing it is not safe, rejects with an error for
 * which `isNotReplaceable` is true.
 */
export async function planReplacement(
  parts: ReplacementParts,
  { cause, pause }: { readonly cause: ProglogError; readonly pause: Pause },
): Promise<PackJob> {
  const { manifests: { current }, newestManifest: { fetched } } = parts;
  if (fetched?.manifest.name === parts.sections.storage.published.name) {
    const packs = await listDroppedPacks(current, fetched.manifest, pause);
    return {
      reason: "manifest",
      rewrite: {
        spec: { kind: "copy" },
        listInput: (manifest) => listPackInput(manifest, packs),
        mapError: (error) =>
          isManifestDefect(error) && "pack" in error.details
            ? notReplaceableError(
              cause,
              `it cannot read its own pack ${error.details["pack"]}`,
            )
            : error,
      },
    };
  }
  if (!isNewestOnMajority(parts)) {
    throw notReplaceableError(cause, "most voters may have a later one");
  }
  const usages = await parts.localPacks.measure();
  const [missing] = await findMissingObjects(usages, { ...parts, pause });
  if (missing === undefined) return { reason: "manifest" };
  throw notReplaceableError(cause, `its own pack ${missing.name} is missing`);
}

/** Returns the archived packs of a manifest that a later one does not list. */
async function listDroppedPacks(
  { tables: own }: Manifest,
  { tables: published }: Manifest,
  pause: Pause,
): Promise<Set<Pack>> {
  const step = pausePeriodically(pause);
  const packs = new Set<Pack>();
  for (const { before, after } of own.packs.diff(published.packs)) {
    await step();
    if (before === undefined || !isArchived(before)) continue;
    if (after === undefined || !isSamePack(before, after)) packs.add(before);
  }
  return packs;
}

/** Reports whether a majority of the voters has no later manifest than this node. */
function isNewestOnMajority(
  { options, loop, manifests: { current }, reports }: ReplacementParts,
): boolean {
  // A follower that lacks records may have lost a later manifest.
  const ids = new Set(
    reports.followers().filter(([, { packs, hasMissingRecords }]) =>
      (packs?.manifestName ?? "") <= current.name && !hasMissingRecords
    ).map(([id]) => id),
  ).add(options.nodeId);
  const voters = voterIds(loop.raft.configuration);
  return voters.filter((id) => ids.has(id)).length >= majority(voters.length);
}

/** Returns the error of a leader that can neither install nor replace a manifest. */
function notReplaceableError(
  cause: ProglogError,
  reason: string,
): ProglogError {
  return new ProglogError(
    cause.code,
    `${cause.message}. This leader cannot replace the manifest: ${reason}. It transfers leadership as soon as a voter with a later manifest is available`,
    { details: { ...cause.details, remedy: TRANSFER_REMEDY }, cause },
  );
}

/** Reports whether an error means that only another leader can continue packing. */
export function isNotReplaceable({ details }: ProglogError): boolean {
  return details["remedy"] === TRANSFER_REMEDY;
}
