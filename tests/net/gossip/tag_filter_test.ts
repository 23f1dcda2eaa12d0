/** Tests the tag filters of Serf queries, whose expressions use RE2 syntax. */
import assert from "node:assert/strict";
import dgram from "node:dgram";
import { TIMINGS_LOCAL } from "../../../core/swim/swim_timings.ts";
import { encodeCompound } from "../../../core/swim/wire/compound.ts";
import { MsgpackWriter } from "../../../core/swim/wire/msgpack_writer.ts";
import { encodeQuery } from "../../../core/swim/wire/serf_messages.ts";
import { encodeUserPacket } from "../../../core/swim/wire/swim_messages.ts";
import { realEnvironment, TestNode } from "../../support/gossip_env.ts";

/** Encodes a query that is named after its filter on the tag "role". */
function encodeFilteredQuery(expression: string, id: number, port: number) {
  const filter = new MsgpackWriter().byte(1).map(2)
    .text("Tag").text("role").text("Expr").text(expression).finish();
  return encodeUserPacket(encodeQuery({
    lamportTime: 1,
    id,
    address: Uint8Array.of(127, 0, 0, 1),
    port,
    sourceNode: "b",
    filters: [filter],
    flags: 0,
    relayFactor: 0,
    timeoutMs: 10_000,
    name: expression,
    payload: new Uint8Array(0),
  }));
}

Deno.test("GossipNode delivers the queries whose tag filter matches, including those that arrive before the matcher has loaded", async () => {
  const matching = ["web\\d{2}", "(?i)WEB", "\\bweb", "[[:digit:]]", "^web.*$"];
  const expressions = ["db\\d{2}", "(", ...matching];
  // The matcher rejects filters once it has used its time budget, which a busy
  // machine would exceed. This clock stands still.
  const { clock } = realEnvironment;
  const startMs = clock.monotonicMs();
  const environment = {
    ...realEnvironment,
    clock: { ...clock, monotonicMs: () => startMs },
  };
  const a = new TestNode({
    name: "a",
    timings: TIMINGS_LOCAL,
    tags: { role: "web01" },
  }, environment);
  await a.node.start();
  const sender = dgram.createSocket("udp4");
  try {
    const { host, port } = a.node.local;
    await new Promise<void>((resolve) => sender.bind(0, host, resolve));
    const queries = expressions.map((expression, id) =>
      encodeFilteredQuery(expression, id, sender.address().port)
    );
    sender.send(encodeCompound(queries), port, host);
    await a.event(
      "the last query",
      (event) => event.kind === "query" && event.query.name === matching.at(-1),
    );
    assert.deepEqual(
      a.events.flatMap((event) =>
        event.kind === "query" ? event.query.name : []
      ),
      matching,
    );
    const notices = a.events.filter((event) => event.kind === "notice");
    assert.equal(notices.length, 1);
    assert.match(notices[0].text, /tag filter "\(": .*missing closing \)/);
  } finally {
    sender.close();
    await a.node.stop();
  }
});
