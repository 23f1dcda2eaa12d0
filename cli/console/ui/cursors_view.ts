/**
 * The Cursors page: the lag of each cursor, with actions to reset or delete it.
 */
import { useState } from "preact/hooks";
import { ChangeDialog } from "./change_dialog.ts";
import { describeLoss, useCursors } from "./cursor_list.ts";
import { Menu } from "./menu.ts";
import type { Cursor } from "./messages.ts";
import { createQueueCursorMatcher, useQueues } from "./queue_list.ts";
import { ResetDialog } from "./reset_dialog.ts";
import { getInputValue, html, renderRecordCount } from "./view.ts";
import { formatBytes, formatCount, formatDuration } from "./format.ts";

const ROWS_MAX = 200;

interface CursorDialog {
  readonly action: "reset" | "delete";
  readonly cursor: Cursor;
}

/** Renders the Cursors page. The cursors of work queues are left out. */
export function CursorsView() {
  const [search, setSearch] = useState("");
  const [openDialog, setOpenDialog] = useState<CursorDialog>();
  const { data: allCursors, failure } = useCursors(openDialog);
  const { data: queues } = useQueues();
  const belongsToQueue = createQueueCursorMatcher(queues);
  const cursors = allCursors?.filter((cursor) => !belongsToQueue(cursor));
  const matching =
    cursors?.filter(({ name, log }) => `${name} ${log}`.includes(search)) ?? [];
  return html`
    <div class="head">
      <h2>Cursors</h2>
      <input type="search" placeholder="Cursor or log…" value=${search} data-find
        aria-label="Cursor or log"
        onInput=${(event: Event) => setSearch(getInputValue(event))} />
    </div>
    ${failure !== "" && html`<p class="notice bad" role="alert">${failure}</p>`}
    ${cursors?.length === 0
      ? EMPTY_STATE
      : renderTable(matching, setOpenDialog)}
    ${matching.length > ROWS_MAX &&
      html`
        <p
          class="after">${formatCount(ROWS_MAX)} of ${formatCount(
            matching.length,
          )}: those closest to data loss are shown.</p>
      `}
    ${queues !== undefined && queues.length > 0 &&
      html`<p class="after">Work queues are on the <a href="#queues">Queues</a> page.</p>`}
    ${openDialog !== undefined &&
      renderDialog(openDialog, () => setOpenDialog(undefined))}
  `;
}

const EMPTY_STATE = html`<div class="card empty">
  <p>There are no cursors yet.</p>
  <p class="quiet">A cursor stores a consumer's position:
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

function renderTable(
  cursors: readonly Cursor[],
  onOpen: (dialog: CursorDialog) => void,
) {
  return html`
    <section class="card" aria-label="Cursors">
      <table>
        <thead>
          <tr>
            <th>Cursor</th>
            <th class="wide">Log</th>
            <th class="number">Lag</th>
            <th class="number wide">Size</th>
            <th class="number wide">Time lag</th>
            <th class="wide">Consumer</th>
            <th>Data loss</th>
            <th class="narrow"><span class="visually-hidden">Actions</span></th>
          </tr>
        </thead>
        <tbody>${cursors.slice(0, ROWS_MAX).map((cursor) =>
          html`
            <${CursorRow} key=${`${cursor.log} ${cursor.name}`}
              cursor=${cursor} onOpen=${onOpen} />
          `
        )}</tbody>
      </table>
    </section>
  `;
}

interface RowProps {
  readonly cursor: Cursor;
  readonly onOpen: (dialog: CursorDialog) => void;
}

function CursorRow({ cursor, onOpen }: RowProps) {
  const { log, name, holder } = cursor;
  const lag = Number(cursor.lagRecords);
  const isBehind = lag > 0;
  const [lossClass, lossText] = describeLoss(cursor);
  return html`
    <tr>
      <td class="name"><strong>${name}</strong>
        <small class="phone">${log}</small></td>
      <td class="wide"><a href="#logs/${log}">${log}</a></td>
      <td class="number">${isBehind ? renderRecordCount(lag) : "none"}</td>
      <td class="number wide">${isBehind
        ? formatBytes(Number(cursor.lagBytes))
        : "–"}</td>
      <td class="number wide">${isBehind
        ? formatDuration(Number(cursor.lagMs))
        : "–"}</td>
      <td class="wide">${holder || "–"}</td>
      <td class="wrap ${lossClass}">${lossText}</td>
      <td class="narrow">
        <${Menu} label="Actions for ${name}" items=${[
          ["Reset…", () => onOpen({ action: "reset", cursor })],
          ["Delete…", () => onOpen({ action: "delete", cursor })],
        ]} />
      </td>
    </tr>
  `;
}
