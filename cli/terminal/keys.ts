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
  const keys = standardInput().getReader();
  const decoder = new TextDecoder();
  const read = async () => {
    for (;;) {
      const { done, value } = await keys.read();
      if (done) return;
      onKey(decoder.decode(value));
    }
  };
  // A read fails if the terminal is closed. SIGHUP then ends the command.
  read().catch(() => undefined);
  return () => setInputMode("lines");
}
