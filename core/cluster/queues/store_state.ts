/**
 * The replicated state of a queue's store. The store is a hidden log that holds the
 * jobs which have left the main line (net/service/queues/store). The state has only its
 * totals, the heads of its timers and the jobs that have returned from it, so its size
 * does not depend on how many jobs wait. All layouts are permanent.
 */
import { ByteReader, type ByteWriter } from "../../bytes/byte_codec.ts";
import { readList, writeList } from "../../bytes/byte_steps.ts";
import {
  bool,
  list,
  optional,
  optionalVarint,
  struct,
  text,
  type ValueOf,
  varint,
} from "../../bytes/layout.ts";
import type { Steps } from "../../timing/steps.ts";
import { CURSOR_FIELDS, type CursorRef } from "../cursors/cursor_commands.ts";
import type { CommandResult, TableSection } from "../replicated_state.ts";
import { OUTCOME, QUEUE_FIELDS } from "./queue_commands.ts";

/** The time at which a stored job is due. Timers are ordered by time, then by offset. */
export interface Timer {
  readonly dueMs: number;
  readonly offset: number;
}

const TIMER_RUN = struct({
  id: varint,
  /** The first timer that has not been taken. */
  dueMs: varint,
  offset: varint,
  /** The page of that timer, and its index there. */
  page: varint,
  index: varint,
  /** The number after that of the last page. */
  endPage: varint,
  /** The number of timers that have not been taken. */
  count: varint,
  /** The ID of the run into which this one is being merged, or 0. */
  targetId: varint,
});

/** A sorted sequence of timers, whose pages are in the store. */
export type TimerRun = ValueOf<typeof TIMER_RUN>;

const SUMMARY = struct({
  /** The number of writes so far. */
  version: varint,
  /** The numbers of stored jobs by state. Returned jobs do not count. */
  delayed: varint,
  retrying: varint,
  blocked: varint,
  dead: varint,
  /** The number of keys that have a chain. */
  chainCount: varint,
  /** Whether a job was stored while nothing ordered its key, so that it may lack a chain. */
  hasUnchainedJobs: bool,
  runs: list(TIMER_RUN),
  lastRunId: varint,
  /** The start of the store's log when its timers and totals were last complete. */
  firstPosition: varint,
  /** The position before which the store has no dead job. */
  deadPosition: varint,
});

/** The totals and the timers of a store. Each write replaces them. */
export type StoreSummary = ValueOf<typeof SUMMARY>;

/** A job, and the offset of its entry in the store's log. */
const PLACED_JOB_FIELDS = { offset: varint, position: varint } as const;

/** The effect of a write to a store on its queue, in the order of application. */
export const STORE_CHANGE = struct({
  ...QUEUE_FIELDS,
  summary: SUMMARY,
  /** The active jobs that now wait in the store. The write fails if one has ended. */
  parked: list(varint),
  /** The returned jobs that have ended, and whose entries are deleted. */
  forgotten: list(varint),
  /** The jobs whose record is now in the store. They stay active, or ended. */
  copied: list(struct(PLACED_JOB_FIELDS)),
  /** The stored jobs that become active. */
  returned: list(struct({
    ...PLACED_JOB_FIELDS,
    failure: optional(
      struct({ attempts: varint, dueMs: varint, reason: text }),
    ),
  })),
  outcomes: list(OUTCOME),
  /** The number of pending dead letters that the write stores. */
  letterCount: varint,
});

/** The effect of a write to a store on its queue. */
export type StoreChange = ValueOf<typeof STORE_CHANGE>;

/** A job that has returned from the store. */
export interface ReturnedJob {
  /** The offset of its entry in the store's log. */
  readonly position: number;
  /** False once the job has ended. The leader then deletes its entry. */
  readonly isOpen: boolean;
}

/** The replicated state of a queue's store. */
export interface StoreState {
  summary: StoreSummary;
  /** The returned jobs by offset, in the order of their return. */
  readonly returned: Map<number, ReturnedJob>;
  /** The number of returned jobs that have ended. */
  endedCount: number;
  /** The offset at which the queue began, or 0 if that is unknown. */
  startOffset: number;
  /** The offset from which no registered worker has received a job, if it is known. */
  assignedEnd: number | undefined;
  /** The number of dead letters that have an entry in the ledger. */
  indexedLetterCount: number;
  /** The offset in the dead-letter log from which all its letters have such an entry. */
  firstIndexedLetter: number | undefined;
}

/** The summary of a store without jobs. */
export const EMPTY_SUMMARY: StoreSummary = {
  version: 0,
  delayed: 0,
  retrying: 0,
  blocked: 0,
  dead: 0,
  chainCount: 0,
  hasUnchainedJobs: false,
  runs: [],
  lastRunId: 0,
  firstPosition: 0,
  deadPosition: 0,
};

/** Returns the state of a queue that has never used its store. */
export function createStoreState(startOffset = 0): StoreState {
  return {
    summary: EMPTY_SUMMARY,
    returned: new Map(),
    endedCount: 0,
    startOffset,
    assignedEnd: undefined,
    indexedLetterCount: 0,
    firstIndexedLetter: undefined,
  };
}

/** Returns the number of open jobs that wait in a store. */
export function countWaitingJobs(summary: StoreSummary): number {
  return summary.delayed + summary.retrying + summary.blocked;
}

/** Returns the number of open jobs that are not on the main line: waiting or returned. */
export function countStoredJobs(store: Readonly<StoreState>): number {
  return countWaitingJobs(store.summary) + store.returned.size -
    store.endedCount;
}

/** Reports whether a store has open or dead jobs. */
export function hasStoredJobs(store: Readonly<StoreState>): boolean {
  return countStoredJobs(store) + store.summary.dead > 0;
}

/** Reports whether the first timer precedes the second. */
export function isEarlier(a: Timer, b: Timer): boolean {
  return a.dueMs === b.dueMs ? a.offset < b.offset : a.dueMs < b.dueMs;
}

/** Returns the earliest of some timers. */
export function findEarliest<T extends Timer>(
  timers: Iterable<T>,
): T | undefined {
  let earliest: T | undefined;
  for (const timer of timers) {
    if (earliest === undefined || isEarlier(timer, earliest)) earliest = timer;
  }
  return earliest;
}

/** A queue, as the section of stores sees it. */
interface StoreOwner extends CursorRef {
  readonly epoch: number;
  readonly store: StoreState;
}

/** The queues whose state the section of stores encodes. */
export interface StoreOwners {
  find(ref: CursorRef): StoreOwner | undefined;
  list(): Iterable<StoreOwner>;
}

const ROW = struct({
  ...CURSOR_FIELDS,
  epoch: varint,
  summary: SUMMARY,
  startOffset: varint,
  assignedEnd: optionalVarint,
  indexedLetterCount: varint,
  firstIndexedLetter: optionalVarint,
});

const RETURNED_ROW = struct({ ...PLACED_JOB_FIELDS, isOpen: bool });

/**
 * The section that encodes the `StoreState` of each queue. Its layout is:
 * ```
 * { ROW | count x RETURNED_ROW } to the end
 * ```
 */
export class StoreSection implements TableSection {
  readonly #owners: StoreOwners;

  constructor(owners: StoreOwners) {
    this.#owners = owners;
  }

  /** Rejects a command. Atomic writes and the commands of queues change this section. */
  execute(): CommandResult {
    const message = "The section of job stores has no commands";
    return { ok: false, reason: "invalid_argument", message };
  }

  *write(writer: ByteWriter): Steps {
    for (const queue of this.#owners.list()) {
      const { store } = queue;
      const isUsed = store.summary.version > 0 || store.startOffset > 0 ||
        store.assignedEnd !== undefined;
      if (isUsed) {
        ROW.write(writer, { ...queue, ...store });
        const rows = [...store.returned]
          .map(([offset, job]) => ({ offset, ...job }));
        yield* writeList(writer, RETURNED_ROW, rows);
      }
      yield;
    }
  }

  *read(bytes: Uint8Array): Steps {
    const reader = new ByteReader(bytes, "the stores of queues");
    while (!reader.isAtEnd) {
      const { logId, name, epoch, ...fields } = ROW.read(reader);
      const queue = this.#owners.find({ logId, name });
      // A stored backup may have rows for queues that it omits.
      const store = queue?.epoch === epoch ? queue.store : createStoreState();
      Object.assign(store, fields);
      yield* readList(reader, RETURNED_ROW, ({ offset, ...job }) => {
        store.returned.set(offset, job);
        if (!job.isOpen) store.endedCount += 1;
      });
      yield;
    }
  }

  /** Does nothing, because the section of queues adopts the state. */
  adopt(): void {}
}
