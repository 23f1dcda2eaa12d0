/** The dialogs that move a cursor or a consumer group to another position. */
import type { ComponentChild } from "preact";
import { useState } from "preact/hooks";
import { HOUR_MS } from "../../../core/timing/time.ts";
import { ChangeDialog } from "./change_dialog.ts";
import type { Cursor, Group, GroupReset } from "./messages.ts";
import { getInputValue, html } from "./view.ts";
import { formatTimeForInput, pluralize } from "./format.ts";

interface Props {
  readonly cursor: Pick<Cursor, "log" | "name" | "nextOffset">;
  readonly onClose: () => void;
}

/**
 * Renders the dialog for a cursor, with a preview of the records that would be
 * skipped or read again.
 */
export function ResetDialog({ cursor, onClose }: Props) {
  const { log, name } = cursor;
  const { position, fields } = usePositionForm(cursor.nextOffset);
  return html`
    <${ChangeDialog} title="Reset the cursor ${name}" confirmLabel="Reset"
      description="Its consumer continues from the new position."
      method="proglog.v1.Consumers/Reset"
      request=${position && { log, name, ...position }} onClose=${onClose}>
      ${fields}
      </${ChangeDialog}>
  `;
}

interface GroupProps {
  readonly group: Group;
  readonly onClose: () => void;
}

/** Renders the dialog that moves a group in all partitions of one or all of its topics. */
export function ResetGroupDialog({ group, onClose }: GroupProps) {
  const { name } = group;
  const { position, fields } = usePositionForm("0");
  const [topic, setTopic] = useState("");
  const topics = topic === "" ? [] : [topic];
  const options = group.topics.map(({ topic }) =>
    html`<option>${topic}</option>`
  );
  return html`
    <${ChangeDialog} title="Reset the group ${name}" confirmLabel="Reset"
      description="Moves its offsets in all partitions. The group must have no members."
      method="proglog.v1.Groups/Reset" renderResult=${renderGroupReset}
      request=${position && { name, topics, ...position }} onClose=${onClose}>
      ${options.length > 1 && html`
        <p class="bar"><label>In <select value=${topic}
          onChange=${(event: Event) => setTopic(getInputValue(event))}>
          <option value="">all its topics</option>${options}
        </select></label></p>
      `}
      ${fields}
      </${ChangeDialog}>
  `;
}

function renderGroupReset(
  { moves, skippedRecords, repeatedRecords }: GroupReset,
): ComponentChild {
  const newCount =
    moves.filter(({ fromOffset }) => fromOffset === undefined).length;
  const count = (records: string) =>
    html`<strong>${pluralize(Number(records), "record")}</strong>`;
  return html`
    <p>Sets the offset in ${pluralize(moves.length, "partition")}.</p>
    ${skippedRecords !== "0" &&
      html`<p>The group skips ${count(skippedRecords)}.</p>`}
    ${repeatedRecords !== "0" &&
      html`<p>The group reads ${count(repeatedRecords)} again.</p>`}
    ${skippedRecords === "0" && repeatedRecords === "0" &&
      html`<p>No records are skipped or read again.</p>`}
    ${newCount > 0 && html`
      <p
        class="warn">This does not count the records of ${pluralize(
          newCount,
          "partition",
        )} without a committed offset.</p>
    `}
  `;
}

interface PositionForm {
  /** The `start` and `offset` of a reset request, or undefined if the input is invalid. */
  readonly position: object | undefined;
  readonly fields: ComponentChild;
}

function usePositionForm(initialOffset: string): PositionForm {
  const [start, setStart] = useState("START_LATEST");
  const [offset, setOffset] = useState(initialOffset);
  const [time, setTime] = useState(() =>
    formatTimeForInput(Date.now() - HOUR_MS)
  );
  const argument = start === "START_OFFSET"
    ? { offset: offset || "0" }
    : start === "START_TIME"
    ? { offset: new Date(time).getTime() }
    : {};
  // The input is empty while its date is incomplete or does not exist.
  const isTimeInvalid = Number.isNaN(argument.offset);
  const fields = html`
    <p class="bar">
      <label>To <select value=${start}
        onChange=${(event: Event) => setStart(getInputValue(event))}>
        <option value="START_LATEST">the end</option>
        <option value="START_EARLIEST">the beginning</option>
        <option value="START_OFFSET">an offset</option>
        <option value="START_TIME">a time</option>
      </select></label>
      ${start === "START_OFFSET" && html`
        <input type="number" min="0"
          aria-label="Offset" value=${offset}
          onInput=${(event: Event) => setOffset(getInputValue(event))} />
      `}
      ${start === "START_TIME" && html`
        <input type="datetime-local" step="1"
          aria-label="Time" value=${time}
          onInput=${(event: Event) => setTime(getInputValue(event))} />
      `}
    </p>
    ${isTimeInvalid &&
      html`<p class="bad" role="alert">Enter a valid date and time.</p>`}
  `;
  const position = isTimeInvalid ? undefined : { start, ...argument };
  return { position, fields };
}
