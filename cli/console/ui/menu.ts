/** A pop-up menu of actions. */
import { useId } from "preact/hooks";
import { html, isReadOnly } from "./view.ts";

/** An item of a menu. It is disabled if it has no action. */
export type MenuItem = readonly [
  name: string,
  action: (() => void) | undefined,
];

interface Props {
  /** The accessible name of the menu button. */
  readonly label: string;
  /**
   * The items. A poll may change them while the menu is open, so disable an item
   * instead of omitting it: otherwise another action moves under the pointer.
   */
  readonly items: readonly MenuItem[];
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
        <button key=${name} popovertarget=${id} popovertargetaction="hide"
          disabled=${action === undefined} onClick=${action}>${name}</button>
      `
    )}</div>
  `;
}
