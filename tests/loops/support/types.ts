/** The rows and columns of the table of loops. */
import type { AgentOptions } from "../../../net/agent/agent_config.ts";
import type { Cell } from "./cell.ts";

/** The forms of a loop. */
export const FORMS = ["log", "topic"] as const;

/** Whether "in" and "out" are logs, or topics with several partitions. */
export type Form = typeof FORMS[number];

/** A long-running command or client call, which is a row for each of its forms. */
export interface Loop {
  /** The name of the row. For a command, it is the command and its distinctive options. */
  readonly name: string;
  /** The source files whose use of the retry loop this row tests. */
  readonly files: readonly string[];
  /**
   * Whether the loop reads the log or topic "in", `Cell.file`, or the Kafka port of a
   * second cluster. There, the input is named "out", because a copy keeps the name.
   */
  readonly input: "source" | "file" | "kafka";
  /**
   * Whether the loop appends its input to "out", prints it, or passes it to
   * `Cell.handle`. Every child process calls `Cell.handle`.
   */
  readonly output: "target" | "stdout" | "handler";
  /**
   * The lease that the loop holds, on a cursor, queue or group named "c". Unless its
   * output is the target, it may repeat unacknowledged records after losing the lease.
   */
  readonly lease?: "cursor" | "queue" | "group";
  /** The reasons why forms or conditions do not apply, by their names. */
  readonly exemptions?: Readonly<Record<string, string>>;
  /** Runs the loop until `Cell.signal` is aborted. */
  run(cell: Cell): Promise<void>;
}

/** A condition that every loop must handle, which is a column. */
export interface Condition {
  readonly name: string;
  /** The size of the cluster. The default is 1. */
  readonly nodeCount?: number;
  /** The options of the agents that differ from the defaults. */
  readonly agentOptions?: Partial<AgentOptions>;
  /** Returns the reason why the condition does not apply to a loop, if there is one. */
  findExemption?(loop: Loop): string | undefined;
  /** Starts the loop, applies the condition and checks the outcome. */
  run(cell: Cell): Promise<void>;
}
