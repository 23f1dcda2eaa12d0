/** The options of `produce` and `send` that apply to every record of a batch. */
import {
  type Bytes,
  bytes,
  type Checks,
  describeType,
  invalidArgumentError,
  optional,
  readOptions,
} from "../../core/text/arguments.ts";
import type { Clock } from "../../core/env.ts";
import { withNotBefore } from "../../core/log/record/job_headers.ts";
import {
  EMPTY_KEY_FLAG,
  type NewRecord,
  type RecordHeader,
} from "../../core/log/record/record.ts";
import {
  type HeaderFields,
  type HeaderMap,
  toHeaders,
} from "../../core/log/record/record_input.ts";
import { checkArgumentCount } from "./arguments.ts";

/** Options that apply to every record of a batch. */
export interface RecordOptions {
  /** The key for records that do not have their own. Defaults to none. */
  readonly key?: Bytes;
  /**
   * Headers to add to each record. A record's own header of the same name takes
   * precedence.
   */
  readonly headers?: readonly HeaderFields[] | HeaderMap;
  /**
   * Delay in milliseconds before the records are dispatched to the workers of a
   * queue, measured by this machine's clock. It replaces their
   * `proglog-not-before` header. Other consumers get the records immediately. A
   * negative delay counts as 0. Defaults to no delay.
   *
   * The append fails with `invalid_argument` if every queue of the topic ignores
   * delays, as that of a share group does by default.
   */
  readonly delayMs?: number;
}

/**
 * Validators for the fields of {@link RecordOptions}.
 * @internal
 */
export const RECORD_OPTION_CHECKS = {
  key: optional(bytes),
  headers: optional(toHeaders),
  delayMs: optional(checkFiniteMilliseconds),
} satisfies Checks<RecordOptions>;

/**
 * `RecordOptions` after validation.
 * @internal
 */
export interface CheckedRecordOptions {
  readonly key: Uint8Array | undefined;
  readonly headers: readonly RecordHeader[] | undefined;
  readonly delayMs: number | undefined;
}

/**
 * Returns a copy of a record with options applied.
 * @internal
 */
export type RecordTransform = (record: NewRecord) => NewRecord;

/**
 * Returns the transform for the given options, or undefined if none is set.
 * @internal
 */
export function createRecordTransform(
  { key, headers, delayMs }: CheckedRecordOptions,
  clock: Clock,
): RecordTransform | undefined {
  if ((key ?? headers ?? delayMs) === undefined) return undefined;
  const nowMs = clock.wallMs();
  return (record) => {
    const recordHeaders = record.headers ?? [];
    const addedHeaders = (headers ?? []).filter(({ name }) =>
      !recordHeaders.some((header) => header.name === name)
    );
    const mergedHeaders = [...recordHeaders, ...addedHeaders];
    return {
      ...record,
      ...(key !== undefined && !hasKey(record) && { key }),
      headers: delayMs === undefined
        ? mergedHeaders
        : withNotBefore(mergedHeaders, nowMs + Math.max(delayMs, 0)),
    };
  };
}

/**
 * Returns the transform for the arguments of `send`, if they have options.
 * @internal
 */
export function readSendOptions(
  args: ArrayLike<unknown>,
  clock: Clock,
): RecordTransform | undefined {
  // `Array.prototype.map` passes an index and the array.
  if (typeof args[1] === "number" && Array.isArray(args[2])) return undefined;
  checkArgumentCount("send()", args, ["batch", "options"]);
  if (args[1] === undefined) return undefined;
  return createRecordTransform(
    readOptions(args[1], RECORD_OPTION_CHECKS, { call: "send()" }),
    clock,
  );
}

function hasKey({ key, flags = 0 }: NewRecord): boolean {
  return Boolean(key?.length) || (flags & EMPTY_KEY_FLAG) !== 0;
}

function checkFiniteMilliseconds(value: unknown, name: string): number {
  if (typeof value === "number" && Number.isFinite(value)) return value;
  throw invalidArgumentError(name, {
    actual: typeof value === "number" ? `${value}` : describeType(value),
    expected: "a finite number of milliseconds",
  });
}
