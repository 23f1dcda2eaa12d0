/** The dialog that moves a cursor to another position. */
import { useState } from "preact/hooks";
import { ChangeDialog } from "./change_dialog.ts";
import type { Cursor } from "./messages.ts";
import { getInputValue, html } from "./view.ts";
import { formatTimeForInput } from "./format.ts";

interface Props {
  readonly cursor: Pick<Cursor, "log" | "name" | "nextOffset">;
  readonly onClose: () => void;
}

/**
 * Renders the dialog, with a preview of the records that would be skipped or
 * read again.
 */
export function ResetDialog({ cursor, onClose }: Props) {
  const { log, name } = cursor;
  const [start, setStart] = useState("START_LATEST");
  const [offset, setOffset] = useState(cursor.nextOffset);
  const [time, setTime] = useState(() =>
    formatTimeForInput(Date.now() - 3_600_000)
  );
  const position = start === "START_OFFSET"
    ? { offset: offset || "0" }
    : start === "START_TIME"
    ? { offset: new Date(time).getTime() }
    : {};
  // The input is empty while its date is incomplete or does not exist.
  const isTimeInvalid = Number.isNaN(position.offset);
  return html`
    <${ChangeDialog} title="Reset the cursor ${name}" confirmLabel="Reset"
      description="Its consumer continues from the new position."
      method="proglog.v1.Consumers/Reset"
      request=${isTimeInvalid ? undefined : { log, name, start, ...position }}
      onClose=${onClose}>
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
      </${ChangeDialog}>
  `;
}
