/** Finds the output of a job in the argument of `Job.done`. */
import {
  describeType,
  invalidArgumentError,
  listOf,
  omittable,
} from "../../core/text/arguments.ts";
import { isTypo } from "../../core/text/unknown_options.ts";
import { readOptions, warnOnce } from "../os/options.ts";
import {
  CRITICAL_FIELDS,
  type TransactionAppend,
  warnAboutUndefined,
} from "./transact.ts";

/** Validators for the options of `Job.done`. */
export const DONE_CHECKS = {
  // The transaction validates the appends.
  appends: omittable(listOf((value) => value as TransactionAppend)),
};

/** The fields that identify each kind of part of a transaction. */
const PART_SHAPES = [
  ["log", "records"],
  ["topic", "records"],
  ["topic", "newJobs"],
  ["log", "expectNextOffset"],
  ["expectKeys"],
  ["cursor", "nextOffset"],
  ["queue", "worker", "offset"],
];

/**
 * Returns the appends in the argument of `Job.done`. Anything that resembles a part
 * of a transaction is either returned or refused with `invalid_argument`. Other
 * values are ignored, because the method may be a callback, as in `then(job.done)`.
 * @internal
 */
export function readAppends(
  output: unknown,
): readonly TransactionAppend[] | undefined {
  if (output === undefined || output === null) return undefined;
  const fields = Object(output);
  const hasAppends = "appends" in fields;
  if (!hasAppends && containsPart(output)) {
    return Array.isArray(output) ? output : [output];
  }
  const type = describeType(output);
  if (typeof fields.then === "function") {
    throw invalidArgumentError("options", {
      actual: type,
      expected: "an object with appends",
    });
  }
  if (!hasAppends && type !== "an object") {
    if (Array.isArray(output) && output.length === 0) return undefined;
    warnOnce(`job.done() ignores ${type}; pass { appends } to store output`);
    return undefined;
  }
  warnAboutUndefined(fields, ["appends"], "job.done()");
  const dropsPart = Object.entries(fields).some(([name, value]) =>
    name !== "appends" && (containsPart(value) ||
      (hasAppends && CRITICAL_FIELDS.some((field) => isTypo(name, field))))
  );
  return readOptions(output, DONE_CHECKS, {
    call: "job.done()",
    critical: ["appends"],
    isStrict: dropsPart || (hasAppends && isPart(output)),
  }).appends;
}

/** Reports whether a value is a part of a transaction, or a collection with one. */
function containsPart(value: unknown): boolean {
  const isCollection = Array.isArray(value) || value instanceof Set;
  return isCollection ? [...value].flat().some(isPart) : isPart(value);
}

function isPart(value: unknown): boolean {
  if (Object.prototype.toString.call(value) !== "[object Object]") return false;
  // The result of a call such as `cursors.get` is not a commit.
  const names = Object.keys(Object(value));
  if (names.includes("lagRecords")) return false;
  // A summary such as { records: 3 } is not an append.
  if (typeof Object(value).records === "number") return false;
  return names.join() === "records" ||
    PART_SHAPES.some((shape) =>
      shape.every((field) => names.some((name) => isTypo(name, field)))
    );
}
