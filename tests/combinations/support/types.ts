/** The interfaces between the runner and the rows and columns of the table. */
import type { ProglogClient } from "../../../net/client/mod.ts";
import type { Cell } from "./cell.ts";
import type { Cluster } from "./cluster.ts";

/** A row of the table: something that runs until it is stopped. */
export interface Activity {
  /**
   * "reader" takes its input from the log, so records that are deleted before it
   * reads them are lost. "writer" takes its input from elsewhere and appends it.
   */
  readonly role: "reader" | "writer";
  /** Whether the activity stores its position in the cursor `CURSOR`. */
  readonly usesCursor?: boolean;
  /** Whether retention keeps the records that the activity has not processed. */
  readonly holdsRetention?: boolean;
  /** Creates the log and whatever else one cell needs. */
  setUp(context: Context): Promise<Driver>;
}

/** The name of the cursor or queue in every cell. */
export const CURSOR = "position";

/** What a cell provides to its activity. */
export interface Context {
  /** The name of the log when the cell starts. */
  readonly log: string;
  /** The agents, as "host:port". The runner can cut these connections. */
  readonly addrs: readonly string[];
  /** The name of the event, for an activity that needs other settings for it. */
  readonly event: string;
  /** An empty directory. */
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
  /** Runs the activity. Resolves after `signal` aborts; rejects if the activity ends. */
  run(signal: AbortSignal): Promise<void>;
  /** Gives input to the activity. The default appends it to the log. */
  send?(values: readonly string[]): Promise<void>;
  /** Calls `deliver` for new output, if the activity cannot do that itself. */
  poll?(): Promise<void>;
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
  /** Default: both. */
  readonly timings?: readonly Timing[];
  /** The size of the cluster; default 1. Only a single agent can be disconnected. */
  readonly agents?: number;
  /** Causes the event for all cells, and updates their models. */
  apply(cluster: Cluster, cells: readonly Cell[]): Promise<void>;
  /**
   * Whether an activity that is not running after the event is started again. It must
   * then continue where it stopped.
   */
  readonly restarts?: boolean;
}

/** What an activity must do after an event. */
export type Outcome =
  /** It delivers exactly what the model expects, and gives `warning` if that is set. */
  | { readonly kind: "continues"; readonly warning?: RegExp }
  /** It ends by itself, with an error that matches. */
  | { readonly kind: "ends"; readonly error: RegExp };

/** A cell of the table: one outcome, or one for each timing. */
export type Expectation = Outcome | Readonly<Record<Timing, Outcome>>;
