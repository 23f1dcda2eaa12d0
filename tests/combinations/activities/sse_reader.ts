/**
 * Activity: reads a log as a Durable Streams client with `live=sse`. As the
 * protocol requires, it reconnects with the last offset and cursor, retries
 * network errors and 5xx responses, and stops on 4xx.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { splitValues } from "../support/model.ts";
import type { Activity } from "../support/types.ts";

const RETRY_MS = 200;

export const activity: Activity = {
  role: "reader",
  preventsCompaction: /stream/i,
  async setUp({ log, addrs, admin, deliver }) {
    await admin().logs.create(log, { labels: { "stream.type": "text/plain" } });
    const query = new URLSearchParams({ live: "sse", offset: "-1" });

    /** Reads one response. Data counts only once its control event has arrived. */
    async function read(response: Response): Promise<void> {
      let data = "";
      for await (const event of parseEvents(response)) {
        if (event.type === "data") {
          data += event.data;
          continue;
        }
        const { streamNextOffset, streamCursor } = JSON.parse(event.data);
        query.set("offset", streamNextOffset);
        query.set("cursor", streamCursor);
        splitValues(data).forEach(deliver);
        data = "";
      }
    }

    return {
      async run(signal) {
        for (let attempt = 0; !signal.aborted; attempt++) {
          const url = `http://${
            addrs[attempt % addrs.length]
          }/v1/stream/${log}`;
          try {
            const response = await fetch(`${url}?${query}`, { signal });
            if (response.ok) await read(response);
            else await checkRetriable(response);
          } catch (error) {
            // `fetch` reports a network error as a TypeError.
            if (!signal.aborted && !(error instanceof TypeError)) throw error;
          }
          await sleep(RETRY_MS);
        }
      },
    };
  },
};

async function checkRetriable(response: Response): Promise<void> {
  const text = await response.text();
  if (response.status < 500) throw new Error(`${response.status} ${text}`);
}

async function* parseEvents(response: Response) {
  let rest = "";
  for await (
    const text of response.body!.pipeThrough(new TextDecoderStream())
  ) {
    const events = (rest + text).split("\n\n");
    rest = events.pop()!;
    for (const event of events) {
      const [, type, data] = /^event: (\w+)\ndata:(.*)$/.exec(event)!;
      yield { type, data };
    }
  }
}
