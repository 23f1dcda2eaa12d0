/** A change of the leader, or a refusal: what, why, and the lines that say so. */
import { eventInWords } from "./event_words.ts";
import type { Explanation } from "./story.ts";
import { html } from "./view.ts";
import { moment } from "./words.ts";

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
              <summary>What says so</summary>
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

export function eventTime({ time }: { readonly time: string }): string {
  return moment(Date.parse(time)).slice(0, 19);
}
