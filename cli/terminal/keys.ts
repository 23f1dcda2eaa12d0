/** Reads single key presses from the terminal. */
import {
  isTerminal,
  setInputMode,
  standardInput,
} from "../../net/os/terminal.ts";

/**
 * Puts the terminal in raw mode and calls `onKey` for each key. Returns a
 * function that restores line mode. Does nothing if stdin is not a terminal.
 */
export function listenToKeys(onKey: (key: string) => void): () => void {
  if (!isTerminal("stdin")) return () => undefined;
  setInputMode("keys");
  const reader = standardInput().getReader();
  const decoder = new TextDecoder();
  const readKeys = async () => {
    for (;;) {
      const { done, value } = await reader.read();
      if (done) return;
      onKey(decoder.decode(value));
    }
  };
  // A read fails if the terminal is closed. SIGHUP then ends the command.
  readKeys().catch(() => undefined);
  return () => setInputMode("lines");
}
