/** A list of expandable records with keyboard navigation. */
import { useMemo, useState } from "preact/hooks";
import { ActionButton } from "./guard.ts";
import type { Need } from "./needs.ts";
import type { Row, ValueFormat } from "./rows.ts";
import { html } from "./view.ts";
import { formatBytes, formatTime } from "./format.ts";
import type { ComponentChild } from "preact";

interface Props {
  readonly rows: readonly Row[];
  readonly format: ValueFormat;
  /** Called when the user expands or collapses a record. */
  readonly onToggle: () => void;
  /** The action that resends a record. Without it, there is no button. */
  readonly resend?: {
    readonly needs: readonly Need[];
    readonly onClick: (row: Row) => void;
  };
}

/**
 * Maps each navigation key to a function that returns the list item to focus.
 */
const FOCUS_TARGETS: Readonly<
  Record<string, (list: Element, item: Element) => unknown>
> = {
  ArrowDown: (_, item) => item.nextElementSibling,
  ArrowUp: (_, item) => item.previousElementSibling,
  Home: (list) => list.firstElementChild,
  End: (list) => list.lastElementChild,
};

/**
 * Renders the list. The arrow keys move the focus, and Enter expands a record.
 */
export function RecordList({ rows, format, onToggle, resend }: Props) {
  const [expandedIds, setExpandedIds] = useState<ReadonlySet<string>>(
    new Set(),
  );
  const [focusedId, setFocusedId] = useState<string>();
  const handleKeyDown = (event: KeyboardEvent) => {
    const item = (event.target as Element).closest("li");
    const next = item && FOCUS_TARGETS[event.key]?.(item.parentElement!, item);
    if (!(next instanceof Element)) return;
    event.preventDefault();
    next.querySelector("button")?.focus();
  };
  const toggle = (id: string) => {
    onToggle();
    setExpandedIds((previous) => {
      const next = new Set(previous);
      if (!next.delete(id)) next.add(id);
      return next;
    });
  };
  // Roving tabindex: only one row is a tab stop, and the arrow keys reach the
  // others.
  const tabStopId = rows.some(({ id }) => id === focusedId)
    ? focusedId
    : rows[0]?.id;
  const hasKeys = rows.some(({ hasKey }) => hasKey);
  const hasPartitions = rows[0]?.partition !== undefined;
  const classNames = [hasKeys && "keyed", hasPartitions && "partitioned"]
    .filter(Boolean).join(" ");
  return html`
    <ol class="card records ${classNames}" onKeyDown=${handleKeyDown}>${rows
      .map(
        (row) => html`
          <${RecordRow} key=${row.id} row=${row} format=${format}
            isExpanded=${expandedIds.has(
              row.id,
            )} isTabStop=${row.id === tabStopId}
            onToggle=${toggle} onFocus=${setFocusedId} resend=${resend} />
        `,
      )}</ol>
  `;
}

interface RowProps extends Pick<Props, "resend"> {
  readonly row: Row;
  readonly format: ValueFormat;
  readonly isExpanded: boolean;
  readonly isTabStop: boolean;
  readonly onToggle: (id: string) => void;
  readonly onFocus: (id: string) => void;
}

/** Renders one row. It is memoized because a list has hundreds of rows. */
function RecordRow(props: RowProps) {
  const { row, format, isExpanded, isTabStop, onToggle, onFocus } = props;
  return useMemo(
    () => html`<li>
    <button aria-expanded=${isExpanded} tabindex=${isTabStop ? 0 : -1}
      onClick=${() => onToggle(row.id)}
      onFocus=${() => onFocus(row.id)}>
      <span class="offset">${
        row.partition !== undefined &&
        html`
          <span class="partition" title="Partition">p${row.partition}</span>
        `
      }${row.offset}</span>
      <time>${formatTime(row.appendTimeMs).slice(11)}</time>
      <span class="key">${row.formatKey(format)}</span>
      <span class="text">${
        row.isTombstone && html`<i class="quiet">tombstone </i>`
      }${renderSchemaMark(row)}${row.preview(format)}</span>
    </button>
    ${isExpanded && html`<${RecordDetails} ...${props} />`}
  </li>`,
    [row, format, isExpanded, isTabStop, isExpanded && props.resend],
  );
}

/** Renders the metadata and the complete value of a record. */
export function RecordDetails(
  { row, format, resend }: Pick<RowProps, "row" | "format" | "resend">,
) {
  const value = row.fullText(format);
  const fields: [string, string][] = [
    ["Partition", `${row.partition ?? ""}`],
    ["Appended", formatTime(row.appendTimeMs)],
    ["Timestamp", row.timestampLabel],
    ["Key", row.formatKey(format)],
    ["Key schema", row.describeSchema("key")],
    ["Schema", row.describeSchema("value")],
    ["Tombstone", row.isTombstone ? "deletes the key" : ""],
    ["Size", formatBytes(row.sizeBytes)],
    ...row.headerLabels,
  ];
  return html`
    <div class="record-details">
      <dl class="properties">${fields.filter(([, value]) => value !== "").map((
        [name, value],
      ) => html`
        <dt>${name}</dt>
        <dd>${value}</dd>
      `)}</dl>
      <pre tabindex="0">${highlightJson(value)}</pre>
      <p class="bar">
        ${resend && html`
          <${ActionButton} needs=${resend.needs}
            onClick=${() => resend.onClick(row)}>Resend…</${ActionButton}>
        `}
          ${isSecureContext && html`
            <button onClick=${() => navigator.clipboard.writeText(value)}>
              Copy</button>
          `}
      </p>
    </div>
  `;
}

const HIGHLIGHT_CHARS_MAX = 20_000;
const JSON_TOKEN =
  /("(?:[^"\\]|\\.)*")(\s*:)?|\b(?:true|false|null|-?\d[\d.eE+-]*)\b/g;

/**
 * Adds syntax highlighting to JSON. Other text, and very long JSON, is returned
 * unchanged.
 */
function highlightJson(text: string): ComponentChild {
  if (text.length > HIGHLIGHT_CHARS_MAX || !/^[[{]/.test(text)) return text;
  const parts: ComponentChild[] = [];
  let end = 0;
  for (const match of text.matchAll(JSON_TOKEN)) {
    const [token, quoted, colon] = match;
    const className = colon !== undefined
      ? "json-name"
      : quoted !== undefined
      ? "json-text"
      : "json-other";
    parts.push(text.slice(end, match.index));
    parts.push(html`<span class=${className}>${token}</span>`);
    end = match.index + token.length;
  }
  return [...parts, text.slice(end)];
}

/** Renders a warning if a record does not match the schema that it names. */
export function renderSchemaMark(row: Row) {
  const subject = row.decoded.value?.kind === "undecodable" ? "" : "key ";
  if (row.isUndecodable) {
    return html`<i class="warn">${subject}not decoded </i>`;
  }
  return row.isInvalid && html`<i class="warn">${subject}invalid </i>`;
}
