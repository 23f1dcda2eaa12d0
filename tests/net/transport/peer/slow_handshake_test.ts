/**
 * Tests a link to an overloaded peer, whose TLS handshake outlasts the TCP
 * connect timeout.
 */
import assert from "node:assert/strict";
import { readIdentity } from "../../../../certs/subject.ts";
import { createClock, createScheduler } from "../../../../net/os/clock.ts";
import { listen, listenerLimits } from "../../../../net/transport/listener.ts";
import {
  LANES,
  LINK_LIMITS,
} from "../../../../net/transport/peer/link_limits.ts";
import { PeerLinks } from "../../../../net/transport/peer/peer_links.ts";
import { PROTOCOL_RAFT } from "../../../../net/transport/types.ts";
import { SeededRandom } from "../../../sim/world/random.ts";
import { Relay } from "../../../support/relay.ts";
import { SEED } from "../../../support/seed.ts";
import { makeTestCertificates } from "../../../support/test_certificates.ts";
import { VirtualTime } from "../../../support/virtual_time.ts";

Deno.test("a slow TLS handshake is awaited instead of restarted", async () => {
  const material = makeTestCertificates();
  const time = new VirtualTime();
  const up = Promise.withResolvers<void>();
  const noop = () => undefined;
  const real = { clock: createClock(), scheduler: createScheduler() };
  const self = (id: string) => ({
    id,
    clusterId: () => "",
    processId: id,
    address: () => "",
  });
  const options = {
    tls: () => material.peer,
    random: new SeededRandom(SEED),
    onMessage: noop,
    onPeerExited: noop,
    onNotice: noop,
  };
  const b = new PeerLinks({
    ...options,
    ...real,
    self: self("b"),
    onLinkState: noop,
  });
  const listener = await listen({
    ...real,
    host: "127.0.0.1",
    port: 0,
    tls: material.server,
    identify: readIdentity,
    protocols: new Map([[PROTOCOL_RAFT, b.handler]]),
    limits: listenerLimits(10_000),
  });
  const relay = await Relay.start(listener.port);
  const a = new PeerLinks({
    ...options,
    self: self("a"),
    clock: time,
    scheduler: time,
    onLinkState: (_peer, state) => state === "up" && up.resolve(),
  });
  try {
    a.setPeers(new Map([["b", [`127.0.0.1:${relay.port}`]]]));
    await relay.arrived;
    time.advance(LINK_LIMITS.tcpTimeoutMs * 2);
    relay.release();
    await up.promise;
    assert.equal(relay.clients.length, LANES.length, "one connection per lane");
  } finally {
    a.stop();
    b.stop();
    await relay.close();
    await listener.close({ drainMs: 0 });
    material.remove();
  }
});
