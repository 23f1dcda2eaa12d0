/**
 * The fault in which a node loses its disk. The machine restarts with a new ID,
 * and the operator adds the new ID and then removes the old one. A second node
 * may lose its disk before the first is replaced.
 */
import type { RaftStatus } from "../../../core/raft/status.ts";
import type { EventQueue } from "./event_queue.ts";
import type { SimOptions } from "./options.ts";
import type { SeededRandom } from "./random.ts";

/** The IDs of a node before and after it lost its disk. */
export interface Replacement {
  readonly id: string;
  readonly newId: string;
}

/** The parts of a simulated cluster that `scheduleWipes` uses. */
export interface WipedCluster {
  readonly events: EventQueue;
  readonly random: SeededRandom;
  readonly nodes: ReadonlyMap<string, unknown>;
  /** Erases the disk of a node, restarts its machine and returns its new ID. */
  wipe(id: string): string;
  addTrace(text: string): void;
}

/**
 * Schedules the disk losses of a run. `replace` is called after each and must
 * start the membership changes.
 */
export function scheduleWipes(
  cluster: WipedCluster,
  { wipeAtMs, secondWipeAfterMs }: Pick<
    SimOptions,
    "wipeAtMs" | "secondWipeAfterMs"
  >,
  { countEvent, replace }: {
    readonly countEvent: (eventName: "wipe" | "second_wipe") => void;
    readonly replace: (ids: Replacement) => void;
  },
): void {
  if (!Number.isFinite(wipeAtMs)) return;
  const random = cluster.random.fork();
  const originalIds = [...cluster.nodes.keys()];
  const wipe = () => {
    const id = random.pick(
      originalIds.filter((candidate) => cluster.nodes.has(candidate)),
    );
    const newId = cluster.wipe(id);
    cluster.addTrace(`${id} loses its disk and restarts as ${newId}`);
    countEvent("wipe");
    replace({ id, newId });
  };
  cluster.events.after(wipeAtMs, wipe);
  if (!Number.isFinite(secondWipeAfterMs)) return;
  cluster.events.after(wipeAtMs + secondWipeAfterMs, () => {
    countEvent("second_wipe");
    wipe();
  });
}

/**
 * Reports whether the replacement is committed. An uncommitted change could
 * still be rolled back.
 */
export function isReplaced(
  { configuration, configurationIndex, commitIndex }: Pick<
    RaftStatus,
    "configuration" | "configurationIndex" | "commitIndex"
  >,
  { id, newId }: Replacement,
): boolean {
  const ids = configuration.members.map((member) => member.id);
  return configurationIndex <= commitIndex && ids.includes(newId) &&
    !ids.includes(id);
}
