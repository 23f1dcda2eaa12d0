/** The dialogs that move a cursor or a consumer group to another position. */
import type { ComponentChild } from "preact";
import { useState } from "preact/hooks";
import { capitalize } from "../../../core/text/vocabulary.ts";
import { HOUR_MS } from "../../../core/timing/time.ts";
import { ChangeDialog } from "./change_dialog.ts";
import { getNowMs } from "./clock.ts";
import type { Cursor, Group, GroupReset } from "./messages.ts";
import { getInputValue, html } from "./view.ts";
import { formatTimeForInput, pluralize } from "./format.ts";

interface Props {
  readonly title: string;
  readonly cursor: Pick<Cursor, "log" | "name" | "nextOffset">;
  readonly onClose: () => void;
}

/**
 * Renders the dialog for a cursor, with a preview of the records that would be
 * skipped or read again.
 */
export function ResetDialog({ title, cursor, onClose }: Props) {
  const { log, name } = cursor;
  const { method, position, fields } = usePositionForm(cursor.nextOffset);
  return html`
    <${ChangeDialog} title=${title} confirmLabel="Reset"
      description="Its consumer continues from the new position."
      method="proglog.v1.Consumers/${method}"
      request=${position && { log, name, ...position }} onClose=${onClose}>
      ${fields}
      </${ChangeDialog}>
  `;
}

interface GroupProps {
  readonly group: Group;
  readonly onClose: () => void;
}

/** Renders the dialog that moves a group in one partition, one topic or all its topics. */
export function ResetGroupDialog({ group, onClose }: GroupProps) {
  const { name } = group;
  const { method, position, fields } = usePositionForm("0");
  const [topic, setTopic] = useState("");
  const [partition, setPartition] = useState("");
  const selected = group.topics.length === 1 ? group.topics[0]!.topic : topic;
  const scope = selected === "" ? {} : {
    topics: [selected],
    partitions: partition === "" ? [] : [Number(partition)],
  };
  const options = group.topics.map(({ topic }) =>
    html`<option>${topic}</option>`
  );
  return html`
    <${ChangeDialog} title="Reset group ${name}" confirmLabel="Reset"
      description="Moves its offset in each selected partition. The group must have no members."
      method="proglog.v1.Groups/${method}" renderResult=${renderGroupReset}
      request=${position && { name, ...scope, ...position }} onClose=${onClose}>
      ${options.length > 1 && html`
        <p class="bar"><label>In <select value=${topic}
          onChange=${(event: Event) => setTopic(getInputValue(event))}>
          <option value="">all its topics</option>${options}
        </select></label></p>
      `}
      ${selected !== "" && html`
        <p
          class="bar"><label>Partition <input type="number" min="0" placeholder="all" value=${partition}
          onInput=${(event: Event) =>
            setPartition(getInputValue(event))} /></label></p>
      `}
      ${fields}
      </${ChangeDialog}>
  `;
}

function renderGroupReset(
  { plan, moves, skippedRecords, repeatedRecords }: GroupReset,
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
    ${plan?.remarks.map((text) =>
      html`<p class="warn">${capitalize(text)}</p>`
    )}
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
  readonly method: "Reset" | "Shift";
  /** The fields of the request that give the position, or undefined if the input is invalid. */
  readonly position: object | undefined;
  readonly fields: ComponentChild;
}

function usePositionForm(initialOffset: string): PositionForm {
  const [start, setStart] = useState("START_LATEST");
  const [offset, setOffset] = useState(initialOffset);
  const [time, setTime] = useState(() =>
    formatTimeForInput(getNowMs() - HOUR_MS)
  );
  const [distance, setDistance] = useState("1");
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
        <option value="relative">a relative offset</option>
      </select></label>
      ${start === "relative" && html`
        <label>By <input type="number" value=${distance}
          onInput=${(event: Event) =>
            setDistance(getInputValue(event))} /></label>
        <span class="quiet">A negative number moves back.</span>
      `}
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
  if (start === "relative") {
    const position = /^-?\d+$/.test(distance) ? { by: distance } : undefined;
    return { method: "Shift", position, fields };
  }
  const position = isTimeInvalid ? undefined : { start, ...argument };
  return { method: "Reset", position, fields };
}
