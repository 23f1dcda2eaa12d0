/**
 * The History page: the incidents and events of `proglog explain`, newest
 * first.
 */
import { useMemo, useState } from "preact/hooks";
import { linesOf } from "./event_words.ts";
import { eventTime, Explained } from "./explained.ts";
import { useStory } from "./story.ts";
import { html, valueOf } from "./view.ts";
import { count } from "./words.ts";

const EVENTS_MAX = 300;

/** Renders the History page. */
export function HistoryView() {
  const { answer: story, failure } = useStory();
  const [words, setWords] = useState("");
  const all = useMemo(() => linesOf(story?.events ?? []).reverse(), [story]);
  const wanted = words.toLowerCase();
  const lines = all.filter(({ text, raw }) =>
    `${text}\n${raw}`.toLowerCase().includes(wanted)
  );
  return html`
    <div class="head">
      <h2>History</h2>
    </div>
    ${failure !== "" && html`<p class="notice bad" role="alert">${failure}</p>`}
    ${story === undefined
      ? failure === "" && html`<p class="quiet" role="status">
        Collecting logs from all nodes…</p>`
      : html`
        ${story.explanations.length === 0
          ? html`
            <div class="card empty">
              <p>No incidents.</p>
              <p
                class="quiet">The leader did not change in the last day, and no appends were
                        rejected.</p>
            </div>
          `
          : html`<ol class="card timeline">${
            story.explanations.toReversed().map((one) =>
              html`<${Explained} key=${one.time} of=${one} />`
            )
          }</ol>`}
        <div class="head second"><h3>Events</h3>
          <input type="search" placeholder="Search text…" value=${words}
            aria-label="Search events" data-find
            onInput=${(event: Event) => setWords(valueOf(event))} /></div>
        <ol class="card events" tabindex="0"
          aria-label="Events">${lines.slice(0, EVENTS_MAX).map((line) =>
            html`<li title=${line.raw}><time>${eventTime(line)}</time>
              <span>${line.text}</span>
              <small>${line.nodes.join(", ")}</small></li>`
          )}${lines.length === 0 &&
            html`<li class="quiet">No events match.</li>`}</ol>
        ${lines.length > EVENTS_MAX &&
          html`<p class="after">The last ${count(EVENTS_MAX)} of ${
            count(lines.length)
          }</p>`}
      `}
  `;
}
