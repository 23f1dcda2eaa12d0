/**
 * The Cursors page: the lag of each cursor, with actions to reset or delete it.
 */
import { useState } from "preact/hooks";
import { ChangeDialog } from "./change_dialog.ts";
import { describeLoss, useCursors } from "./cursor_list.ts";
import { Menu } from "./menu.ts";
import type { Cursor } from "./messages.ts";
import { isQueueCursor, useQueues } from "./queue_list.ts";
import { ResetDialog } from "./reset_dialog.ts";
import { html, inputValue, renderRecordCount } from "./view.ts";
import { formatBytes, formatCount, formatDuration } from "./format.ts";

const SHOWN_MAX = 200;

interface OpenDialog {
  readonly action: "reset" | "delete";
  readonly cursor: Cursor;
}

/** Renders the Cursors page. The cursors of work queues are left out. */
export function CursorsView() {
  const [search, setSearch] = useState("");
  const [open, setOpen] = useState<OpenDialog>();
  const { data: all, failure } = useCursors(open);
  const { data: queues } = useQueues();
  const isQueue = isQueueCursor(queues);
  const cursors = all?.filter((cursor) => !isQueue(cursor));
  const matching =
    cursors?.filter(({ name, log }) => `${name} ${log}`.includes(search)) ?? [];
  return html`
    <div class="head">
      <h2>Cursors</h2>
      <input type="search" placeholder="Cursor or log…" value=${search} data-find
        aria-label="Cursor or log"
        onInput=${(event: Event) => setSearch(inputValue(event))} />
    </div>
    ${failure !== "" && html`<p class="notice bad" role="alert">${failure}</p>`}
    ${cursors?.length === 0 ? EMPTY_STATE : renderTable(matching, setOpen)}
    ${matching.length > SHOWN_MAX &&
      html`
        <p
          class="after">${formatCount(SHOWN_MAX)} of ${formatCount(
            matching.length,
          )}: those closest to data loss are shown.</p>
      `}
    ${queues !== undefined && queues.length > 0 &&
      html`<p class="after">Work queues are on the <a href="#queues">Queues</a> page.</p>`}
    ${open !== undefined && renderDialog(open, () => setOpen(undefined))}
  `;
}

const EMPTY_STATE = html`<div class="card empty">
  <p>There are no cursors yet.</p>
  <p class="quiet">A cursor stores a consumer's position:
    <code>proglog consume --cursor NAME</code> creates one.</p>
</div>`;

function renderDialog({ action, cursor }: OpenDialog, onClose: () => void) {
  const { log, name } = cursor;
  return action === "reset"
    ? html`<${ResetDialog} cursor=${cursor} onClose=${onClose} />`
    : html`
      <${ChangeDialog} title="Delete the cursor ${name}" confirmLabel="Delete"
        about="Its position is deleted. A consumer that uses this name starts over."
        method="proglog.v1.Consumers/DeleteCursor" request=${{ log, name }}
        onClose=${onClose} />
    `;
}

function renderTable(
  cursors: readonly Cursor[],
  onOpen: (open: OpenDialog) => void,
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
            <th class="narrow"><span class="unseen">Actions</span></th>
          </tr>
        </thead>
        <tbody>${cursors.slice(0, SHOWN_MAX).map((cursor) =>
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
  readonly onOpen: (open: OpenDialog) => void;
}

function CursorRow({ cursor, onOpen }: RowProps) {
  const { log, name, holder } = cursor;
  const lag = Number(cursor.lagRecords);
  const isBehind = lag > 0;
  const [kind, loss] = describeLoss(cursor);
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
      <td class="wrap ${kind}">${loss}</td>
      <td class="narrow">
        <${Menu} label="Actions for ${name}" items=${[
          ["Reset…", () => onOpen({ action: "reset", cursor })],
          ["Delete…", () => onOpen({ action: "delete", cursor })],
        ]} />
      </td>
    </tr>
  `;
}
