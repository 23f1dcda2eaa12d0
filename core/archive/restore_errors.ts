/** Explains why a survey has no plan for a restore. */
import { isProglogError, ProglogError } from "../errors.ts";
import { describeRanges } from "./catalog.ts";
import {
  describeTarget,
  planRestore,
  type RestoreTarget,
} from "./restore_plan.ts";
import { type Defect, needsObject, type Survey } from "./survey.ts";

/** Returns the error for a target without a plan. It names what can be restored. */
export function notRestorableError(
  survey: Survey,
  target: RestoreTarget,
  nowMs: number,
): ProglogError {
  const ranges = survey.restorable.getRanges(nowMs);
  const previous = ranges.findLast(({ fromMs, points: [first] }) =>
    target.kind === "latest" ||
    (target.kind === "time"
      ? fromMs <= target.toMs
      : first!.validIndex <= target.index)
  );
  const damage = explainDamage(survey, target);
  const reason = damage?.message.replace(/^Cannot/, "cannot") ??
    (survey.chains.points.length === 0
      ? "the archive has no restore point"
      : previous !== undefined
      ? `the archive lacks entry ${previous.lastIndex + 1}`
      : ranges.length > 0
      ? "the archive does not reach back that far"
      : "the archive lacks the entries of its restore points");
  const kind = damage?.details["kind"] ??
    (ranges.length > 0 ? "restore_time" : "restore_nothing");
  return new ProglogError(
    damage !== undefined || previous !== undefined ? "corrupt" : "not_found",
    `Cannot restore ${describeTarget(target)}: ${reason}; ${
      describeRanges(ranges)
    }`,
    { details: { kind, restorableToMs: previous?.toMs ?? 0 }, cause: damage },
  );
}

/** Reports whether an error says that the archive lacks a state. */
export function isUnrestorable(error: unknown): boolean {
  return isProglogError(error) &&
    `${error.details.kind}`.startsWith("restore_");
}

/** Returns the error of the defects that the best plan for a target has, if any. */
export function explainDamage(
  { chains, defects, listing }: Survey,
  target: RestoreTarget,
): ProglogError | undefined {
  const point = planRestore(chains, target)?.point;
  const own = defects.filter((defect) =>
    point !== undefined && needsObject(point.manifestName, defect)
  );
  const { pack: packs = [], manifest: [manifest] = [] } = Object.groupBy(
    own,
    ({ role }) => role,
  );
  if (manifest !== undefined) return toError(manifest);
  if (packs.length > 0) {
    return new ProglogError(
      "corrupt",
      packs.length === 1
        ? packs[0]!.message
        : `Cannot read ${packs.length} packs, such as ${
          packs[0]!.key
        }: missing or truncated`,
      { details: { kind: "restore_packs" } },
    );
  }
  if (point !== undefined) return undefined;
  // Without a chain, the cause is an object of the restore point that would serve.
  const wanted = listing.points.findLast(({ timeMs, validIndex }) =>
    target.kind === "latest" ||
    (target.kind === "time"
      ? timeMs <= target.toMs
      : validIndex <= target.index)
  );
  const defect = defects.find((defect) =>
    defect.key === wanted?.key ||
    (defect.role === "tail" &&
      defect.tail.lastIndex > (wanted?.endIndex ?? Infinity))
  );
  return defect && toError(defect);
}

function toError({ kind, message }: Defect): ProglogError {
  return new ProglogError(
    kind === "missing" ? "not_found" : "corrupt",
    message,
  );
}
