/** Tells the user that a page covers topics whose restore is incomplete. */
import type { ComponentChild } from "preact";
import { capitalize } from "../../../core/text/vocabulary.ts";
import { describeIncompleteRestores } from "../../shared/restore_notices.ts";
import type { LogInfo } from "./messages.ts";
import { html, renderInlineCode } from "./view.ts";

/** Renders a notice for each topic of `logs` whose restore is incomplete. */
export function renderRestoreNotices(logs: readonly LogInfo[]): ComponentChild {
  const labeled = logs.map(({ name, topic, settings }) => (
    { name, topic, labels: settings?.labels ?? {} }
  ));
  return describeIncompleteRestores(labeled).map((text) =>
    html`<p class="notice warn">${renderInlineCode(capitalize(text))}.</p>`
  );
}
