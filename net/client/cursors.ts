/**
 * The cursor API of the client. A cursor is a consumer's named, stored position
 * in a log.
 */
import {
  type Checks,
  describeType,
  invalidArgumentError,
  omittable,
  oneOf,
  optional,
  readOptions,
  type ResultShape,
  text,
  type WholeNumber,
  wholeNumber,
} from "../../core/text/arguments.ts";
import { Consumers, type Cursor } from "../rpc/gen/proglog/v1/consumers_pb.ts";
import type { Start } from "../service/types.ts";
import { STARTS } from "../rpc/log_messages.ts";
import type { LeaderCall } from "./unary.ts";
import { type AffectedCursor, fromWirePlan, type Plan } from "./plan.ts";
import {
  type CheckedSelector,
  LOG_FILTER_CHECKS,
  type LogSelector,
  resolveLog,
  SELECTOR_CHECKS,
} from "./selectors.ts";
import { checkArgumentCount } from "./arguments.ts";
import { type ChangeMode, toModeFields } from "./plan_scope.ts";

/** Identifies a cursor. */
export interface CursorName extends LogSelector {
  /**
   * The name of the cursor: up to 200 letters, digits and the characters
   * `._-/`.
   */
  readonly cursor: string;
}

/** The position and lag of a cursor, as reported by the leader. */
export interface CursorInfo {
  /** The name of the log. */
  readonly log: string;
  /** The name of the cursor. */
  readonly cursor: string;
  /** The committed offset: the first record that has not been processed. */
  readonly nextOffset: number;
  /**
   * The fencing epoch, which increases each time the cursor is leased or reset.
   * It is 0 until then.
   */
  readonly epoch: number;
  /**
   * The client ID of the subscriber that holds the lease, the exclusive right
   * to advance the cursor; undefined if there is none.
   */
  readonly holder: string | undefined;
  /** The number of subscribers waiting for the lease. */
  readonly waiting: number;
  /**
   * Maximum number of unprocessed bytes that the cursor protects from
   * retention.
   */
  readonly holdBytesMax: number;
  /**
   * The time of the last commit, in milliseconds since the Unix epoch;
   * undefined if there was none.
   */
  readonly committedMs: number | undefined;
  /** The number of records from the committed offset to the end of the log. */
  readonly lagRecords: number;
  /** Approximate size in bytes of the unprocessed records. */
  readonly lagBytes: number;
  /**
   * Age in milliseconds of the oldest unprocessed record; 0 if there is none.
   */
  readonly lagMs: number;
  /**
   * A lower bound on the age in milliseconds, which may be 0. It is set only if `lagMs` is
   * not exact, because the record is archived or its time is in the future.
   */
  readonly lagMinMs?: number;
  /**
   * Estimated milliseconds until retention deletes an unprocessed record, based
   * on the last few minutes. It is undefined if there is no lag or no retention
   * limit.
   */
  readonly timeToLossMs: number | undefined;
  /** The number of records that were deleted before they were processed. */
  readonly lostRecords: number;
  /** The subject that created the cursor, and owns it. Not set if it is unknown. */
  readonly createdBy?: string;
}

/** A position in a log at which to place a cursor. */
export interface CursorPosition {
  /** How the position is chosen. Defaults to "offset". */
  readonly start?: Start;
  /**
   * The argument of `start`: an offset for "offset", a number of records before
   * the end for "tail", or milliseconds since the Unix epoch for "time".
   * Defaults to 0.
   */
  readonly offset?: WholeNumber;
}

/** The largest distance of a shift, in either direction. */
export const SHIFT_MAX = 2 ** 31 - 1;

const NAME_CHECKS = {
  ...SELECTOR_CHECKS,
  cursor: text,
} satisfies Checks<CursorName>;
const POSITION_CHECKS = {
  start: optional(oneOf(STARTS)),
  offset: optional(wholeNumber),
} satisfies Checks<CursorPosition>;
const PUT_CHECKS = {
  ...NAME_CHECKS,
  ...POSITION_CHECKS,
  holdBytesMax: optional(wholeNumber),
};
const COMMIT_CHECKS = {
  ...NAME_CHECKS,
  nextOffset: wholeNumber,
  epoch: omittable(wholeNumber),
};

/** The results that can be passed wherever a cursor's name is expected. */
export const CURSOR_RESULTS: readonly ResultShape[] = [{
  marker: "lagRecords",
  fields: [
    "cursor",
    "nextOffset",
    "epoch",
    "holder",
    "waiting",
    "holdBytesMax",
    "committedMs",
    "lagBytes",
    "lagMs",
    "lagMinMs",
    "timeToLossMs",
    "lostRecords",
    "createdBy",
  ] satisfies (keyof CursorInfo)[],
}, {
  marker: "repeated",
  fields: [
    "cursor",
    "holder",
    "fromOffset",
    "toOffset",
    "skipped",
  ] satisfies (keyof AffectedCursor)[],
}];

/** Manages the cursors of a cluster. Available as `ProglogClient.cursors`. */
export class Cursors {
  readonly #callLeader: LeaderCall;
  readonly #callLeaderOnce: LeaderCall;

  /**
   * Use `ProglogClient.cursors` instead.
   * @internal
   */
  constructor(callLeader: LeaderCall, callLeaderOnce: LeaderCall) {
    this.#callLeader = callLeader;
    this.#callLeaderOnce = callLeaderOnce;
  }

  /**
   * Creates a cursor, by default at the log's lowest offset. An existing cursor
   * keeps its position, and only its `holdBytesMax` is updated.
   *
   * `holdBytesMax` is the number of unprocessed bytes that the cursor protects
   * from retention. It defaults to 0 for a new cursor.
   *
   * @throws {ProglogError} `not_found` if the log does not exist.
   */
  async put(
    options: CursorName & CursorPosition & {
      readonly holdBytesMax?: WholeNumber;
    },
  ): Promise<CursorInfo> {
    checkArgumentCount("cursors.put()", arguments, ["options"]);
    const checked = readOptions(options, PUT_CHECKS, {
      call: "cursors.put()",
      results: CURSOR_RESULTS,
    });
    const { cursor, holdBytesMax, ...position } = checked;
    const log = await this.#resolveLog(checked, "cursors.put()");
    return toCursorInfo(
      await this.#callLeader(Consumers.method.putCursor, {
        log,
        name: cursor,
        ...toWirePosition(position),
        ...(holdBytesMax !== undefined &&
          { holdBytesMax: BigInt(holdBytesMax) }),
      }),
    );
  }

  /**
   * Returns the position and lag of a cursor.
   *
   * @throws {ProglogError} `not_found` if the log or the cursor does not exist.
   */
  async get(name: CursorName): Promise<CursorInfo> {
    checkArgumentCount("cursors.get()", arguments, ["name"]);
    const { cursor, ...selector } = readOptions(name, NAME_CHECKS, {
      call: "cursors.get()",
      results: CURSOR_RESULTS,
    });
    const log = await this.#resolveLog(selector, "cursors.get()");
    const { method } = Consumers;
    return toCursorInfo(
      await this.#callLeader(method.getCursor, { log, name: cursor }),
    );
  }

  /**
   * Yields the cursors of `options.log`, or by default of all logs that the
   * caller may consume, ordered by log and cursor name.
   */
  async *list(options: LogSelector = {}): AsyncGenerator<CursorInfo> {
    checkArgumentCount("cursors.list()", arguments, ["options"]);
    const filter = readOptions(options, LOG_FILTER_CHECKS, {
      call: "cursors.list()",
      results: CURSOR_RESULTS,
    });
    const log = await this.#resolveLog(filter, "cursors.list()");
    for (let page = "";;) {
      const request = { ...(log !== "" && { log }), page };
      const response = await this.#callLeader(
        Consumers.method.listCursors,
        request,
      );
      yield* response.cursors.map(toCursorInfo);
      page = response.nextPage;
      if (page === "") return;
    }
  }

  /**
   * Marks all records before `nextOffset` as processed, and resolves once a
   * majority of the nodes has stored the offset. A commit never moves a cursor
   * backwards. `epoch` is the epoch of the caller's lease, if it holds one.
   *
   * @throws {ProglogError} `fenced` if `epoch` is stale or is omitted while a
   *   subscriber holds the lease, or `offset_out_of_range` if `nextOffset` is
   *   beyond the end of the log.
   */
  async commit(
    options: CursorName & {
      readonly nextOffset: WholeNumber;
      readonly epoch?: WholeNumber;
    },
  ): Promise<void> {
    checkArgumentCount("cursors.commit()", arguments, ["options"]);
    const checked = readOptions(options, COMMIT_CHECKS, {
      call: "cursors.commit()",
      results: CURSOR_RESULTS,
    });
    const { cursor, nextOffset, epoch = 0 } = checked;
    const log = await this.#resolveLog(checked, "cursors.commit()");
    await this.#callLeader(Consumers.method.commit, {
      log,
      name: cursor,
      nextOffset: BigInt(nextOffset),
      epoch: BigInt(epoch),
      durable: true,
    });
  }

  /**
   * Moves a cursor forwards or backwards, and fences its current subscriber.
   *
   * @param mode Pass "dry_run" to preview the change, and then its result to apply it.
   * @returns What the reset changed, or would change.
   */
  async reset(
    options: CursorName & CursorPosition,
    mode: ChangeMode = "do",
  ): Promise<Plan> {
    checkArgumentCount("cursors.reset()", arguments, ["options", "mode"]);
    const checked = readOptions(
      options,
      { ...NAME_CHECKS, ...POSITION_CHECKS },
      {
        call: "cursors.reset()",
        results: CURSOR_RESULTS,
      },
    );
    const { cursor, ...position } = checked;
    const log = await this.#resolveLog(checked, "cursors.reset()");
    const { plan } = await this.#callLeader(Consumers.method.reset, {
      log,
      name: cursor,
      ...toWirePosition(position),
      ...toModeFields(mode),
    });
    return fromWirePlan(plan);
  }

  /**
   * Adds `by`, which may be negative, to the committed offset of a cursor, and fences
   * its current subscriber. An offset outside the log is clamped, with a remark in the
   * plan. A request whose outcome is unknown is not retried.
   *
   * @param mode Pass "dry_run" to preview the change, and then its result to apply it.
   * @throws {ProglogError} `conflict` if a concurrent request moves the cursor, or if
   *   it is a work queue.
   */
  async shift(
    options: CursorName & { readonly by: number },
    mode: ChangeMode = "do",
  ): Promise<Plan> {
    checkArgumentCount("cursors.shift()", arguments, ["options", "mode"]);
    const modeFields = toModeFields(mode);
    const { dryRun } = modeFields;
    const { cursor, by, ...selector } = readOptions(options, {
      ...NAME_CHECKS,
      by: checkShift,
    }, {
      call: "cursors.shift()",
      results: CURSOR_RESULTS,
    });
    const log = await this.#resolveLog(selector, "cursors.shift()");
    const call = dryRun ? this.#callLeader : this.#callLeaderOnce;
    const request = { log, name: cursor, by, ...modeFields };
    return fromWirePlan((await call(Consumers.method.shift, request)).plan);
  }

  /**
   * Deletes a cursor and its committed offset.
   *
   * @param mode Pass "dry_run" to preview the change, and then its result to apply it.
   * @returns What the deletion changed, or would change.
   */
  async delete(name: CursorName, mode: ChangeMode = "do"): Promise<Plan> {
    checkArgumentCount("cursors.delete()", arguments, ["name", "mode"]);
    const modeFields = toModeFields(mode);
    const { cursor, ...selector } = readOptions(name, NAME_CHECKS, {
      call: "cursors.delete()",
      results: CURSOR_RESULTS,
    });
    const log = await this.#resolveLog(selector, "cursors.delete()");
    const { method } = Consumers;
    const request = { log, name: cursor, ...modeFields };
    return fromWirePlan(
      (await this.#callLeader(method.deleteCursor, request)).plan,
    );
  }

  #resolveLog(selector: CheckedSelector, call: string): Promise<string> {
    return resolveLog(this.#callLeader, selector, { call });
  }
}

/** Validates the signed distance of a shift. */
export function checkShift(value: unknown, name: string): number {
  const isNumber = typeof value === "number";
  if (isNumber && Number.isInteger(value) && Math.abs(value) <= SHIFT_MAX) {
    return value;
  }
  throw invalidArgumentError(name, {
    actual: isNumber ? `${value}` : describeType(value),
    expected: `an integer from -${SHIFT_MAX} to ${SHIFT_MAX}`,
  });
}

function toWirePosition(
  { start = "offset", offset = 0 }: {
    readonly start: Start | undefined;
    readonly offset: number | undefined;
  },
) {
  return { start: STARTS.indexOf(start), offset: BigInt(offset) };
}

function toCursorInfo(cursor: Cursor): CursorInfo {
  const { log, name, waiting, holder, timeToLossMs } = cursor;
  return {
    log,
    cursor: name,
    waiting,
    holder: holder || undefined,
    nextOffset: Number(cursor.nextOffset),
    epoch: Number(cursor.epoch),
    holdBytesMax: Number(cursor.holdBytesMax),
    committedMs: Number(cursor.committedMs) || undefined,
    lagRecords: Number(cursor.lagRecords),
    lagBytes: Number(cursor.lagBytes),
    lagMs: Number(cursor.lagMs),
    ...cursor.lagMinMs !== undefined && { lagMinMs: Number(cursor.lagMinMs) },
    timeToLossMs: timeToLossMs === undefined ? undefined : Number(timeToLossMs),
    lostRecords: Number(cursor.lostRecords),
    ...cursor.createdBy && { createdBy: cursor.createdBy },
  };
}
