/** The table columns that show a lag. Cursors, groups and partitions share them. */
import { formatBoundedAge, getAgeMinMs } from "../../../core/timing/age.ts";
import type { ComponentChild } from "preact";
import { formatBytes, formatCount, formatDuration } from "./format.ts";
import { describeLoss, type LagTotals } from "./lag.ts";
import type { Column } from "./table.ts";
import { html, renderRecordCount } from "./view.ts";

type LagColumn = Column<{ readonly lag: LagTotals }>;

/** The number of unread records. */
export const LAG_COLUMN: LagColumn = [
  "Lag",
  "number",
  ({ lag }) => {
    const unread = renderMeasure(lag, "records", renderRecordCount) ?? "none";
    if (lag.withheldRecords === undefined) return unread;
    const title = "An open transaction withholds these records from readers";
    const withheld = `${formatCount(lag.withheldRecords)} withheld`;
    return html`${unread} <span class="warn" title=${title}>+ ${withheld}</span>`;
  },
];

/** The size of the unread records. */
export const LAG_SIZE_COLUMN: LagColumn = [
  "Size",
  "number wide",
  ({ lag }) => renderMeasure(lag, "bytes", formatBytes) ?? "–",
];

/** The age of the oldest unread record. */
export const TIME_LAG_COLUMN: LagColumn = [
  "Time lag",
  "number wide",
  ({ lag }) => renderAge(lag) ?? "–",
];

/** The records that are lost or at risk. */
export const LOSS_COLUMN: LagColumn = ["Data loss", "loss", ({ lag }) => {
  const [className, text] = describeLoss(lag);
  return html`<span class=${className}>${text}</span>`;
}];

/** Renders the age of a lag, or a bound. Returns undefined if there is no lag. */
function renderAge(lag: LagTotals): ComponentChild {
  if ((lag.ageMinMs ?? lag.unknown?.ageMinMs) === undefined) {
    return renderMeasure(lag, "ageMs", formatDuration);
  }
  const bound = { ageMs: lag.ageMs, ageMinMs: getAgeMinMs(lag) };
  return formatBoundedAge(bound, formatDuration) ?? "unknown";
}

/** Renders one measure of a lag, or its upper bound. Returns undefined if there is no lag. */
function renderMeasure(
  lag: LagTotals,
  field: "records" | "bytes" | "ageMs",
  render: (value: number) => ComponentChild,
): ComponentChild {
  const { unknown } = lag;
  if (unknown === undefined) {
    return lag.records > 0 ? render(lag[field]) : undefined;
  }
  if (unknown.records === 0) {
    return lag.records > 0 ? html`at least ${render(lag[field])}` : "unknown";
  }
  const bound = field === "ageMs"
    ? Math.max(lag.ageMs, unknown.ageMs)
    : lag[field] + unknown[field];
  return html`up to ${render(bound)}`;
}
