/** Helpers for the tests of the resumable store. */
import { createResumableStore } from "../../../../net/client/resumable.ts";
import { agentOptions, withAgent } from "../../../support/agent_in_process.ts";

export const utf8 = (text: string) => new TextEncoder().encode(text);

/** Starts reading an answer. */
export function reader(store, id: string, cursor = "") {
  return store.read(id, cursor, new AbortController().signal);
}

/** Reads to the end. Returns the text, and the error if the answer ended with one. */
export async function drain(
  entries,
): Promise<{ text: string; error?: Error & { code?: string } }> {
  const decoder = new TextDecoder();
  let text = "";
  try {
    for await (const { chunk } of entries) {
      text += decoder.decode(chunk, { stream: true });
    }
    return { text };
  } catch (error) {
    return { text, error };
  }
}

/** Reads an answer to its end, starting after `cursor`. */
export function readAnswer(store, id: string, cursor = "") {
  return drain(reader(store, id, cursor));
}

/** Runs `test` against an agent in this process. Its stores send no heartbeats by default. */
export async function withStores(test): Promise<void> {
  const directory = Deno.makeTempDirSync({ prefix: "proglog_answers_" });
  try {
    await withAgent(
      agentOptions(directory, { kind: "insecure" }),
      ({ address, client }) => {
        const url = `http://${address}`;
        const createStore = (options = {}) =>
          createResumableStore({ url, writerTimeoutMs: 0, ...options });
        return test({ url, createStore, client: client() });
      },
    );
  } finally {
    Deno.removeSync(directory, { recursive: true });
  }
}
