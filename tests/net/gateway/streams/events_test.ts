/**
 * Tests the format of server-sent events, and how an event stream ends after an
 * error.
 */
import assert from "node:assert/strict";
import type {
  HttpHead,
  HttpResponse,
} from "../../../../net/protocol/http/types.ts";
import { HttpError } from "../../../../net/gateway/streams/headers.ts";
import { streamsRoute } from "../../../../net/gateway/streams/router.ts";
import { encodeDataEvent } from "../../../../net/gateway/streams/event_stream.ts";
import type {
  StreamInfo,
  StreamStore,
} from "../../../../net/gateway/streams/store.ts";
import { emptyBatch } from "../../../../net/service/records/record_batch.ts";
import { CLIENT } from "../../../support/memory_cluster.ts";
import { VirtualTime } from "../../../support/virtual_time.ts";

const STREAM: StreamInfo = {
  id: "1",
  contentType: "text/plain",
  lowestOffset: 0,
  stableOffset: 0,
  isClosed: false,
  isStream: true,
  generation: "",
  owner: undefined,
  outcome: undefined,
  lastWriteMs: 0,
};

const HEAD: HttpHead = {
  method: "GET",
  path: "/v1/stream/quiet",
  query: "offset=-1&live=sse",
  headers: [],
  peer: CLIENT,
};

Deno.test("an error after the first event ends the response without a second status", async () => {
  const sent: string[] = [];
  const response: HttpResponse = {
    isClosed: false,
    get isStarted() {
      return sent.length > 0;
    },
    signal: new AbortController().signal,
    decode: () => Promise.reject(new Error("Nothing is compressed")),
    start: (status) => void sent.push(`head ${status}`),
    write: () => sent.push("event") > 0,
    hasCapacity: () => true,
    drained: () => Promise.resolve(),
    end: () => void sent.push("end"),
  };
  const store: Partial<StreamStore> = {
    find: () => Promise.resolve(STREAM),
    read: () => Promise.resolve([]),
    follow: (_name, _range, sink) => {
      sink.send({ batch: emptyBatch(0), stableOffset: 0, logId: 1 });
      return Promise.reject(new HttpError(403, "The permission was revoked"));
    },
  };
  const time = new VirtualTime();
  const route = streamsRoute(HEAD, {
    withStore: (_, serve) => serve(store as StreamStore),
    bodyBytesMax: 0,
    clock: time,
    scheduler: time,
    pollTimeoutMs: 1_000,
    eventStreamMaxMs: 1_000,
  });
  await route?.handle(new Uint8Array(0), response);
  assert.deepEqual(sent, ["head 200", "event", "end"]);
});

Deno.test("encodeDataEvent() keeps the spaces at the start of each line", () => {
  const text = " world\n  indented\n";
  const event = encodeDataEvent(text);
  // Parse as browsers do: one space after the colon is not part of the value.
  const lines = new TextDecoder().decode(event).split("\n")
    .filter((line) => line.startsWith("data:"))
    .map((line) => line.slice("data:".length).replace(/^ /, ""));
  assert.equal(lines.join("\n"), text);
});
