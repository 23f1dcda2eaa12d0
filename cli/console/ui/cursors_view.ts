/**
 * The Cursors page: the lag of each cursor, with actions to reset or delete it.
 * The cursors of a group or a topic take one row, which leads to a list of them.
 */
import { useMemo, useState } from "preact/hooks";
import { ChangeDialog } from "./change_dialog.ts";
import {
  addUnknownLag,
  type CursorSet,
  findGroupLink,
  mergeCursors,
  renderCursorLogs,
  renderCursorName,
  separateCursors,
  useCursors,
} from "./cursor_list.ts";
import { containsText, pluralize } from "./format.ts";
import { useGroups } from "./group_list.ts";
import {
  LAG_COLUMN,
  LAG_SIZE_COLUMN,
  LOSS_COLUMN,
  TIME_LAG_COLUMN,
} from "./lag_columns.ts";
import { Menu } from "./menu.ts";
import type { Cursor } from "./messages.ts";
import { createQueueCursorMatcher, useQueues } from "./queue_list.ts";
import { ResetDialog } from "./reset_dialog.ts";
import { type Column, renderHiddenHeading, renderTable } from "./table.ts";
import { getInputValue, html, renderPollStatus, renderTitle } from "./view.ts";

interface CursorDialog {
  readonly action: "reset" | "delete";
  readonly cursor: Cursor;
}

/**
 * Renders the Cursors page. The cursors of work queues are left out. If `name` is
 * not empty, the page lists each cursor with that name separately.
 */
export function CursorsView({ name }: { readonly name: string }) {
  const [search, setSearch] = useState("");
  const [openDialog, setOpenDialog] = useState<CursorDialog>();
  const { data: allCursors, failure } = useCursors(openDialog);
  const { data: queues } = useQueues();
  const groups = useGroups("");
  const sets = useMemo(() => {
    const belongsToQueue = createQueueCursorMatcher(queues);
    const cursors = allCursors?.filter((cursor) => !belongsToQueue(cursor));
    if (cursors === undefined) return undefined;
    return name === ""
      ? addUnknownLag(
        mergeCursors(cursors),
        groups.failure ? undefined : groups.data,
      )
      : separateCursors(cursors.filter((cursor) => cursor.name === name));
  }, [allCursors, queues, groups]);
  const isMatch = ({ name, log }: Cursor) =>
    containsText(`${name} ${log}`, search);
  return html`
    <div class="head">
      ${renderTitle("Cursors", name)}
      <input type="search" placeholder="Cursor or log…" value=${search} data-find
        aria-label="Cursor or log"
        onInput=${(event: Event) => setSearch(getInputValue(event))} />
    </div>
    ${renderPollStatus({ data: sets, failure })}
    ${sets?.length === 0 ? EMPTY_STATE : sets && renderTable({
      label: "Cursors",
      noun: "row",
      columns: createColumns(setOpenDialog),
      items: sets.filter(({ cursors }) => cursors.some(isMatch)),
      getKey: ({ key }) => key,
    })}
    ${queues !== undefined && queues.length > 0 &&
      html`<p class="after">Work queues are on the <a href="#queues">Queues</a> page.</p>`}
    ${openDialog !== undefined &&
      renderDialog(openDialog, () => setOpenDialog(undefined))}
  `;
}

const EMPTY_STATE = html`<div class="card empty">
  <p>There are no cursors yet.</p>
  <p class="quiet">A cursor stores a consumer's position:${" "}
    <code>proglog consume --cursor NAME</code> creates one.</p>
</div>`;

function renderDialog({ action, cursor }: CursorDialog, onClose: () => void) {
  const { log, name } = cursor;
  return action === "reset"
    ? html`<${ResetDialog} cursor=${cursor} onClose=${onClose} />`
    : html`
      <${ChangeDialog} title="Delete the cursor ${name}" confirmLabel="Delete"
        description="Its position is deleted. A consumer that uses this name starts over."
        method="proglog.v1.Consumers/DeleteCursor" request=${{ log, name }}
        onClose=${onClose} />
    `;
}

type OpenHandler = (dialog: CursorDialog) => void;

function createColumns(onOpen: OpenHandler): Column<CursorSet>[] {
  const renderName = (set: CursorSet) =>
    html`${renderCursorName(set)}
      <small class="phone">${renderCursorLogs(set)}</small>`;
  return [
    ["Cursor", "name", renderName],
    ["Log", "wide name short", renderCursorLogs],
    LAG_COLUMN,
    LAG_SIZE_COLUMN,
    TIME_LAG_COLUMN,
    ["Consumer", "wide name short", describeHolders],
    LOSS_COLUMN,
    [
      renderHiddenHeading("Actions"),
      "narrow",
      (set) => renderActions(set, onOpen),
    ],
  ];
}

function describeHolders({ name, cursors }: CursorSet): string {
  const holders = new Set(cursors.map(({ holder }) => holder).filter(Boolean));
  if (holders.size > 1) return pluralize(holders.size, "consumer");
  const [holder] = holders;
  return holder ?? (findGroupLink(name) === undefined ? "–" : "Kafka group");
}

function renderActions({ name, cursors }: CursorSet, onOpen: OpenHandler) {
  const [cursor] = cursors;
  if (cursors.length > 1) {
    return html`
      <a class="row-link" href="#cursors/${name}"
        aria-label="List the cursors of ${name}">List</a>
    `;
  }
  return html`
    <${Menu} label="Actions for ${name}" items=${[
      ["Reset…", () => onOpen({ action: "reset", cursor })],
      ["Delete…", () => onOpen({ action: "delete", cursor })],
    ]} />
  `;
}
