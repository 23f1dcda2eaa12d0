/** Single keys for who prefers them, and the list of them, where they can be ended. */
import { useEffect, useRef, useState } from "preact/hooks";
import { html } from "./view.ts";

const SETTING = "proglog-keys";

const KEYS = [
  ["1 to 5", "the views"],
  ["/", "the search field"],
  ["↑ ↓", "through records"],
  ["Enter", "opens a record"],
  ["Esc", "closes what is open"],
  ["?", "this list"],
];

/** `views` by their numbers. Keys that are written into a field stay there. */
export function useKeys(views: readonly string[], onHelp: () => void): void {
  useEffect(() => {
    const press = (event: KeyboardEvent) => {
      const { target, key, ctrlKey, metaKey, altKey } = event;
      const isWriting = (target as Element).matches("input, select, textarea");
      if (isWriting || ctrlKey || metaKey || altKey || !areOn()) return;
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

function areOn(): boolean {
  return localStorage.getItem(SETTING) !== "off";
}

export function KeysDialog({ onClose }: { readonly onClose: () => void }) {
  const dialog = useRef<HTMLDialogElement>(null);
  const [isOn, setOn] = useState(areOn());
  useEffect(() => dialog.current?.showModal(), []);
  const change = () => {
    localStorage.setItem(SETTING, isOn ? "off" : "on");
    setOn(!isOn);
  };
  return html`
    <dialog ref=${dialog} onClose=${onClose} aria-labelledby="keys-title">
      <h2 id="keys-title">Keys</h2>
      <dl class="facts keys">${KEYS.map(([key, does]) =>
        html`
          <dt><kbd>${key}</kbd></dt>
          <dd>${does}</dd>
        `
      )}</dl>
      <label class="choice"><input type="checkbox" checked=${isOn}
        onChange=${change} /> Letters and digits alone are keys</label>
      <p class="actions"><button onClick=${() => dialog.current?.close()}>
        Close</button></p>
    </dialog>
  `;
}
