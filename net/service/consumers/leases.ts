/**
 * The reader of each cursor, and the readers that wait for it, at the leader. A lease
 * ends with the call of its reader, when the reader is silent for its time, or when
 * another node leads. A decision is replicated before any reader learns of it.
 *
 * 1. A line has one holder, whose epoch is that of the cursor.
 * 2. A lease that an earlier leader gave is left alone for its time, counted from
 *    when this node began to lead; its reader takes it again at once.
 */
import type { Clock, Scheduler } from "../../../core/env.ts";
import { ByteReader } from "../../../core/byte_codec.ts";
import {
  type CursorRef,
  encodeCursorCommand,
} from "../../../core/cluster/cursor_commands.ts";
import { CURSORS, type CursorState } from "../../../core/cluster/cursors.ts";
import { ProglogError } from "../../../core/errors.ts";
import type { GroupReplica } from "../replica.ts";
import type { CommitQueue } from "./commit_queue.ts";

export interface Reader {
  /** Names one reader over all its calls. */
  readonly clientId: string;
  /** Nobody takes a lease over under the client id of another subject. */
  readonly subject?: string | undefined;
  readonly leaseMs: number;
  /** Told who has the lease instead, and whenever that is another one. */
  readonly onWaiting?: (holder: string) => void;
}

/** One call's place in the line of a cursor. */
export class LeaseWaiter {
  readonly cursor: CursorRef;
  readonly reader: Reader;
  readonly #granted = Promise.withResolvers<number>();
  readonly #lost = Promise.withResolvers<never>();
  /** 0 while it waits. */
  epoch = 0;
  heardMs: number;
  #waitsFor: string | undefined;

  constructor(cursor: CursorRef, reader: Reader, nowMs: number) {
    this.cursor = cursor;
    this.reader = reader;
    this.heardMs = nowMs;
    this.#granted.promise.catch(() => undefined);
    this.#lost.promise.catch(() => undefined);
  }

  /** The epoch of its lease, once it has it. Rejects as `lost`. */
  get granted(): Promise<number> {
    return this.#granted.promise;
  }

  /** Rejects when the lease is over, or can never be had. */
  get lost(): Promise<never> {
    return this.#lost.promise;
  }

  waitFor(holder: string): void {
    if (holder === this.#waitsFor) return;
    this.#waitsFor = holder;
    this.reader.onWaiting?.(holder);
  }

  grant(epoch: number): void {
    this.epoch = epoch;
    this.#granted.resolve(epoch);
  }

  end(reason: unknown): void {
    this.#granted.reject(reason);
    this.#lost.reject(reason);
  }
}

interface Line {
  readonly cursor: CursorRef;
  holder: LeaseWaiter | undefined;
  waiting: LeaseWaiter[];
  /** A lease is being given or given back. */
  isBusy: boolean;
  /** Of the last lease whose reader is known to be gone. */
  endedEpoch: number;
  cancel: () => void;
}

export interface LeasesOptions {
  readonly replica: GroupReplica;
  readonly commits: CommitQueue;
  readonly clock: Clock;
  readonly scheduler: Scheduler;
}

export class Leases {
  readonly #options: LeasesOptions;
  readonly #lines = new Map<string, Line>();
  #ledSinceMs: number | undefined;

  constructor(options: LeasesOptions) {
    this.#options = options;
    this.leaderChanged();
  }

  /** To be told whenever this node may lead, or lead no more. */
  leaderChanged(): void {
    const { replica } = this.#options;
    if (replica.isLeader) {
      this.#ledSinceMs ??= this.#nowMs;
      return;
    }
    this.#ledSinceMs = undefined;
    this.#endAll(
      new ProglogError(
        "not_leader",
        "This agent does not lead any more: subscribe again",
      ),
    );
  }

  close(): void {
    this.#endAll(new ProglogError("unavailable", "The agent stops"));
  }

  #endAll(reason: ProglogError): void {
    for (const line of this.#lines.values()) {
      line.cancel();
      line.holder?.end(reason);
      for (const waiter of line.waiting) waiter.end(reason);
    }
    this.#lines.clear();
  }

  /** How many wait for a cursor. */
  waitingFor(cursor: CursorRef): number {
    return this.#lines.get(keyOf(cursor))?.waiting.length ?? 0;
  }

  /** `leave` must follow. */
  join(cursor: CursorRef, reader: Reader): LeaseWaiter {
    const waiter = new LeaseWaiter(cursor, reader, this.#nowMs);
    const line = this.#line(cursor);
    line.waiting.push(waiter);
    this.#serve(line);
    return waiter;
  }

  /** Its call is over: the next one may have the lease. */
  leave(waiter: LeaseWaiter): void {
    const line = this.#lines.get(keyOf(waiter.cursor));
    if (line === undefined) return;
    line.waiting = line.waiting.filter((other) => other !== waiter);
    if (line.holder === waiter) this.#vacate(line, waiter);
    this.#serve(line);
  }

  /** A cursor was reset or deleted: its holder has nothing any more. */
  changed(cursor: CursorRef): void {
    const line = this.#lines.get(keyOf(cursor));
    if (line !== undefined) this.#serve(line);
  }

  #line(cursor: CursorRef): Line {
    const key = keyOf(cursor);
    const known = this.#lines.get(key);
    if (known !== undefined) return known;
    const line: Line = {
      cursor,
      holder: undefined,
      waiting: [],
      isBusy: false,
      endedEpoch: 0,
      cancel: () => undefined,
    };
    this.#lines.set(key, line);
    return line;
  }

  #vacate(line: Line, waiter: LeaseWaiter): void {
    line.cancel();
    line.holder = undefined;
    line.endedEpoch = waiter.epoch;
  }

  /** Looks at a line after any change of it: at most one step is under way. */
  #serve(line: Line): void {
    if (line.isBusy || this.#lines.get(keyOf(line.cursor)) !== line) return;
    const state = this.#options.replica.cursors.get(line.cursor);
    this.#dropFenced(line, state);
    if (state === undefined) {
      for (const waiter of line.waiting) waiter.end(noSuchCursor(line.cursor));
      this.#lines.delete(keyOf(line.cursor));
      return;
    }
    this.#dropReplaced(line);
    const next = line.holder === undefined
      ? this.#nextOf(line, state)
      : undefined;
    if (next !== undefined) return void this.#give(line, next, state);
    // A reader that hears nothing takes the server for dead.
    for (const waiter of line.waiting) waiter.waitFor(state.holder);
    if (line.holder !== undefined || line.waiting.length > 0) return;
    const isLeftOver = state.holder !== "" && state.epoch === line.endedEpoch;
    if (isLeftOver) return void this.#giveBack(line);
    this.#lines.delete(keyOf(line.cursor));
  }

  #dropFenced(line: Line, state: CursorState | undefined): void {
    const { holder } = line;
    if (holder === undefined || holder.epoch === state?.epoch) return;
    this.#vacate(line, holder);
    holder.end(
      state === undefined ? noSuchCursor(line.cursor) : wasReset(state),
    );
  }

  /** A reader that comes again has lost its earlier call. */
  #dropReplaced(line: Line): void {
    const { holder, waiting } = line;
    if (holder === undefined) return;
    const { clientId, subject } = holder.reader;
    const again = waiting.find(({ reader }) =>
      reader.clientId === clientId && reader.subject === subject
    );
    if (again === undefined) return;
    line.waiting = [again, ...waiting.filter((waiter) => waiter !== again)];
    this.#vacate(line, holder);
    holder.end(cameAgain(holder));
  }

  /** The next holder of the lease; looks again when a lease without a reader ends. */
  #nextOf(line: Line, state: CursorState): LeaseWaiter | undefined {
    const [first] = line.waiting;
    if (first === undefined) return undefined;
    if (state.holder === "" || state.epoch === line.endedEpoch) return first;
    const own = line.waiting.find(({ reader }) =>
      reader.clientId === state.holder
    );
    if (own !== undefined) return own;
    const leftMs = (this.#ledSinceMs ?? this.#nowMs) + state.leaseMs -
      this.#nowMs;
    if (leftMs <= 0) return first;
    line.cancel();
    line.cancel = this.#options.scheduler.after(
      leftMs,
      () => this.#serve(line),
    );
    return undefined;
  }

  async #give(
    line: Line,
    waiter: LeaseWaiter,
    state: CursorState,
  ): Promise<void> {
    const { clientId: holder, leaseMs } = waiter.reader;
    const { epoch: expectedEpoch } = state;
    const { cursor } = line;
    const lease = { holder, leaseMs, expectedEpoch };
    await this.#step(line, { kind: "acquire", ...cursor, ...lease }, {
      done: (answer) => {
        const epoch = new ByteReader(answer, "a lease").varint();
        if (this.#lines.get(keyOf(cursor)) !== line) return;
        // Its call may have ended meanwhile.
        if (!line.waiting.includes(waiter)) {
          return void (line.endedEpoch = epoch);
        }
        line.waiting = line.waiting.filter((other) => other !== waiter);
        line.holder = waiter;
        waiter.heardMs = this.#nowMs;
        waiter.grant(epoch);
        this.#watch(line, waiter);
      },
      failed: (error) => {
        line.waiting = line.waiting.filter((other) => other !== waiter);
        waiter.end(error);
      },
    });
  }

  async #giveBack(line: Line): Promise<void> {
    const epoch = line.endedEpoch;
    const { cursor } = line;
    await this.#step(line, { kind: "release", ...cursor, epoch }, {
      done: () => undefined,
      // The next leader waits for the time of the lease.
      failed: () => void (line.endedEpoch = 0),
    });
  }

  async #step(
    line: Line,
    command: Parameters<typeof encodeCursorCommand>[0],
    then: {
      readonly done: (answer: Uint8Array) => void;
      readonly failed: (error: unknown) => void;
    },
  ): Promise<void> {
    const { replica, commits } = this.#options;
    line.isBusy = true;
    // What the last reader did counts: it comes before the next lease.
    commits.flush();
    try {
      // Throws for a client's id that is short in letters and long in bytes.
      const bytes = encodeCursorCommand(command);
      const result = await replica.execute({ section: CURSORS, bytes });
      // Refused: it was changed meanwhile, and comes up again.
      if (result.ok) then.done(result.response);
    } catch (error) {
      then.failed(error);
    }
    line.isBusy = false;
    this.#serve(line);
  }

  /** Ends a lease whose reader says nothing: its machine may be gone. */
  #watch(line: Line, waiter: LeaseWaiter): void {
    const leftMs = waiter.heardMs + waiter.reader.leaseMs - this.#nowMs;
    if (leftMs > 0) {
      line.cancel = this.#options.scheduler.after(
        leftMs,
        () => this.#watch(line, waiter),
      );
      return;
    }
    this.#vacate(line, waiter);
    waiter.end(wasSilent(waiter));
    this.#serve(line);
  }

  get #nowMs(): number {
    return this.#options.clock.monotonicMs();
  }
}

function keyOf({ logId, name }: CursorRef): string {
  return `${logId} ${name}`;
}

/** Returns the error for a cursor that does not exist. */
export function noSuchCursor({ name }: CursorRef): ProglogError {
  return new ProglogError("not_found", `There is no cursor "${name}"`, {
    details: { cursor: name },
  });
}

function fenced(name: string, why: string): ProglogError {
  const message = `The lease on cursor "${name}" is over: ${why}`;
  return new ProglogError("fenced", message, { details: { cursor: name } });
}

function wasReset({ name }: CursorState): ProglogError {
  return fenced(name, "the cursor was reset");
}

function cameAgain({ cursor, reader }: LeaseWaiter): ProglogError {
  return fenced(cursor.name, `${reader.clientId} subscribed again`);
}

function wasSilent({ cursor, reader }: LeaseWaiter): ProglogError {
  return fenced(
    cursor.name,
    `nothing was heard of ${reader.clientId} for ${reader.leaseMs} ms`,
  );
}
