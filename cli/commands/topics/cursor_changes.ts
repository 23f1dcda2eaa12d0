/** Moves and deletes the cursors of a topic, for `groups reset` and `groups delete`. */
import { describeCursor } from "../../../core/text/vocabulary.ts";
import type {
  ChangeMode,
  Plan,
  ProglogClient,
} from "../../../net/client/mod.ts";
import type { Execution } from "../../shared/execution.ts";
import { type PlanCommand, runPlan } from "../../shared/plan.ts";
import { describeTopicQueue } from "../../shared/queue_names.ts";
import type { readResetPosition } from "./reset_options.ts";
import { changeTopicCursor } from "./topic_cursors.ts";

/** A change to the cursor of one name in any log. */
interface CursorChange {
  readonly cursor: string;
  readonly verb: string;
  apply(client: ProglogClient, log: string, mode: ChangeMode): Promise<Plan>;
}

/** Returns the change that moves a cursor to a position, or by a distance. */
export function moveCursor(
  cursor: string,
  position: ReturnType<typeof readResetPosition>,
): CursorChange {
  return {
    cursor,
    verb: "move",
    apply: ({ cursors }, log, mode) =>
      "by" in position
        ? cursors.shift({ log, cursor, ...position }, mode)
        : cursors.reset({ log, cursor, ...position }, mode),
  };
}

/** Returns the change that deletes a cursor. */
export function deleteCursor(cursor: string): CursorChange {
  return {
    cursor,
    verb: "delete",
    apply: ({ cursors }, log, mode) => cursors.delete({ log, cursor }, mode),
  };
}

/** The partitions in which a cursor changes. */
interface CursorTarget {
  readonly topic: string;
  /** Defaults to all partitions. */
  readonly partitions?: readonly number[] | undefined;
  readonly isQueue?: boolean;
}

/** Confirms a change to a cursor, applies it, and prints its plan. */
export function changeCursor(
  cmd: PlanCommand,
  { cursor, verb, apply }: CursorChange,
  { topic, partitions, isQueue = false }: CursorTarget,
): Promise<void> {
  const title = isQueue
    ? describeTopicQueue(topic, cursor)
    : `${describeCursor(cursor)} of topic ${topic}`;
  return runPlan(cmd, (client, execution) => {
    const applyTo = (log: string, { step }: Execution) =>
      step<Plan>(`partition ${log}`, (mode) => apply(client, log, mode));
    const request = { topic, partitions, cursor, title, verb, apply: applyTo };
    return changeTopicCursor(client, request, execution);
  });
}
