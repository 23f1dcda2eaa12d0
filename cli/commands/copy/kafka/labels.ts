/**
 * The labels in which a copy from Kafka keeps its state on each log of the target: its own
 * label, and the pause, which is "unchecked" from before a run's first append until its verdict.
 *
 * Any machine can therefore resume a copy.
 */
import {
  formatKafkaCopyLabel,
  KAFKA_COPY_LABEL,
  type KafkaCopyLabel,
  parseKafkaCopyLabel,
} from "../../../../core/cluster/logs/kafka_copy_label.ts";
import {
  PAUSE_LABEL,
  UNCHECKED,
} from "../../../../core/cluster/logs/retention_pause.ts";
import type { LogInfo } from "../../../../net/client/mod.ts";

/** The state of a copy that one log stores. */
export interface CopyLabels extends KafkaCopyLabel {
  /** The pause of the log's retention, or "" if it has none. */
  readonly pause: string;
}

/** Returns the state that a log stores. */
export function readLabels({ labels }: LogInfo): CopyLabels {
  const label = parseKafkaCopyLabel(labels[KAFKA_COPY_LABEL]);
  const pause = labels[PAUSE_LABEL] ?? "";
  // In a label that 0.8.0 or earlier has stored, only the end of the pause shows a verdict.
  const isSwitched = label.isSwitched ||
    (label.sourceId !== "" && pause !== UNCHECKED);
  return { ...label, isSwitched, pause };
}

/** Returns the labels that store a state. An empty value removes its label. */
export function formatLabels(state: CopyLabels): Record<string, string> {
  return {
    [KAFKA_COPY_LABEL]: formatKafkaCopyLabel(state),
    [PAUSE_LABEL]: state.pause,
  };
}
