/** Computes what a request would change, and the result of each of its changes. */
import { getEntryKey } from "../../../core/cluster/access/codec.ts";
import type {
  AccessChange,
  AccessEffect,
  AccessEntry,
  AccessPreview,
} from "../../../core/cluster/access/types.ts";
import { describeEntry } from "../../../core/cluster/access/validation.ts";
import { ProglogError } from "../../../core/errors.ts";
import type {
  AccessChange as RequestedChange,
  AccessInfo,
  AccessOutcome,
  SettingInfo,
} from "../../access_types.ts";
import { toInfo, toOutcome } from "./entries.ts";
import type { ResolveContext } from "./resolve.ts";

/** Maximum number of credentials that `listIssued` returns. */
const ISSUED_MAX = 100;

/** The effect of a request on one revision of the state. */
export interface AccessPlan extends AccessPreview {
  readonly results: readonly AccessOutcome<SettingInfo>[];
  /** Returns the position of the change that caused an effect. */
  readonly findChange: (effect: AccessEffect) => number;
}

/** Returns the plan for resolved changes. Throws the error that their command would cause. */
export function planChanges(
  { requested, resolved }: {
    readonly requested: readonly RequestedChange<SettingInfo>[];
    readonly resolved: readonly AccessChange[];
  },
  { view, nowMs }: ResolveContext,
): AccessPlan {
  const keys = resolved.map(({ entry }) => toKey(entry));
  const exists = (index: number): boolean =>
    view.find(resolved[index]!.entry) !== undefined ||
    keys.indexOf(keys[index]!) < index;
  for (const [index, { operation }] of requested.entries()) {
    if (operation !== "update" || exists(index)) continue;
    throw new ProglogError(
      "not_found",
      `Cannot change ${
        describeEntry(resolved[index]!.entry)
      }: it does not exist in the cluster's state`,
      { details: { change: index } },
    );
  }
  const preview = view.preview(resolved, nowMs);
  const pending = Map.groupBy(
    preview.effects,
    ({ before, after }) => toKey(after ?? before!),
  );
  const positions = new Map<AccessEffect, number>();
  const results = resolved.map(
    ({ operation, entry }, index): AccessOutcome<SettingInfo> => {
      const effects = pending.get(keys[index]!) ?? [];
      const removes = operation === "remove" || isRemoved(entry);
      const at = effects.findIndex(({ after }) => isRemoved(after) === removes);
      if (at < 0) {
        return toOutcome("unchanged", preview.view.find(entry) ?? entry);
      }
      const effect = effects.splice(at, 1)[0]!;
      positions.set(effect, index);
      const outcome = removes
        ? "removed"
        : isRemoved(effect.before)
        ? "created"
        : "updated";
      return toOutcome(outcome, effect.after ?? effect.before!);
    },
  );
  // The cascades of a change precede its own effect.
  const findChange = (effect: AccessEffect): number =>
    preview.effects.slice(preview.effects.indexOf(effect)).map((later) =>
      positions.get(later)
    )
      .find((position) => position !== undefined) ?? resolved.length - 1;
  return { ...preview, results, findChange };
}

/** Returns a key that is unique among the entries of all kinds. */
export function toKey(entry: AccessEntry): string {
  return `${entry.kind}:${getEntryKey(entry)}`;
}

/** Returns the valid credentials that the users whom a plan rejects have issued to others. */
export async function listIssued(
  { view, results }: Pick<AccessPlan, "view" | "results">,
  { nowMs, timeSlicer }: ResolveContext,
): Promise<AccessInfo[]> {
  const issuers = new Set(
    results.flatMap(({ entry }) =>
      entry.kind === "user" && entry.state !== "enabled" ? [entry.subject] : []
    ),
  );
  const issued: AccessInfo[] = [];
  if (issuers.size === 0) return issued;
  for (const kind of ["token", "password"] as const) {
    for (const [entry] of view.scan(kind)) {
      await timeSlicer.yieldIfDue();
      if (!issuers.has(entry.createdBy) || issuers.has(entry.subject)) continue;
      if (
        entry.kind === "token" && (entry.isRevoked || entry.untilMs <= nowMs)
      ) continue;
      if (issued.push(toInfo(entry)) === ISSUED_MAX) return issued;
    }
  }
  return issued;
}

/** Reports whether an entry is missing, deleted or revoked. */
export function isRemoved(entry: AccessEntry | undefined): boolean {
  if (entry?.kind === "user") return entry.state === "deleted";
  return entry === undefined || ("isRevoked" in entry && entry.isRevoked);
}
