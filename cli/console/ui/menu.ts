/** A pop-up menu of actions. */
import { useId, useState } from "preact/hooks";
import { Controls } from "./guard.ts";
import type { Need } from "./needs.ts";
import { html, isReadOnly } from "./view.ts";

/** An item of a menu. It is disabled if it has no action, or if the user lacks a need. */
export type MenuItem = readonly [
  name: string,
  action: (() => void) | undefined,
  needs: readonly Need[],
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
  // A table has a menu in each row, so only an open one asks for permissions.
  const [isOpen, setOpen] = useState(false);
  if (isReadOnly()) return null;
  const handleToggle = ({ newState }: ToggleEvent) =>
    setOpen(newState === "open");
  const buttons = items.map(([name, action, needs]) => html`
    <${Controls} key=${name} needs=${isOpen ? needs : []}>
      <button popovertarget=${id} popovertargetaction="hide"
        disabled=${action === undefined} onClick=${action}>${name}</button>
      </${Controls}>
  `);
  return html`
    <button class="quiet-button" popovertarget=${id} aria-label=${label}>
      <span aria-hidden="true">•••</span></button>
    <div popover id=${id} class="menu"
      onbeforetoggle=${handleToggle}>${buttons}</div>
  `;
}
