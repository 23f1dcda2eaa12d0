/**
 * Translates the metadata of an HTTP stream (net/gateway/streams) when its log
 * is copied. The metadata contains offsets, and a record may have a different
 * offset in the target log.
 */
import { LOG_SETTINGS } from "../../../core/cluster/logs/setting_table.ts";
import { STATE_HEADER } from "../../../core/cluster/streams/state_headers.ts";
import type { RecordHeader } from "../../../core/log/record/record.ts";
import { parseObject } from "../../../core/text/json.ts";

type Labels = Readonly<Record<string, string>>;

const TYPE_LABEL = LOG_SETTINGS.streamType.label;
const FROM_LABEL = LOG_SETTINGS.streamFrom.label;
/**
 * The label that stores the end offset of a closed stream, even after its
 * records are deleted.
 */
export const CLOSED_LABEL: string = LOG_SETTINGS.streamClosed.label;

/**
 * Returns the stream labels for an empty target log, or no labels if the source
 * is not a stream. `firstOffset` is the source offset that becomes offset 0.
 */
export function streamLabels(
  sourceLabels: Labels,
  firstOffset: number,
): Labels {
  const type = sourceLabels[TYPE_LABEL];
  if (type === undefined) return {};
  const from = Number(sourceLabels[FROM_LABEL]) - firstOffset;
  const end = Number(sourceLabels[CLOSED_LABEL]) - firstOffset;
  return {
    [TYPE_LABEL]: type,
    ...(from > 0 && { [FROM_LABEL]: `${from}` }),
    // If records remain to be copied, the stream is closed when the last one is
    // copied.
    ...(end <= 0 && { [CLOSED_LABEL]: "0" }),
  };
}

/**
 * If `header` closes a stream, returns it with `shift` added to the end offset.
 * Returns undefined for any other header.
 */
export function shiftStreamEnd(
  { name, value }: RecordHeader,
  shift: number,
): { readonly header: RecordHeader; readonly end: number } | undefined {
  if (name !== STATE_HEADER) return undefined;
  const state = parseObject(new TextDecoder().decode(value));
  const { closed } = state;
  if (typeof closed !== "number") return undefined;
  const end = Math.max(closed + shift, 0);
  const text = JSON.stringify({ ...state, closed: end });
  return { header: { name, value: new TextEncoder().encode(text) }, end };
}
