/** Renders one incident from `proglog explain`, such as a leader change. */
import { describeEvent } from "./event_text.ts";
import type { Explanation } from "./report.ts";
import { html } from "./view.ts";
import { formatTime } from "./format.ts";

/** Renders an incident with its cause and the log lines that support it. */
export function Incident({ incident }: { readonly incident: Explanation }) {
  const { what, why, evidence } = incident;
  return html`
    <li>
      <time>${eventTime(incident)}</time>
      <div>
          <p><strong>${what}</strong></p>
          <p>because ${why}</p>
          ${evidence.length > 0 && html`
            <details>
              <summary>Evidence</summary>
              <ol>${evidence.map((event) =>
                html`<li><time>${eventTime(event)}</time> ${
                  describeEvent(event)
                }</li>`
              )}</ol>
            </details>
          `}
        </div>
    </li>
  `;
}

/** Formats the time of an event as local time, to the second. */
export function eventTime({ time }: { readonly time: string }): string {
  return formatTime(Date.parse(time)).slice(0, 19);
}
