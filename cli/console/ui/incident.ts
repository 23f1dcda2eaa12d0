/** Renders one incident from `proglog doctor history`, such as a leader change. */
import { describeEvent } from "./event_text.ts";
import type { Explanation } from "./report.ts";
import { html } from "./view.ts";
import { formatTime } from "./format.ts";

/** Renders an incident with its cause and the log lines that support it. */
export function Incident({ incident }: { readonly incident: Explanation }) {
  const { what: summary, why: cause, unexplained, evidence } = incident;
  const lead = unexplained ? "the cause is unknown:" : "because";
  return html`
    <li>
      <time>${formatEventTime(incident)}</time>
      <div>
          <p><strong>${summary}</strong></p>
          <p>${lead} ${cause}</p>
          ${evidence.length > 0 && html`
            <details>
              <summary>Evidence</summary>
              <ol>${evidence.map((event) =>
                html`<li><time>${formatEventTime(event)}</time> ${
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
export function formatEventTime({ time }: { readonly time: string }): string {
  return formatTime(Date.parse(time)).slice(0, 19);
}
