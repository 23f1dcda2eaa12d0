/** Tests which connections a port admits, rejects and evicts. */
import assert from "node:assert/strict";
import {
  Admission,
  admissionLimits,
} from "../../../net/transport/admission.ts";
import { toNetworkKey } from "../../../core/address.ts";

const LIMITS = { pendingMax: 4, admittedMax: 6, reservedPeerSlots: 2 };

Deno.test("enter() evicts the oldest pending connection of the busiest address", () => {
  const admission = new Admission<string>(LIMITS);
  for (
    const [name, address] of [["g1", "good"], ["b1", "bad"], ["b2", "bad"]]
  ) {
    assert.equal(admission.enter(name!, address!), undefined);
  }
  assert.equal(admission.enter("b3", "bad"), undefined);
  assert.equal(admission.enter("b4", "bad"), "b1");
  assert.equal(admission.enter("b5", "bad"), "b2");
  assert.equal(admission.enter("g2", "good"), "b3");
  assert.equal(admission.count, 4);
  assert.equal(admission.admit("g1", "client"), undefined);
});

Deno.test("admit() reserves slots for peers", () => {
  const admission = new Admission<string>(LIMITS);
  const connect = (name: string, kind: "client" | "peer") => {
    admission.enter(name, name);
    return admission.admit(name, kind);
  };
  for (const name of ["c1", "c2", "c3", "c4"]) {
    assert.equal(connect(name, "client"), undefined);
  }
  assert.match(connect("c5", "client") ?? "", /limit of 4 client connections/);
  assert.equal(connect("p1", "peer"), undefined);
  assert.equal(connect("p2", "peer"), undefined);
  assert.match(connect("p3", "peer") ?? "", /limit of 6 connections\. Reuse/);
  admission.leave("p1");
  admission.leave("c1");
  assert.equal(connect("p4", "peer"), undefined);
  assert.equal(connect("c6", "client"), undefined);
});

Deno.test("admissionLimits() stays within the file descriptor limit", () => {
  assert.deepEqual(admissionLimits(1_048_576), {
    pendingMax: 2_560,
    admittedMax: 10_000,
    readerSlots: 1_035_504,
    reservedPeerSlots: 256,
  });
  for (const filesMax of [20_000, 4_096, 1_024, 160]) {
    const { pendingMax, admittedMax } = admissionLimits(filesMax);
    assert.ok(
      pendingMax + admittedMax <= Math.max(filesMax - 512, filesMax / 2),
    );
  }
  assert.equal(admissionLimits(160).admittedMax, 40);
});

for (
  const [address, network] of [
    ["10.0.0.7", "10.0.0.7"],
    ["::ffff:10.0.0.7", "10.0.0.7"],
    ["2001:db8:1:2:3:4:5:6", "2001:db8:1:2"],
    ["2001:db8::1", "2001:db8:0:0"],
    ["::1", "0:0:0:0"],
  ] as const
) {
  Deno.test(`toNetworkKey() maps ${address} to ${network}`, () => {
    assert.equal(toNetworkKey(address), network);
  });
}

Deno.test("admit() limits anonymous clients to half of the client slots", () => {
  const admission = new Admission<string>(LIMITS);
  for (const name of ["s1", "s2"]) {
    assert.equal(admission.admit(name, "anonymous"), undefined);
  }
  assert.match(
    admission.admit("s3", "anonymous") ?? "",
    /\b2 connections without a certificate/,
  );
  assert.equal(admission.admit("c1", "client"), undefined);
  admission.leave("s1");
  assert.equal(admission.admit("s3", "anonymous"), undefined);
});

Deno.test("admit() limits one subject to a quarter of the client slots", () => {
  const limits = { pendingMax: 4, admittedMax: 8_000, reservedPeerSlots: 0 };
  const admission = new Admission<number>(limits);
  for (let n = 0; n < 2_000; n++) {
    assert.equal(admission.admit(n, "client", "nobody"), undefined);
  }
  assert.match(
    admission.admit(2_000, "client", "nobody") ?? "",
    /2000 connections for user nobody/,
  );
  assert.equal(admission.admit(2_001, "client", "root"), undefined);
  admission.leave(7);
  assert.equal(admission.admit(2_002, "client", "nobody"), undefined);
});

Deno.test("admit() allows one more connection for each live reader", () => {
  const limits = {
    pendingMax: 4,
    admittedMax: 10_000,
    reservedPeerSlots: 256,
    readerSlots: 6_928,
  };
  let readers = 0;
  const admission = new Admission<number>(
    limits,
    (subject = "web") => subject === "web" ? readers : 0,
  );
  for (; readers < 10_240; readers++) {
    assert.equal(admission.admit(readers, "client", "web"), undefined);
  }
  assert.equal(admission.admit(-1, "client", "root"), undefined);
  readers = 0;
  assert.match(admission.admit(-2, "client", "web") ?? "", /limit of 9744/);
  assert.equal(admission.admit(-3, "peer"), undefined);
});

Deno.test("admit() gives headroom to another address when one has all anonymous slots", () => {
  const admission = new Admission<number>(LIMITS);
  const isAdmitted = ["a", "a", "a", "b", "c"].map((address, n) => {
    admission.enter(n, address);
    return admission.admit(n, "anonymous") === undefined;
  });
  assert.deepEqual(isAdmitted, [true, true, false, true, false]);
});

Deno.test("admit() takes the headroom from the pending slots, and keeps those of peers", () => {
  const admission = new Admission<number>(LIMITS);
  for (let n = 0; n < 4; n++) admission.admit(n, "client", "ann");
  assert.equal(admission.admit(4, "client", "bob"), undefined);
  for (const n of [5, 6]) assert.equal(admission.admit(n, "peer"), undefined);
  for (let n = 7; n < 20; n++) admission.enter(n, "a");
  assert.equal(admission.count, LIMITS.admittedMax + LIMITS.pendingMax);
});
