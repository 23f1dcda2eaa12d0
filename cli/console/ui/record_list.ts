/** A list of expandable records with keyboard navigation. */
import { useMemo, useState } from "preact/hooks";
import type { Row, Shape } from "./rows.ts";
import { html } from "./view.ts";
import { bytes, moment } from "./words.ts";
import type { ComponentChild } from "preact";

interface Props {
  readonly rows: readonly Row[];
  readonly shape: Shape;
  readonly onOpen: () => void;
}

const STEPS: Readonly<Record<string, (list: Element, at: Element) => unknown>> =
  {
    ArrowDown: (_, at) => at.nextElementSibling,
    ArrowUp: (_, at) => at.previousElementSibling,
    Home: (list) => list.firstElementChild,
    End: (list) => list.lastElementChild,
  };

/**
 * Renders the list. The arrow keys move the focus, and Enter expands a record.
 */
export function RecordList({ rows, shape, onOpen }: Props) {
  const [opened, setOpened] = useState<ReadonlySet<number>>(new Set());
  const [focused, setFocused] = useState<number>();
  const step = (event: KeyboardEvent) => {
    const item = (event.target as Element).closest("li");
    const next = item && STEPS[event.key]?.(item.parentElement!, item);
    if (!(next instanceof Element)) return;
    event.preventDefault();
    next.querySelector("button")?.focus();
  };
  const toggle = (offset: number) => {
    onOpen();
    setOpened((before) => {
      const next = new Set(before);
      if (!next.delete(offset)) next.add(offset);
      return next;
    });
  };
  // Roving tabindex: only one row is a tab stop, and the arrow keys reach the
  // others.
  const way = rows.some(({ offset }) => offset === focused)
    ? focused
    : rows[0]?.offset;
  const hasKeys = rows.some(({ hasKey }) => hasKey);
  return html`
    <ol class="card records ${hasKeys && "keyed"}" onKeyDown=${step}>${rows.map(
      (row) =>
        html`
          <${RecordRow} key=${row.offset} row=${row} shape=${shape}
            isOpen=${opened.has(row.offset)} isOnWay=${row.offset === way}
            onToggle=${toggle} onFocus=${setFocused} />
        `,
    )}</ol>
  `;
}

interface RowProps {
  readonly row: Row;
  readonly shape: Shape;
  readonly isOpen: boolean;
  readonly isOnWay: boolean;
  readonly onToggle: (offset: number) => void;
  readonly onFocus: (offset: number) => void;
}

/** Renders one row. It is memoized because a list has hundreds of rows. */
function RecordRow(props: RowProps) {
  const { row, shape, isOpen, isOnWay, onToggle, onFocus } = props;
  return useMemo(
    () =>
      html`<li>
    <button aria-expanded=${isOpen} tabindex=${isOnWay ? 0 : -1}
      onClick=${() => onToggle(row.offset)}
      onFocus=${() => onFocus(row.offset)}>
      <span class="offset">${row.offset}</span>
      <time>${moment(row.appendTimeMs).slice(11)}</time>
      <span class="key">${row.key}</span>
      <span class="text">${row.line(shape)}</span>
    </button>
    ${isOpen && html`<${Whole} row=${row} shape=${shape} />`}
  </li>`,
    [row, shape, isOpen, isOnWay],
  );
}

/** Renders the metadata and the complete value of a record. */
export function Whole({ row, shape }: Pick<RowProps, "row" | "shape">) {
  const value = row.whole(shape);
  const facts: [string, string][] = [
    ["Appended", moment(row.appendTimeMs)],
    ["Timestamp", moment(row.timestampMs)],
    ["Key", row.key],
    ["Size", bytes(row.sizeBytes)],
    ...row.headers,
  ];
  return html`
    <div class="whole">
      <dl class="facts">${facts.filter(([, value]) => value !== "").map((
        [name, value],
      ) =>
        html`
          <dt>${name}</dt>
          <dd>${value}</dd>
        `
      )}</dl>
      <pre tabindex="0">${colouredJson(value)}</pre>
      ${isSecureContext && html`
        <button onClick=${() => navigator.clipboard.writeText(value)}>
          Copy</button>
      `}
    </div>
  `;
}

const CHARS_MAX = 20_000;
const TOKEN =
  /("(?:[^"\\]|\\.)*")(\s*:)?|\b(?:true|false|null|-?\d[\d.eE+-]*)\b/g;

/**
 * Adds syntax highlighting to JSON. Other text, and very long JSON, is returned
 * unchanged.
 */
function colouredJson(text: string): ComponentChild {
  if (text.length > CHARS_MAX || !/^[[{]/.test(text)) return text;
  const parts: ComponentChild[] = [];
  let end = 0;
  for (const match of text.matchAll(TOKEN)) {
    const [whole, quoted, colon] = match;
    const kind = colon !== undefined
      ? "json-name"
      : quoted !== undefined
      ? "json-text"
      : "json-other";
    parts.push(text.slice(end, match.index));
    parts.push(html`<span class=${kind}>${whole}</span>`);
    end = match.index + whole.length;
  }
  return [...parts, text.slice(end)];
}
