/** Lays out text for a terminal: aligned tables and word wrapping. */
import { alignLeft, alignRight, displayWidth, elideMiddle } from "./width.ts";

/** The options of {@link formatTable}. */
export interface TableOptions {
  /** The indexes of the columns to right-align. */
  readonly rightAligned?: readonly number[];
  /** Maximum line width, in terminal columns. Unlimited by default. */
  readonly width?: number;
  /**
   * The headings of the columns to drop, in this order, if the table is too
   * wide.
   */
  readonly optional?: readonly string[];
}

/**
 * Formats rows as aligned lines. The first row holds the headings. If the table
 * is still too wide after dropping columns, the cells of the first column are
 * shortened.
 */
export function formatTable(
  rows: readonly (readonly string[])[],
  { rightAligned = [], width = Infinity, optional = [] }: TableOptions = {},
): string[] {
  const widths: number[] = [];
  for (const row of rows) {
    for (const [column, cell] of row.entries()) {
      widths[column] = Math.max(widths[column] ?? 0, displayWidth(cell));
    }
  }
  const [headings = []] = rows;
  const optionalColumns = optional.map((heading) => headings.indexOf(heading));
  const shownColumns = selectColumns(widths, { width, optionalColumns });
  const excessWidth = lineWidth(widths, shownColumns) - width;
  const nameWidth = Math.max((widths[0] ?? 0) - excessWidth, NAME_WIDTH_MIN);
  if (excessWidth > 0) widths[0] = Math.min(widths[0] ?? 0, nameWidth);
  return rows.map((row) =>
    row.flatMap((cell, column) => {
      if (!shownColumns.has(column)) return [];
      const width = widths[column] ?? 0;
      // Related names often share a prefix or a suffix, so keep both ends.
      const text = column === 0 ? elideMiddle(cell, width) : cell;
      return rightAligned.includes(column)
        ? alignRight(text, width)
        : alignLeft(text, width);
    }).join(COLUMN_GAP).trimEnd()
  );
}

const COLUMN_GAP = "  ";
/** Minimum width to which the first column, which holds names, is shortened. */
const NAME_WIDTH_MIN = 8;

function lineWidth(
  widths: readonly number[],
  shownColumns: ReadonlySet<number>,
): number {
  const contentWidth = [...shownColumns].reduce(
    (sum, column) => sum + (widths[column] ?? 0),
    0,
  );
  return contentWidth + (shownColumns.size - 1) * COLUMN_GAP.length;
}

function selectColumns(
  widths: readonly number[],
  { width, optionalColumns }: {
    readonly width: number;
    readonly optionalColumns: readonly number[];
  },
): ReadonlySet<number> {
  const shownColumns = new Set(widths.keys());
  for (const column of optionalColumns) {
    if (lineWidth(widths, shownColumns) <= width) break;
    shownColumns.delete(column);
  }
  return shownColumns;
}

/** Wraps text at spaces. A word longer than `width` is not split. */
export function wrapText(text: string, width: number): string[] {
  const lines: string[] = [];
  let line = "";
  for (const word of text.split(" ")) {
    const isFull = line !== "" && displayWidth(`${line} ${word}`) > width;
    if (isFull) lines.push(line);
    line = isFull || line === "" ? word : `${line} ${word}`;
  }
  return [...lines, line];
}
