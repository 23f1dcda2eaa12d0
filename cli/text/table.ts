/** Text in columns, and in lines of words, that fits a terminal. Pure. */

export interface TableOptions {
  /** Columns whose cells are at the right, as one reads numbers. */
  readonly right?: readonly number[];
  /** Characters that a line has room for. Default: any number. */
  readonly width?: number;
  /** Heads of columns that are left out where there is no room, the first one first. */
  readonly spare?: readonly string[];
}

/** One line a row; every column but the last is as wide as its widest cell. */
export function table(
  rows: readonly (readonly string[])[],
  { right = [], width = Infinity, spare = [] }: TableOptions = {},
): string[] {
  const widths: number[] = [];
  for (const row of rows) {
    for (const [column, cell] of row.entries()) {
      widths[column] = Math.max(widths[column] ?? 0, cell.length);
    }
  }
  const [heads = []] = rows;
  const spareColumns = spare.map((head) => heads.indexOf(head));
  const shown = columnsThatFit(widths, { width, spareColumns });
  const excess = lineWidth(widths, shown) - width;
  const nameWidth = Math.max((widths[0] ?? 0) - excess, NAME_MIN);
  if (excess > 0) widths[0] = Math.min(widths[0] ?? 0, nameWidth);
  return rows.map((row) =>
    row.flatMap((cell, column) => {
      if (!shown.has(column)) return [];
      const width = widths[column] ?? 0;
      const text = column === 0 ? shortened(cell, width) : cell;
      return right.includes(column) ? text.padStart(width) : text.padEnd(width);
    }).join(BETWEEN).trimEnd()
  );
}

const BETWEEN = "  ";
/** Characters that the first column, which has names, keeps on any terminal. */
const NAME_MIN = 8;

/** Both ends of a name: names of one kind often begin or end alike. */
function shortened(name: string, width: number): string {
  if (name.length <= width) return name;
  const end = Math.floor((width - 1) / 2);
  return `${name.slice(0, width - 1 - end)}…${name.slice(-end)}`;
}

function lineWidth(
  widths: readonly number[],
  shown: ReadonlySet<number>,
): number {
  const columns = [...shown].reduce((sum, one) => sum + (widths[one] ?? 0), 0);
  return columns + (shown.size - 1) * BETWEEN.length;
}

function columnsThatFit(
  widths: readonly number[],
  { width, spareColumns }: {
    readonly width: number;
    readonly spareColumns: readonly number[];
  },
): ReadonlySet<number> {
  const shown = new Set(widths.keys());
  for (const column of spareColumns) {
    if (lineWidth(widths, shown) <= width) break;
    shown.delete(column);
  }
  return shown;
}

/** Lines that end between words; a word that is longer stays whole. */
export function wrapped(text: string, width: number): string[] {
  const lines: string[] = [];
  let line = "";
  for (const word of text.split(" ")) {
    const isFull = line !== "" && line.length + 1 + word.length > width;
    if (isFull) lines.push(line);
    line = isFull || line === "" ? word : `${line} ${word}`;
  }
  return [...lines, line];
}
