/**
 * Activity: writes and reads one stream of the resumable store. A client
 * restart replaces the reader, which resumes at its cursor. If the reader
 * fails, the error also reports the result of the writer's next append.
 */
import { createResumableStore } from "../../../net/client/resumable.ts";
import { splitValues } from "../support/model.ts";
import type { Activity } from "../support/types.ts";

const OPTIONS_BY_EVENT = {
  // A long outage must outlast the store's timeout, which is 30 s by default.
  long_outage: { retryTimeoutMs: 5_000 },
  // Disable heartbeats. They are records too, and deleting one just before it
  // is read truncates the stream, which the model cannot predict.
  trim: { writerTimeoutMs: 0 },
  retention: { writerTimeoutMs: 0 },
};

export const activity: Activity = {
  role: "writer",
  preventsCompaction: /stream/i,
  async setUp({ log, addrs, event, deliver }) {
    const [prefix, id] = log.split("/");
    const url = addrs.map((addr) => `http://${addr}`);
    const options = { url, prefix, ...OPTIONS_BY_EVENT[event] };
    const writer = createResumableStore(options);
    await writer.acquire(id);
    let writing = Promise.resolve();
    const append = (value: string): Promise<string> => {
      writing = writing.then(() => writer.append(id, value));
      return writing.then(() => "succeeded", ({ message }) => message);
    };
    let cursor = "";
    return {
      // Like a language model that streams tokens, the sender does not wait for
      // the store.
      send: (values) => Promise.resolve(values.forEach(append)),
      async run(signal) {
        const entries = createResumableStore(options).read(id, cursor, signal);
        try {
          for await (const entry of entries) {
            splitValues(new TextDecoder().decode(entry.chunk)).forEach(deliver);
            cursor = entry.cursor;
          }
        } catch (error) {
          const result = await append("probe-0");
          throw new Error(
            `reader: ${error.code}: ${error.message}; writer: ${result}`,
          );
        }
      },
      async close() {
        await writing.catch(() => undefined);
        // Finalizing stops the heartbeats, even if the stream no longer exists.
        await writer.finalize(id, "error").catch((error) => {
          if (error.code !== "missing") throw error;
        });
      },
    };
  },
};
