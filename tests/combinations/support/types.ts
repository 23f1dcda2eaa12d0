/** The interfaces between the runner and the rows and columns of the table. */
import type { ProglogClient } from "../../../net/client/mod.ts";
import type { Cell } from "./cell.ts";
import type { Cluster } from "./cluster.ts";

/** A row of the table: something that runs until it is stopped. */
export interface Activity {
  /**
   * The direction of the data. A "reader" takes its input from the log, so it
   * misses records that are deleted before it reads them. A "writer" takes its
   * input from elsewhere and appends it to the log.
   */
  readonly role: "reader" | "writer";
  /**
   * The topic that the activity covers, if it covers one. The topic has two
   * partitions, and the log of the cell is partition 1.
   */
  readonly topic?: string;
  /** Whether the activity stores its position in the cursor `CURSOR`. */
  readonly usesCursor?: boolean;
  /** The consumer group of which the activity is a member, if any. */
  readonly group?: string;
  /** Whether retention keeps the records that the activity has not processed. */
  readonly holdsRetention?: boolean;
  /** The error with which the activity's log rejects compaction, if it does. */
  readonly preventsCompaction?: RegExp;
  /** Creates the log and any other resources for one cell. */
  setUp(context: Context): Promise<Driver>;
}

/** The name of the cursor or queue in every cell. */
export const CURSOR = "position";

/** The environment that a cell provides to its activity. */
export interface Context {
  /** The name of the log when the cell starts. */
  readonly log: string;
  /**
   * The agent addresses, as "host:port". The runner can cut connections to
   * them.
   */
  readonly addrs: readonly string[];
  /** The Kafka ports on loopback, whose connections the runner can cut too. */
  readonly kafkaPorts: readonly number[];
  /** The name of the event, for activities whose settings depend on it. */
  readonly event: string;
  /** An empty temporary directory. */
  readonly directory: string;
  /** Returns the test's own client, which the runner never disconnects. */
  admin(): ProglogClient;
  /** Records a value that the activity delivered. */
  deliver(value: string): void;
  /** Records a warning that the activity gave its user. */
  warn(text: string): void;
}

/** Operates the activity of one cell. Its state survives a client restart. */
export interface Driver {
  /**
   * Runs the activity. Resolves after `signal` aborts, and rejects if the
   * activity fails first.
   */
  run(signal: AbortSignal): Promise<void>;
  /**
   * Sends input to the activity. By default, the values are appended to the
   * log.
   */
  send?(values: readonly string[]): Promise<void>;
  /** Calls `deliver` for new output, if the activity cannot do that itself. */
  poll?(): Promise<void>;
  /** Reports whether the agent counts the activity as a worker of its queue. */
  hasWorker?(): Promise<boolean>;
  /** Releases what `setUp` acquired. */
  close?(): Promise<void>;
}

/**
 * The state of the activity's connections during an event. "connected": it has
 * processed all input and waits for more. "disconnected": its connections are cut,
 * input is waiting for it, and it reconnects after the event.
 */
export type Timing = "connected" | "disconnected";

/** A column of the table: something that happens to a log, cluster or client. */
export interface Event {
  /** The timings to test. Defaults to both. */
  readonly timings?: readonly Timing[];
  /**
   * The size of the cluster. Defaults to 1, the only size that supports the
   * "disconnected" timing.
   */
  readonly agents?: number;
  /** Applies the event to all cells and updates their models. */
  apply(
    cluster: Cluster,
    cells: readonly Cell[],
    timing: Timing,
  ): Promise<void>;
  /**
   * Whether an activity that is not running after the event is started again. It must
   * then continue where it stopped.
   */
  readonly restarts?: boolean;
}

/** The required behavior of an activity after an event. */
export type Outcome =
  /**
   * The activity delivers exactly the expected values, and emits `warning` if
   * it is set.
   */
  | { readonly kind: "continues"; readonly warning?: RegExp }
  /** The activity stops with an error that matches `error`. */
  | { readonly kind: "ends"; readonly error: RegExp };

/** A cell of the table: one outcome, or one for each timing. */
export type Expectation = Outcome | Readonly<Record<Timing, Outcome>>;
