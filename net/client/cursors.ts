/** Cursors by name: made, looked at, moved, deleted. Part of ProglogClient. */
import {
  type Checks,
  oneOf,
  optional,
  text,
  type WholeNumber,
  wholeNumber,
} from "../../core/arguments.ts";
import { readOptions } from "../os/options.ts";
import { Consumers, type Cursor } from "../rpc/gen/proglog/v1/consumers_pb.ts";
import { type Start, STARTS } from "../rpc/log_messages.ts";
import type { Ask } from "./ask.ts";
import {
  type AffectedCursor,
  isDryRun,
  type Mode,
  type Plan,
  planOf,
} from "./plan.ts";

/** Names a cursor. */
export interface CursorName {
  /** Log name; default the log "default". */
  readonly log?: string;
  /** Up to 200 letters, digits and ._-/ */
  readonly cursor: string;
}

/** How far a reader is, as the leader sees it. */
export interface CursorInfo {
  /** Name of its log. */
  readonly log: string;
  /** Its own name. */
  readonly cursor: string;
  /** The first offset that is not done. */
  readonly nextOffset: number;
  /** Grows with each lease and each reset. */
  readonly epoch: number;
  /** The present reader; undefined for none. */
  readonly holder: string | undefined;
  /** How many wait for the holder to end. */
  readonly waiting: number;
  /** Retention keeps up to this many bytes for it. */
  readonly holdBytesMax: number;
  /** When it moved last, milliseconds since the epoch; undefined for never. */
  readonly committedMs: number | undefined;
  /** Records that are not done. */
  readonly lagRecords: number;
  /** About. */
  readonly lagBytes: number;
  /** Age of the first record that is not done; 0 where there is none. */
  readonly lagMs: number;
  /** Until retention takes that record, at the rate of the last minutes. */
  readonly timeToLossMs: number | undefined;
  /** Records that went before they were done. */
  readonly lostRecords: number;
}

/** A place in a log. */
export interface CursorPlace {
  /** What `offset` counts; default "offset". */
  readonly start?: Start;
  /** Default 0. */
  readonly offset?: WholeNumber;
}

const NAME = {
  log: optional(text),
  cursor: text,
} satisfies Checks<CursorName>;
const PLACE = {
  start: optional(oneOf(STARTS)),
  offset: optional(wholeNumber),
} satisfies Checks<CursorPlace>;
const NEW_CURSOR = { ...NAME, ...PLACE, holdBytesMax: optional(wholeNumber) };
const COMMIT = {
  ...NAME,
  nextOffset: wholeNumber,
  epoch: optional(wholeNumber),
};
const LISTING = { log: optional(text) };

/** What a listed cursor, or one of a plan, has besides: it names a cursor as well. */
export const OF_CURSORS: readonly (keyof CursorInfo | keyof AffectedCursor)[] =
  [
    "nextOffset",
    "epoch",
    "holder",
    "waiting",
    "holdBytesMax",
    "committedMs",
    "lagRecords",
    "lagBytes",
    "lagMs",
    "timeToLossMs",
    "lostRecords",
    "fromOffset",
    "toOffset",
    "skipped",
    "repeated",
  ];

/** The cursors of a cluster; `ProglogClient.cursors`. */
export class Cursors {
  readonly #ask: Ask;

  /** @internal */
  constructor(ask: Ask) {
    this.#ask = ask;
  }

  /** Creates a cursor, by default at the lowest offset; an existing one keeps its place. */
  async put(
    options: CursorName & CursorPlace & { readonly holdBytesMax?: WholeNumber },
  ): Promise<CursorInfo> {
    const checked = readOptions(options, NEW_CURSOR, {
      call: "cursors.put()",
      extras: OF_CURSORS,
      critical: ["holdBytesMax"],
    });
    const { log = "", cursor, holdBytesMax, ...place } = checked;
    return infoOf(
      await this.#ask(Consumers.method.putCursor, {
        log,
        name: cursor,
        ...wirePlace(place),
        ...(holdBytesMax !== undefined &&
          { holdBytesMax: BigInt(holdBytesMax) }),
      }),
    );
  }

  /** Throws `not_found`. */
  async get(name: CursorName): Promise<CursorInfo> {
    const { log = "", cursor } = readOptions(name, NAME, {
      call: "cursors.get()",
      extras: "all",
    });
    const { method } = Consumers;
    return infoOf(await this.#ask(method.getCursor, { log, name: cursor }));
  }

  /** Of one log, or of all that the caller may read; by log and name. */
  async *list(options: { log?: string } = {}): AsyncGenerator<CursorInfo> {
    const { log } = readOptions(options, LISTING, {
      call: "cursors.list()",
      extras: ["cursor", ...OF_CURSORS],
    });
    for (let page = "";;) {
      const request = { ...(log !== undefined && { log }), page };
      const answer = await this.#ask(Consumers.method.listCursors, request);
      yield* answer.cursors.map(infoOf);
      page = answer.nextPage;
      if (page === "") return;
    }
  }

  /**
   * Everything below `nextOffset` is done; resolves when a majority has that.
   * Without `epoch` it throws `fenced` while somebody reads.
   */
  async commit(
    options: CursorName & {
      readonly nextOffset: WholeNumber;
      readonly epoch?: WholeNumber;
    },
  ): Promise<void> {
    const checked = readOptions(options, COMMIT, {
      call: "cursors.commit()",
      extras: OF_CURSORS,
      critical: ["log", "epoch"],
      isDestructive: true,
    });
    const { log = "", cursor, nextOffset, epoch = 0 } = checked;
    await this.#ask(Consumers.method.commit, {
      log,
      name: cursor,
      nextOffset: BigInt(nextOffset),
      epoch: BigInt(epoch),
      durable: true,
    });
  }

  /** Moves it anywhere, also back, and fences its reader. */
  async reset(
    options: CursorName & CursorPlace,
    mode: Mode = "do",
  ): Promise<Plan> {
    const checked = readOptions(options, { ...NAME, ...PLACE }, {
      call: "cursors.reset()",
      extras: OF_CURSORS,
      critical: ["log", "start", "offset"],
      isDestructive: !isDryRun(mode),
    });
    const { log = "", cursor, ...place } = checked;
    const { plan } = await this.#ask(Consumers.method.reset, {
      log,
      name: cursor,
      ...wirePlace(place),
      dryRun: isDryRun(mode),
    });
    return planOf(plan);
  }

  /** Nobody knows then where its reader was. */
  async delete(name: CursorName, mode: Mode = "do"): Promise<Plan> {
    const dryRun = isDryRun(mode);
    const { log = "", cursor } = readOptions(name, NAME, {
      call: "cursors.delete()",
      extras: "all",
      critical: ["log"],
      isDestructive: !dryRun,
    });
    const { method } = Consumers;
    const request = { log, name: cursor, dryRun };
    return planOf((await this.#ask(method.deleteCursor, request)).plan);
  }
}

function wirePlace(
  { start = "offset", offset = 0 }: {
    readonly start: Start | undefined;
    readonly offset: number | undefined;
  },
) {
  return { start: STARTS.indexOf(start), offset: BigInt(offset) };
}

function infoOf(cursor: Cursor): CursorInfo {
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
    timeToLossMs: timeToLossMs === undefined ? undefined : Number(timeToLossMs),
    lostRecords: Number(cursor.lostRecords),
  };
}
