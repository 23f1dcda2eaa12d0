/** Tests the RPC client of the console's page. */
import assert from "node:assert/strict";
import {
  call,
  GET_SERVERS,
  isTransient,
  streamWithResume,
} from "../../../cli/console/ui/api.ts";
import { replace } from "../support/proglog.ts";

Deno.test("call() leaves connections for the status of nodes while other calls wait for a leader", async () => {
  const election = Promise.withResolvers<void>();
  const sent = [];
  const undo = replace(globalThis, "fetch", async (path) => {
    sent.push(path);
    if (path === "/List") await election.promise;
    return Response.json({});
  });
  try {
    const listings = Array.from({ length: 8 }, () => call("List"));
    await call(GET_SERVERS);
    await call("GetStatus", {}, { node: "a:8400" });
    assert.equal(sent.filter((path) => path === "/List").length, 3);
    election.resolve();
    await Promise.all(listings);
    assert.equal(sent.length, 10);
  } finally {
    undo();
  }
});

Deno.test("streamWithResume() resumes only in the log that it has been reading", async () => {
  const batch = { logId: 7, baseOffset: "0", records: [{}] };
  const error = { code: "unavailable", message: "The leader has changed" };
  const requests = [];
  const undo = replace(globalThis, "fetch", (_, { body }) => {
    const lines = requests.push(JSON.parse(body)) === 1
      ? [batch, { error }]
      : [];
    const text = lines.map((line) => `${JSON.stringify(line)}\n`).join("");
    return Promise.resolve(new Response(text));
  });
  try {
    const { signal } = new AbortController();
    await Array.fromAsync(
      streamWithResume({ log: "a" }, { signal, onReconnect: () => {} }),
    );
    assert.deepEqual([requests[1].logId, requests[1].offset], [7, 1]);
  } finally {
    undo();
  }
});

Deno.test("call() reports a proxy's page for a stopped console as transient", async () => {
  const page = "<html><head><title>502 Bad Gateway</title></head></html>";
  const undo = replace(
    globalThis,
    "fetch",
    () => Promise.resolve(new Response(page, { status: 502 })),
  );
  try {
    const error = await call("List").catch((error) => error);
    assert.match(error.message, /^The proxy .* with status 502$/);
    assert.ok(isTransient(error));
  } finally {
    undo();
  }
});
