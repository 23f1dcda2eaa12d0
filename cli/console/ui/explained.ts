/** Renders one incident from `proglog explain`, such as a leader change. */
import { eventInWords } from "./event_words.ts";
import type { Explanation } from "./story.ts";
import { html } from "./view.ts";
import { moment } from "./words.ts";

/** Renders an incident with its cause and the log lines that support it. */
export function Explained({ of }: { readonly of: Explanation }) {
  const { what, why, evidence } = of;
  return html`
    <li>
      <time>${eventTime(of)}</time>
      <div>
          <p><strong>${what}</strong></p>
          <p>because ${why}</p>
          ${evidence.length > 0 && html`
            <details>
              <summary>Evidence</summary>
              <ol>${evidence.map((event) =>
                html`<li><time>${eventTime(event)}</time> ${
                  eventInWords(event)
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
  return moment(Date.parse(time)).slice(0, 19);
}
