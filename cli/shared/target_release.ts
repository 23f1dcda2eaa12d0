/** Keeps a restore or a copy from writing to a cluster that would drop parts of its data. */
import { PREVIOUS_RELEASE_LEVEL } from "../../core/cluster/features/feature_levels.ts";
import { ProglogError } from "../../core/errors.ts";
import type { GetStatusResponse } from "../../net/rpc/gen/proglog/v1/admin_pb.ts";

/**
 * Throws `invalid_argument` unless a cluster has every feature of the previous release.
 * An agent ignores the fields of a request that it does not know, and would report success.
 */
export function checkTargetRelease(
  { featureLevel, version }: Pick<
    GetStatusResponse,
    "featureLevel" | "version"
  >,
): void {
  const level = featureLevel?.level ?? 0;
  if (level >= PREVIOUS_RELEASE_LEVEL) return;
  throw new ProglogError(
    "invalid_argument",
    `Cannot write to the target: it runs version ${version}, and its feature level is below ${PREVIOUS_RELEASE_LEVEL}`,
    { details: { kind: "other_version" } },
  );
}
