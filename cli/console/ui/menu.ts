/** A pop-up menu of actions. */
import { useId } from "preact/hooks";
import { html, isReadOnly } from "./view.ts";

interface Props {
  /** The accessible name of the menu button. */
  readonly label: string;
  readonly items: readonly (readonly [name: string, action: () => void])[];
}

/**
 * Renders a menu button and its items, or nothing if the console is read-only.
 */
export function Menu({ label, items }: Props) {
  const id = useId();
  if (isReadOnly()) return null;
  return html`
    <button class="quiet-button" popovertarget=${id} aria-label=${label}>
      <span aria-hidden="true">•••</span></button>
    <div popover id=${id} class="menu">${items.map(([name, action]) =>
      html`
        <button popovertarget=${id} popovertargetaction="hide"
          onClick=${action}>${name}</button>
      `
    )}</div>
  `;
}
