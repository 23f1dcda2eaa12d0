/** Keys without Enter, where somebody is at a terminal. */
import {
  isTerminal,
  readKeysAs,
  standardInput,
} from "../../net/os/terminal.ts";

/** Answers how to stop, after which the terminal is as it was. */
export function listenToKeys(onKey: (key: string) => void): () => void {
  if (!isTerminal("stdin")) return () => undefined;
  readKeysAs("keys");
  const keys = standardInput().getReader();
  const decoder = new TextDecoder();
  const read = async () => {
    for (;;) {
      const { done, value } = await keys.read();
      if (done) return;
      onKey(decoder.decode(value));
    }
  };
  // A terminal that is gone has no more keys; its signal ends the verb.
  read().catch(() => undefined);
  return () => readKeysAs("lines");
}
