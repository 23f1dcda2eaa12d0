/** The page of the cursors with one name: their lag in each partition, and their actions. */
import { useEffect, useState } from "preact/hooks";
import {
  capitalize,
  describeCursor,
  describePartition,
  findOwningGroup,
  parseCursorName,
} from "../../../core/text/vocabulary.ts";
import { ChangeDialog } from "./change_dialog.ts";
import { listCursors, toLag } from "./cursor_list.ts";
import { compareNames } from "./format.ts";
import { listGroups } from "./group_list.ts";
import { compareByUrgency, type LagTotals, sumLags } from "./lag.ts";
import {
  LAG_COLUMN,
  LAG_SIZE_COLUMN,
  LOSS_COLUMN,
  TIME_LAG_COLUMN,
} from "./lag_columns.ts";
import { formatGroupLink, renderPartitionLink } from "./links.ts";
import { Menu } from "./menu.ts";
import type { Cursor } from "./messages.ts";
import { NEEDS } from "./needs.ts";
import { useResolver } from "./partitions.ts";
import { usePolling } from "./polling.ts";
import { ResetDialog } from "./reset_dialog.ts";
import { type Column, renderHiddenHeading, renderTable } from "./table.ts";
import { html, renderPollStatus, renderTitle } from "./view.ts";

const POLL_INTERVAL_MS = 3_000;

type CursorRow = Cursor & { readonly lag: LagTotals };

interface CursorDialog {
  readonly action: "reset" | "delete";
  readonly cursor: Cursor;
}

/** Renders the page of a cursor. For the cursors of a group, it opens the group's page. */
export function CursorView({ name }: { readonly name: string }) {
  const [dialog, setDialog] = useState<CursorDialog>();
  const resolver = useResolver();
  const load = async () => toRows(await listCursors(resolver), name);
  const state = usePolling(load, POLL_INTERVAL_MS, [dialog]);
  useGroupRedirect(name);
  const groupId = parseCursorName(name);
  const emptyText = `There is no ${describeCursor(name)} that you may see.`;
  const table = state.data && renderTable({
    label: "Positions",
    noun: "partition",
    columns: createColumns(setDialog),
    items: state.data,
    getKey: ({ log }) => log,
  });
  return html`
    <div class="head">
      <div>
        ${renderTitle("Groups", groupId ?? name)}
        <p class="quiet subtitle">${groupId === undefined
          ? "cursor"
          : "committed offsets of a group"}</p>
      </div>
    </div>
    ${renderPollStatus(state)}
    ${state.data?.length === 0
      ? html`<p class="card empty">${emptyText}</p>`
      : table}
    ${dialog && renderDialog(dialog, () => setDialog(undefined))}
  `;
}

/** Replaces the page with that of the group that owns the cursors, if it is visible. */
function useGroupRedirect(name: string): void {
  const findGroup = async () => {
    if (parseCursorName(name) === undefined) return undefined;
    const groups = await listGroups("");
    return findOwningGroup(name, new Set(groups.map(({ name }) => name)));
  };
  const { data: groupId } = usePolling(findGroup, POLL_INTERVAL_MS);
  useEffect(() => {
    if (groupId !== undefined) location.replace(formatGroupLink(groupId));
  }, [groupId]);
}

function toRows(cursors: readonly Cursor[], name: string): CursorRow[] {
  return cursors.filter((cursor) => cursor.name === name)
    .map((cursor) => ({ ...cursor, lag: sumLags([toLag(cursor)]) }))
    .sort((a, b) =>
      compareByUrgency(a.lag, b.lag) || compareNames(a.log, b.log)
    );
}

function createColumns(
  onOpen: (dialog: CursorDialog) => void,
): Column<CursorRow>[] {
  const renderActions = (cursor: Cursor) => html`
    <${Menu} label="Actions for ${describePartition(cursor)}" items=${[
      [
        "Reset…",
        () => onOpen({ action: "reset", cursor }),
        NEEDS.resetCursor(cursor),
      ],
      [
        "Delete…",
        () => onOpen({ action: "delete", cursor }),
        NEEDS.deleteCursor(cursor),
      ],
    ]} />
  `;
  return [
    ["Reads", "name", renderPartitionLink],
    LAG_COLUMN,
    LAG_SIZE_COLUMN,
    TIME_LAG_COLUMN,
    ["Consumer", "wide name short", ({ holder }) => holder || "–"],
    LOSS_COLUMN,
    [renderHiddenHeading("Actions"), "narrow", renderActions],
  ];
}

function renderDialog({ action, cursor }: CursorDialog, onClose: () => void) {
  const { log, name } = cursor;
  const subject = `${describeCursor(name)} in ${describePartition(cursor)}`;
  const title = `${capitalize(action)} ${subject}`;
  return action === "reset"
    ? html`<${ResetDialog} title=${title} cursor=${cursor} onClose=${onClose} />`
    : html`
      <${ChangeDialog} title=${title} confirmLabel="Delete"
        description="Its position is deleted. A consumer that uses this name starts over."
        method="proglog.v1.Consumers/DeleteCursor" request=${{ log, name }}
        onClose=${onClose} />
    `;
}
