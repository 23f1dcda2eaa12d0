/**
 * Tells a caller that its request raises the feature level, which ends the rollback to
 * older versions. The response, also that of a dry run, carries the trailer
 * `FEATURE_LEVEL_RAISE`. A caller that wants to be asked first sends the header
 * `FEATURE_LEVEL_MAX`, and repeats the rejected request once its user has agreed.
 *
 * An operation takes part by making its change through `executeChange` or
 * `withFeature`. They run on the leader, after the operation's own checks.
 */
import {
  FEATURE_LEVEL_MAX,
  FEATURE_LEVEL_RAISE,
} from "../../../core/call_headers.ts";
import {
  type Feature,
  parseLevel,
} from "../../../core/cluster/features/feature_levels.ts";
import type { Command } from "../../../core/cluster/replicated_state.ts";
import { ProglogError } from "../../../core/errors.ts";
import { executeCommand, type GroupReplica } from "../replica.ts";
import type { Call } from "../types.ts";
import {
  decodeLevelRaise,
  describeLevelRaise,
  encodeLevelRaise,
  type FeatureLevelRaise,
} from "../../../core/cluster/features/level_raise.ts";

/** A request on the leader. */
export interface RequestScope {
  readonly replica: GroupReplica;
  readonly call: Call;
}

/** Executes the command of a request like `executeCommand`, and reports its raise. */
export function executeChange(
  scope: RequestScope,
  command: Command,
): Promise<Uint8Array> {
  return withFeature(
    scope,
    command,
    () => executeCommand(scope.replica, command),
  );
}

/** Calls `executeChange`, or in a dry run only reports the raise that it would cause. */
export async function executeUnlessDryRun(
  scope: RequestScope,
  command: Command,
  { dryRun }: { readonly dryRun?: boolean | undefined },
): Promise<void> {
  if (dryRun) previewFeature(scope, command);
  else await executeChange(scope, command);
}

/** Raises the level like `FeatureGate.require`, and reports the raise. */
export function raiseForRequest(
  scope: RequestScope,
  feature: Feature,
): Promise<void> {
  const { featureGate } = scope.replica;
  return withFeature(scope, feature, () => featureGate.require(feature));
}

/**
 * Runs a change that may raise the level for a feature or a command, and reports the
 * raise, even if the change fails afterwards. Rejects with `invalid_argument`, before
 * the change, if the caller does not allow that level.
 */
export function withFeature<T>(
  { replica, call }: RequestScope,
  use: Feature | Command,
  change: () => Promise<T>,
): Promise<T> {
  const raise = replica.featureGate.planRaise(use);
  if (raise === undefined) return change();
  const levelMax = call.metadata.get(FEATURE_LEVEL_MAX);
  if (levelMax !== undefined && (parseLevel(levelMax) ?? 0) < raise.level) {
    return Promise.reject(declinedError(raise));
  }
  return change().finally(() => {
    if (replica.features.level < raise.level) return;
    reportRaise(call, { ...raise, done: true });
  });
}

/** Reports the raise that a feature or a command would cause. Call it in a dry run. */
export function previewFeature(
  { replica, call }: RequestScope,
  use: Feature | Command,
): void {
  const raise = replica.featureGate.planRaise(use);
  if (raise !== undefined) reportRaise(call, raise);
}

/** Adds a raise to the response. Several raises of one request are reported as one. */
export function reportRaise(
  { trailers }: Pick<Call, "trailers">,
  raise: FeatureLevelRaise,
): void {
  const earlier = decodeLevelRaise(trailers?.get(FEATURE_LEVEL_RAISE)) ?? raise;
  trailers?.set(
    FEATURE_LEVEL_RAISE,
    encodeLevelRaise({
      ...(earlier.level > raise.level ? earlier : raise),
      previousLevel: earlier.previousLevel,
    }),
  );
}

function declinedError(raise: FeatureLevelRaise): ProglogError {
  return new ProglogError(
    "invalid_argument",
    `Cannot run the request without confirmation: it ${
      describeLevelRaise(raise)
    }`,
    {
      details: {
        kind: "feature_raise_declined",
        raise: encodeLevelRaise(raise),
      },
      outcome: "not_done",
    },
  );
}
