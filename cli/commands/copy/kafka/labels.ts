/**
 * The labels in which a copy from Kafka keeps its state on each log of the target:
 *
 *   copy.kafka       CLUSTER_ID/TOPIC_ID OFFSET [switched]
 *   the pause label  "unchecked" from before the first append of a run until its verdict
 *
 * The format is permanent. Versions before 0.9.0 omit and ignore the last word.
 */
import {
  PAUSE_LABEL,
  UNCHECKED,
} from "../../../../core/cluster/logs/retention_pause.ts";
import type { LogInfo } from "../../../../net/client/mod.ts";

const SOURCE_LABEL = "copy.kafka";
const SWITCHED = "switched";

/** The state of a copy that one log stores. */
export interface CopyLabels {
  /** The source's cluster and topic, or "" if the log is not a copy. */
  readonly sourceId: string;
  /** The end of the copied offsets when the last run ended. */
  readonly offset: number;
  /** Whether a verdict has let the producers switch. */
  readonly isSwitched: boolean;
  /** The pause of the log's retention, or "" if it has none. */
  readonly pause: string;
}

/** Returns the state that a log stores. */
export function readLabels({ labels }: LogInfo): CopyLabels {
  const [sourceId = "", offset, word] = (labels[SOURCE_LABEL] ?? "").split(" ");
  const pause = labels[PAUSE_LABEL] ?? "";
  const isSwitched = word === SWITCHED || isSealed({ sourceId, pause });
  return { sourceId, offset: Number(offset) || 0, isSwitched, pause };
}

/** Reports whether a verdict or an operator has ended the copy, so that `offset` is exact. */
export function isSealed(
  { sourceId, pause }: Pick<CopyLabels, "sourceId" | "pause">,
): boolean {
  return sourceId !== "" && pause !== UNCHECKED;
}

/** Returns the labels that store a state. An empty value removes its label. */
export function formatLabels(
  { sourceId, offset, isSwitched, pause }: CopyLabels,
): Record<string, string> {
  const words = [sourceId, offset, ...isSwitched ? [SWITCHED] : []];
  return { [SOURCE_LABEL]: words.join(" "), [PAUSE_LABEL]: pause };
}
