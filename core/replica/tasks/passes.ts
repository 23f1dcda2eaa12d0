/**
 * Tracks the passes of the tasks that examine all stored data: the position of the
 * current pass, and the end of the last complete one. The file "passes" keeps both
 * across restarts. It is a cache, without which each pass starts again.
 *
 *   magic "plq", version 1 | crc u32 of the rest | `ROWS`
 */
import {
  list,
  optional,
  optionalVarint,
  struct,
  text,
  type ValueOf,
  varint,
} from "../../bytes/layout.ts";
import { replaceFileDurably } from "../../disk/directories.ts";
import { openEnvelope, sealEnvelope } from "../../envelope.ts";
import { isProglogError } from "../../errors.ts";
import { readFileTolerant } from "../../log/tolerant_read.ts";
import { MINUTE_MS } from "../../timing/time.ts";
import type { ReplicaOptions } from "../types.ts";
import type { Task, TaskScheduler } from "./scheduler.ts";

const FILE_NAME = "passes";
const MAGIC = 0x706c7101;
/** The time between saves, which is the most work that a crash repeats. */
const SAVE_INTERVAL_MS = MINUTE_MS;

const POSITION = struct({
  /** The next item to examine, such as the name of a pack. */
  next: text,
  /** The last item of the pass, which would never end if it followed new data. */
  last: text,
  /** The size and the CRC of the part of `next` that has been read. */
  readBytes: varint,
  checksum: varint,
});

const ROW = struct({
  task: text,
  /** The wall-clock time at which the task first had work on this node. */
  createdMs: varint,
  /** The wall-clock time at which the last complete pass ended. */
  completedMs: optionalVarint,
  position: optional(POSITION),
});

const ROWS = list(ROW);

/** The name of a long task. The names are permanent. */
export type LongTask =
  | "segment_scrub"
  | "pack_scrub"
  | "archive_inspection"
  | "archive_sweep";

/** The position of an unfinished pass. */
export type PassPosition = ValueOf<typeof POSITION>;

/** The last complete pass of a task. */
export interface PassStatus {
  readonly task: string;
  /** The time since that pass or, if there is none, since the task first had work. */
  readonly ageMs: number;
  readonly hasCompleted: boolean;
}

type Row = ValueOf<typeof ROW>;
type Options = Pick<ReplicaOptions, "clock" | "disk" | "directory">;

/** The passes of a replica's long tasks. */
export class Passes {
  readonly #options: Options;
  readonly #rows: Map<string, Row>;
  readonly #activityChecks = new Map<LongTask, () => boolean>();
  readonly #saveTask: Task;
  #isDirty = false;

  constructor(options: Options, tasks: TaskScheduler) {
    this.#options = options;
    this.#rows = new Map(this.#load().map((row) => [row.task, row]));
    this.#saveTask = tasks.add({
      name: "pass positions",
      isDue: () => this.#isDirty,
      run: () => this.#save(),
      getIntervalMs: () => SAVE_INTERVAL_MS,
    });
  }

  /** The tasks that this node is expected to run now. */
  get status(): PassStatus[] {
    return [...this.#activityChecks].filter(([, isActive]) => isActive()).map(
      ([task]) => {
        const { createdMs, completedMs } = this.#rows.get(task)!;
        const ageMs = Math.max(0, this.#nowMs - (completedMs ?? createdMs));
        return { task, ageMs, hasCompleted: completedMs !== undefined };
      },
    );
  }

  /** Declares that a task has work. `status` lists it while `isActive` returns true. */
  track(task: LongTask, isActive: () => boolean = () => true): void {
    this.#activityChecks.set(task, isActive);
    if (!this.#rows.has(task)) this.#update(task, {});
  }

  /** Returns the position of a task, or undefined if no pass is in progress. */
  getPosition(task: LongTask): PassPosition | undefined {
    return this.#rows.get(task)?.position;
  }

  /** Records the position of a task. Undefined abandons its pass. */
  setPosition(task: LongTask, position: PassPosition | undefined): void {
    this.#update(task, { position });
  }

  /** Records the end of a complete pass. */
  complete(task: LongTask): void {
    this.#update(task, { position: undefined, completedMs: this.#nowMs });
  }

  /** Saves the changes now, unless a save is in progress. It never rejects. */
  async flush(): Promise<void> {
    if (this.#isDirty) await this.#saveTask.run();
  }

  #update(task: LongTask, change: Partial<Row>): void {
    const row = this.#rows.get(task) ?? { task, createdMs: this.#nowMs };
    this.#rows.set(task, { ...row, ...change });
    this.#isDirty = true;
  }

  #load(): readonly Row[] {
    try {
      const bytes = readFileTolerant(this.#options.disk, this.#path);
      const reader = bytes &&
        openEnvelope(bytes, { magic: MAGIC, source: this.#path });
      return reader === undefined ? [] : ROWS.read(reader);
    } catch (error) {
      // A cache from a later version must not prevent a rollback.
      if (!isProglogError(error)) throw error;
      return [];
    }
  }

  async #save(): Promise<void> {
    const bytes = sealEnvelope(
      MAGIC,
      (writer) => ROWS.write(writer, [...this.#rows.values()]),
    );
    this.#isDirty = false;
    try {
      await replaceFileDurably(this.#options.disk, this.#path, bytes);
    } catch (error) {
      if (!isProglogError(error, "disk_full")) throw error;
      this.#isDirty = true;
    }
  }

  get #path(): string {
    return `${this.#options.directory}/${FILE_NAME}`;
  }

  get #nowMs(): number {
    return Math.max(0, Math.floor(this.#options.clock.wallMs()));
  }
}
