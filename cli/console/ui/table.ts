/** A table that renders a bounded number of rows, and counts those that it omits. */
import type { ComponentChild } from "preact";
import { useState } from "preact/hooks";
import { formatCount, pluralize } from "./format.ts";
import { html } from "./view.ts";

/** The number of rows shown at first, and added by each "Show more". */
const PAGE_ROWS = 100;

/** A column: its heading, its CSS classes, and the content of its cells. */
export type Column<Item> = readonly [
  heading: ComponentChild,
  className: string,
  renderCell: (item: Item) => ComponentChild,
];

/** The content of a table. */
export interface TableProps<Item> {
  /** The accessible name of the table. */
  readonly label: string;
  /** The singular noun for one row, such as "partition". */
  readonly noun: string;
  readonly columns: readonly Column<Item>[];
  readonly items: readonly Item[];
  /** Returns a value that identifies an item across polls. */
  readonly getKey: (item: Item) => string | number;
  /** The number of rows shown at first. Defaults to 100. */
  readonly initialRows?: number | undefined;
}

/** Renders a table. If it omits rows, it says how many and offers to show more. */
export function renderTable<Item>(props: TableProps<Item>): ComponentChild {
  return html`<${Table} key=${props.label} ...${props} />`;
}

function Table<Item>(props: TableProps<Item>) {
  const { label, noun, columns, items, getKey } = props;
  const [rowsMax, setRowsMax] = useState(props.initialRows ?? PAGE_ROWS);
  const headings = columns.map(([heading, className]) =>
    html`<th class=${className}>${heading}</th>`
  );
  const rows = items.slice(0, rowsMax).map((item) => {
    const cells = columns.map(([, className, renderCell]) =>
      html`<td class=${className}>${renderCell(item)}</td>`
    );
    return html`<tr key=${getKey(item)}>${cells}</tr>`;
  });
  const counts = `${formatCount(rowsMax)} of ${pluralize(items.length, noun)}`;
  const showMore = () => setRowsMax(rowsMax + PAGE_ROWS);
  return html`
    <section class="card" aria-label=${label}>
      <table>
        <thead>
          <tr>${headings}</tr>
        </thead>
        <tbody>${rows}</tbody>
      </table>
      ${items.length > rowsMax && html`
        <p class="after">${counts}${" "}
          <button onClick=${showMore}>Show more</button></p>
      `}
    </section>
  `;
}

/** Renders a column heading that only screen readers announce. */
export function renderHiddenHeading(text: string): ComponentChild {
  return html`<span class="visually-hidden">${text}</span>`;
}
