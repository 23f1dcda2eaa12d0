/** Tests real worker threads, and their failures. */
import assert from "node:assert/strict";
import { startThread } from "../../../net/os/thread.ts";

/** Sends a buffer to a new thread, and resolves to the thread's first event. */
async function runThread(url: URL, bytes = new Uint8Array(0)) {
  const { promise, resolve } = Promise.withResolvers<
    { message?: unknown; reason?: string }
  >();
  const thread = startThread(
    { url, name: "test" },
    {
      onMessage: (message) => resolve({ message }),
      onExit: (reason) => resolve({ reason }),
    },
  );
  thread.send(bytes, [bytes.buffer]);
  return await promise.finally(() => thread.terminate());
}

function toUrl(code: string): URL {
  return new URL(`data:text/javascript,${encodeURIComponent(code)}`);
}

Deno.test("startThread() transfers a buffer that is sent before the thread has started", async () => {
  const bytes = Uint8Array.of(1, 2, 3);
  const url = toUrl("onmessage = ({ data }) => postMessage([...data])");
  assert.deepEqual(await runThread(url, bytes), { message: [1, 2, 3] });
  assert.ok(bytes.buffer.detached);
});

for (
  const [name, url, expected] of [
    [
      "an exception",
      toUrl("onmessage = () => { throw Error('broken'); }"),
      /broken/,
    ],
    [
      "an unhandled rejection",
      toUrl("onmessage = () => Promise.reject(Error('broken'))"),
      /broken/,
    ],
    ["a missing module", new URL("./missing.ts", import.meta.url), /not found/],
  ] as const
) {
  Deno.test(`startThread() reports ${name}, and the process continues`, async () => {
    assert.match(`${(await runThread(url)).reason}`, expected);
  });
}
