/**
 * Defines the label in which a copy from Kafka keeps its state on each log of the target:
 *
 *   copy.kafka   CLUSTER_ID/TOPIC_ID OFFSET [switched] [closed] [keeps-unread]
 *
 * The format is permanent.
 *
 * The copy stores the label every few seconds. Each imported entry also advances its
 * offset, which is therefore exact even if the copy is killed.
 */

/** The key of the label. */
export const KAFKA_COPY_LABEL = "copy.kafka";
const SWITCHED = "switched";
const CLOSED = "closed";
const KEEPS_UNREAD = "keeps-unread";

/** The value of the label. */
export interface KafkaCopyLabel {
  /** The source's cluster and topic, or "" if the log is not a copy. */
  readonly sourceId: string;
  /** The end of the copied offsets, or of the gap that follows them. */
  readonly offset: number;
  /** Whether a verdict has let the producers switch. */
  readonly isSwitched: boolean;
  /** Whether the last run has ended in order, so that no copy has appended beyond `offset`. */
  readonly isClosed: boolean;
  /** Whether compaction waits for the log's cursors while its retention is paused. */
  readonly keepsUnread: boolean;
}

/** Parses the label. Its default is that of a log that is not a copy. */
export function parseKafkaCopyLabel(text = ""): KafkaCopyLabel {
  const [sourceId = "", offset, ...words] = text.split(" ");
  return {
    sourceId,
    offset: Number(offset) || 0,
    isSwitched: words.includes(SWITCHED),
    isClosed: words.includes(CLOSED),
    keepsUnread: words.includes(KEEPS_UNREAD),
  };
}

/** Formats the value of the label. */
export function formatKafkaCopyLabel(
  { sourceId, offset, isSwitched, isClosed, keepsUnread }: KafkaCopyLabel,
): string {
  const words = [sourceId, offset];
  if (isSwitched) words.push(SWITCHED);
  if (isClosed) words.push(CLOSED);
  if (keepsUnread) words.push(KEEPS_UNREAD);
  return words.join(" ");
}

/** Returns a label whose offset is at least `offset`. It keeps all other words. */
export function advanceKafkaCopyLabel(text: string, offset: number): string {
  const [sourceId, old, ...words] = text.split(" ");
  return [sourceId, Math.max(Number(old) || 0, offset), ...words].join(" ");
}
