/**
 * Single-key shortcuts, and the help dialog that lists them and can turn them
 * off.
 */
import { useEffect, useRef, useState } from "preact/hooks";
import { html } from "./view.ts";

/** The localStorage key that records whether shortcuts are enabled. */
const STORAGE_KEY = "proglog-keys";

const SHORTCUTS = [
  ["1 to 6", "switch pages"],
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
export function useShortcuts(
  views: readonly string[],
  onHelp: () => void,
): void {
  useEffect(() => {
    const handleKeyDown = (event: KeyboardEvent) => {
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
    addEventListener("keydown", handleKeyDown);
    return () => removeEventListener("keydown", handleKeyDown);
  }, []);
}

function areShortcutsEnabled(): boolean {
  return localStorage.getItem(STORAGE_KEY) !== "off";
}

/** Renders the list of keyboard shortcuts. */
export function ShortcutsDialog({ onClose }: { readonly onClose: () => void }) {
  const dialog = useRef<HTMLDialogElement>(null);
  const [isEnabled, setEnabled] = useState(areShortcutsEnabled());
  useEffect(() => dialog.current?.showModal(), []);
  const toggleShortcuts = () => {
    localStorage.setItem(STORAGE_KEY, isEnabled ? "off" : "on");
    setEnabled(!isEnabled);
  };
  return html`
    <dialog ref=${dialog} onClose=${onClose} aria-labelledby="keys-title">
      <h2 id="keys-title">Keyboard shortcuts</h2>
      <dl class="properties keys">${SHORTCUTS.map(([key, description]) => html`
        <dt><kbd>${key}</kbd></dt>
        <dd>${description}</dd>
      `)}</dl>
      <label class="choice"><input type="checkbox" checked=${isEnabled}
        onChange=${toggleShortcuts} /> Enable single-key shortcuts</label>
      <p class="actions"><button onClick=${() => dialog.current?.close()}>
        Close</button></p>
    </dialog>
  `;
}
