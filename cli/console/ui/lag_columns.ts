/** The table columns that show a lag. Cursors, groups and partitions share them. */
import { formatBytes, formatDuration } from "./format.ts";
import { describeLoss, type LagTotals } from "./lag.ts";
import type { Column } from "./table.ts";
import { html, renderRecordCount } from "./view.ts";

type LagColumn = Column<{ readonly lag: LagTotals }>;

/** The number of unread records. */
export const LAG_COLUMN: LagColumn = [
  "Lag",
  "number",
  ({ lag }) => lag.records > 0 ? renderRecordCount(lag.records) : "none",
];

/** The size of the unread records. */
export const LAG_SIZE_COLUMN: LagColumn = [
  "Size",
  "number wide",
  ({ lag }) => lag.records > 0 ? formatBytes(lag.bytes) : "–",
];

/** The age of the oldest unread record. */
export const TIME_LAG_COLUMN: LagColumn = [
  "Time lag",
  "number wide",
  ({ lag }) => lag.records > 0 ? formatDuration(lag.ageMs) : "–",
];

/** The records that are lost or at risk. */
export const LOSS_COLUMN: LagColumn = ["Data loss", "", ({ lag }) => {
  const [className, text] = describeLoss(lag);
  return html`<span class=${className}>${text}</span>`;
}];
