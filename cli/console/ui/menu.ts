/** What can be done with one thing, behind one quiet button. */
import { useId } from "preact/hooks";
import { html, isReadOnly } from "./view.ts";

interface Props {
  /** For who does not see where it stands. */
  readonly label: string;
  readonly items: readonly (readonly [name: string, act: () => void])[];
}

export function Menu({ label, items }: Props) {
  const id = useId();
  if (isReadOnly()) return null;
  return html`
    <button class="quiet-button" popovertarget=${id} aria-label=${label}>
      <span aria-hidden="true">•••</span></button>
    <div popover id=${id} class="menu">${items.map(([name, act]) =>
      html`
        <button popovertarget=${id} popovertargetaction="hide"
          onClick=${act}>${name}</button>
      `
    )}</div>
  `;
}
