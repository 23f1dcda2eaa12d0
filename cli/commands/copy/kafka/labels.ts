/**
 * The labels in which a copy from Kafka keeps its state on each log of the target:
 *
 *   copy.kafka       CLUSTER_ID/TOPIC_ID OFFSET [switched] [closed]
 *   the pause label  "unchecked" from before the first append of a run until its verdict
 *
 * The format is permanent. Versions before 0.9.0 omit and ignore the last two words.
 */
import {
  PAUSE_LABEL,
  UNCHECKED,
} from "../../../../core/cluster/logs/retention_pause.ts";
import type { LogInfo } from "../../../../net/client/mod.ts";

const SOURCE_LABEL = "copy.kafka";
const SWITCHED = "switched";
const CLOSED = "closed";

/** The state of a copy that one log stores. */
export interface CopyLabels {
  /** The source's cluster and topic, or "" if the log is not a copy. */
  readonly sourceId: string;
  /** The end of the copied offsets when a run last caught up or ended, or of the last gap. */
  readonly offset: number;
  /** Whether a verdict has let the producers switch. */
  readonly isSwitched: boolean;
  /** Whether the last run has ended in order, so that no copy has appended beyond `offset`. */
  readonly isClosed: boolean;
  /** The pause of the log's retention, or "" if it has none. */
  readonly pause: string;
}

/** Returns the state that a log stores. */
export function readLabels({ labels }: LogInfo): CopyLabels {
  const [sourceId = "", offset, ...words] = (labels[SOURCE_LABEL] ?? "").split(
    " ",
  );
  const pause = labels[PAUSE_LABEL] ?? "";
  // Before 0.9.0, only the end of the pause showed a verdict.
  const isSwitched = words.includes(SWITCHED) ||
    (sourceId !== "" && pause !== UNCHECKED);
  const isClosed = words.includes(CLOSED);
  return { sourceId, offset: Number(offset) || 0, isSwitched, isClosed, pause };
}

/** Returns the labels that store a state. An empty value removes its label. */
export function formatLabels(
  { sourceId, offset, isSwitched, isClosed, pause }: CopyLabels,
): Record<string, string> {
  const words = [sourceId, offset];
  if (isSwitched) words.push(SWITCHED);
  if (isClosed) words.push(CLOSED);
  return { [SOURCE_LABEL]: words.join(" "), [PAUSE_LABEL]: pause };
}
