/** Tests how a `ConnectionPool` replaces outdated connections. */
import assert from "node:assert/strict";
import { ProglogError } from "../../../../core/errors.ts";
import { ConnectionPool } from "../../../../net/protocol/grpc/connection_pool.ts";

/** Creates a pool whose connections are outdated once `server.version` has changed. */
function setUp() {
  const server = { version: 1, caVersion: 1, accepts: true, dialCount: 0 };
  const dial = () => {
    server.dialCount += 1;
    if (!server.accepts) {
      return Promise.reject(new ProglogError("unauthenticated", "Rejected"));
    }
    const { version } = server;
    const client = { state: "ready", callCount: 0 };
    return Promise.resolve({
      client,
      isOutdated: () => version !== server.version,
      hasLostCa: () => server.caVersion > version,
      close: () => client.state = "closed",
    });
  };
  const pool = new ConnectionPool({ dial, callsMax: 10 });
  return { server, acquire: (address = "a:1") => pool.acquire(address) };
}

Deno.test("ConnectionPool replaces an outdated connection, and closes it after its calls", async () => {
  const { server, acquire } = setUp();
  const old = await acquire();
  old.client.callCount = 1;
  server.version = 2;
  const current = await acquire();
  assert.notEqual(current, old);
  assert.equal(await acquire(), current);
  assert.equal(old.client.state, "ready");
  old.client.callCount = 0;
  await acquire();
  assert.equal(old.client.state, "closed");
});

Deno.test("ConnectionPool keeps an outdated connection if it cannot open another", async () => {
  const { server, acquire } = setUp();
  const old = await acquire();
  Object.assign(server, { version: 2, accepts: false });
  for (let call = 0; call < 3; call++) assert.equal(await acquire(), old);
  assert.equal(server.dialCount, 2);
});

Deno.test("ConnectionPool does not return to outdated connections after it has used a newer one", async () => {
  const { server, acquire } = setUp();
  await acquire("a:1");
  await acquire("b:1");
  Object.assign(server, { version: 2, accepts: false });
  await acquire("a:1");
  server.accepts = true;
  await acquire("c:1");
  server.accepts = false;
  await assert.rejects(acquire("a:1"), /Rejected/);
  await assert.rejects(acquire("b:1"), /Rejected/);
});

Deno.test("ConnectionPool closes a connection whose CA was removed if it cannot open another", async () => {
  const { server, acquire } = setUp();
  const old = await acquire();
  Object.assign(server, { version: 2, accepts: false });
  assert.equal(await acquire(), old);
  Object.assign(server, { version: 3, caVersion: 3 });
  await assert.rejects(acquire(), /Rejected/);
  assert.equal(old.client.state, "closed");
});
