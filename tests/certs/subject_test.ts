// Tests deriving a subject and a role from a certificate.

import assert from "node:assert/strict";
import { X509Certificate } from "node:crypto";
import { PEER_URI, readIdentity } from "../../certs/subject.ts";
import {
  type CertificateRequest,
  createCertificate,
} from "../../certs/x509.ts";
import { fc } from "../support/property.ts";

function createDer(request: Partial<CertificateRequest>): Uint8Array {
  const created = createCertificate({
    commonName: "root",
    use: { kind: "leaf", server: false, client: true },
    hosts: [],
    uris: [],
    notBeforeMs: 0,
    notAfterMs: 86_400_000,
    ...request,
  });
  return new X509Certificate(created.certificatePem).raw;
}

Deno.test("readIdentity() returns the common name, and the client role by default", () => {
  assert.deepEqual(readIdentity({ raw: createDer({}) }), {
    ok: true,
    subject: "root",
    role: "client",
  });
});

Deno.test("readIdentity() returns the peer role only for the exact peer URI", () => {
  const roleWith = (uris: string[], hosts: string[] = []) => {
    const identity = readIdentity({ raw: createDer({ uris, hosts }) });
    return identity.ok && identity.role;
  };
  assert.equal(roleWith([PEER_URI]), "peer");
  assert.equal(roleWith([PEER_URI], ["localhost", "::1"]), "peer");
  assert.equal(roleWith([`${PEER_URI}/x`]), "client");
  assert.equal(roleWith(["proglog://PEER"]), "client");
  assert.equal(roleWith([], [`x, URI:${PEER_URI}`]), "client");
  assert.equal(roleWith([], [PEER_URI]), "client");
});

Deno.test("readIdentity() ignores the peer URI in the common name and the peer unit", () => {
  const raw = createDer({ commonName: PEER_URI, organizationalUnit: "peer" });
  const identity = readIdentity({ raw });
  assert.equal(identity.ok && identity.role, "client");
});

Deno.test("readIdentity() keeps non-ASCII names", () => {
  const identity = readIdentity({ raw: createDer({ commonName: "zoë" }) });
  assert.equal(identity.ok && identity.subject, "zoë");
});

Deno.test("readIdentity() normalizes equivalent spellings of a name", () => {
  for (const commonName of ["Zo\u00eb Smith", "Zoe\u0308\u00a0Smith"]) {
    const identity = readIdentity({ raw: createDer({ commonName }) });
    assert.equal(identity.ok && identity.subject, "Zo\u00eb Smith");
  }
});

Deno.test("readIdentity() rejects names with invisible characters", () => {
  for (
    const commonName of [
      "\ufeffroot",
      "\x1b[2Jroot",
      "toor\u202e",
      "a\u009b",
      " root",
      "x\np, nobody, *, *",
      "root\0.evil",
    ]
  ) {
    const identity = readIdentity({ raw: createDer({ commonName }) });
    assert.equal(identity.ok, false, JSON.stringify(commonName));
  }
});

Deno.test("readIdentity() rejects a missing certificate and an empty name", () => {
  assert.equal(readIdentity({}).ok, false);
  assert.equal(readIdentity({ raw: createDer({ commonName: "" }) }).ok, false);
});

Deno.test("readIdentity() neither throws nor returns the peer role for corrupted bytes", async () => {
  const raw = createDer({});
  await fc.assert(fc.property(
    fc.nat(raw.length - 1),
    fc.nat(255),
    fc.nat(raw.length),
    (at, byte, length) => {
      const damaged = raw.slice(0, length);
      if (at < length) damaged[at] = byte;
      const identity = readIdentity({ raw: damaged });
      return !identity.ok || identity.role === "client";
    },
  ));
});
