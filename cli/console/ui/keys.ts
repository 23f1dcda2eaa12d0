/**
 * Single-key shortcuts, and the help dialog that lists them and can turn them
 * off.
 */
import { useEffect, useRef, useState } from "preact/hooks";
import { html } from "./view.ts";

const SETTING = "proglog-keys";

const KEYS = [
  ["1 to 5", "switch pages"],
  ["/", "focus the search field"],
  ["↑ ↓", "move between records"],
  ["Enter", "open a record"],
  ["Esc", "close a dialog or menu"],
  ["?", "show this help"],
];

/**
 * Installs the shortcuts. Key N opens the Nth entry of `views`. Keys typed into
 * a form field are ignored.
 */
export function useKeys(views: readonly string[], onHelp: () => void): void {
  useEffect(() => {
    const press = (event: KeyboardEvent) => {
      const { target, key, ctrlKey, metaKey, altKey } = event;
      const isTyping = (target as Element).matches("input, select, textarea");
      if (isTyping || ctrlKey || metaKey || altKey || !areShortcutsEnabled()) {
        return;
      }
      if (document.querySelector("dialog[open]") !== null) return;
      const view = views[Number(key) - 1];
      if (view !== undefined) location.hash = view;
      else if (key === "?") onHelp();
      else if (key === "/") {
        event.preventDefault();
        document.querySelector<HTMLElement>("[data-find]")?.focus();
      }
    };
    addEventListener("keydown", press);
    return () => removeEventListener("keydown", press);
  }, []);
}

function areShortcutsEnabled(): boolean {
  return localStorage.getItem(SETTING) !== "off";
}

/** Renders the list of keyboard shortcuts. */
export function KeysDialog({ onClose }: { readonly onClose: () => void }) {
  const dialog = useRef<HTMLDialogElement>(null);
  const [isOn, setOn] = useState(areShortcutsEnabled());
  useEffect(() => dialog.current?.showModal(), []);
  const change = () => {
    localStorage.setItem(SETTING, isOn ? "off" : "on");
    setOn(!isOn);
  };
  return html`
    <dialog ref=${dialog} onClose=${onClose} aria-labelledby="keys-title">
      <h2 id="keys-title">Keyboard shortcuts</h2>
      <dl class="facts keys">${KEYS.map(([key, description]) =>
        html`
          <dt><kbd>${key}</kbd></dt>
          <dd>${description}</dd>
        `
      )}</dl>
      <label class="choice"><input type="checkbox" checked=${isOn}
        onChange=${change} /> Enable single-key shortcuts</label>
      <p class="actions"><button onClick=${() => dialog.current?.close()}>
        Close</button></p>
    </dialog>
  `;
}
