/**
 * Tests authentication and authorization: invalid certificates, names that
 * imitate another subject, and the permissions of each subject for each call.
 */
import assert from "node:assert/strict";
import { create, toBinary } from "@bufbuild/protobuf";
import { AlterLogRequestSchema } from "../../net/rpc/gen/proglog/v1/logs_pb.ts";
import {
  STATUS,
  StatusError,
  type StatusName,
} from "../../net/protocol/grpc/status.ts";
import { Metadata } from "../../net/protocol/grpc/metadata.ts";
import type { GrpcLink } from "../../net/protocol/grpc/dial.ts";
import { createCertificate } from "../../certs/x509.ts";
import type { TlsMaterial } from "../../net/transport/types.ts";
import { bytesField, numberField } from "./support/raw_h2.ts";
import { type Target, withTarget } from "./support/target.ts";

const DAY_MS = 86_400_000;
const text = (value: string) => new TextEncoder().encode(value);
const PRODUCE = "/log.v1.Log/Produce";
const RECORD = bytesField(1, bytesField(1, text("x")));

const POLICY = `p, root, *, *
p, alice, default, produce
p, alice, default, consume
p, bob, default, consume
p, ops, default, admin
p, opsall, *, admin
p, orders, orders-*, *
g, carol, writers
p, writers, default, produce
`;

/** Invalid certificates, none of which may open a connection. */
const INVALID_CERTIFICATES: Record<string, (target: Target) => TlsMaterial> = {
  "that is self-signed": ({ sign, certificates }) => {
    const own = selfSigned("root");
    return { ...sign({}), ...own, ca: certificates.server.ca };
  },
  "from another CA": ({ sign }) => sign({}, authority("other CA")),
  "from another CA with the same name": ({ sign }) =>
    sign({}, authority("proglog CA")),
  "that has expired": ({ sign }) =>
    sign({
      notBeforeMs: Date.now() - 2 * DAY_MS,
      notAfterMs: Date.now() - DAY_MS,
    }),
  "that is not yet valid": ({ sign }) =>
    sign({
      notBeforeMs: Date.now() + DAY_MS,
      notAfterMs: Date.now() + 2 * DAY_MS,
    }),
  "for server authentication only": ({ sign }) =>
    sign({ use: { kind: "leaf", server: true, client: false } }),
  "for neither clients nor servers": ({ sign }) =>
    sign({ use: { kind: "leaf", server: false, client: false } }),
  "signed by a client's key": ({ sign, certificates }) => {
    const { cert, key } = certificates.nobody;
    const issued = sign(
      {},
      { certificatePem: String(cert), keyPem: String(key) },
    );
    return { ...issued, cert: `${issued.cert}${cert}` };
  },
  "signed by an intermediate that the CA does not allow": ({ sign }) => {
    const own = { commonName: "between", use: { kind: "ca" } } as const;
    const { cert, key } = sign(own);
    const issued = sign(
      {},
      { certificatePem: String(cert), keyPem: String(key) },
    );
    return { ...issued, cert: `${issued.cert}${cert}` };
  },
  "that belongs to a CA": ({ sign }) => sign({ use: { kind: "ca" } }),
};

function authority(commonName: string) {
  return createCertificate({
    commonName,
    use: { kind: "ca" },
    hosts: [],
    uris: [],
    notBeforeMs: Date.now() - DAY_MS,
    notAfterMs: Date.now() + DAY_MS,
  });
}

function selfSigned(commonName: string) {
  const issued = createCertificate({
    commonName,
    use: { kind: "leaf", server: false, client: true },
    hosts: [],
    uris: [],
    notBeforeMs: Date.now() - DAY_MS,
    notAfterMs: Date.now() + DAY_MS,
  });
  return { cert: issued.certificatePem, key: issued.keyPem };
}

/**
 * Common names that resemble a privileged subject or could be misparsed as one.
 */
const LOOKALIKES: readonly string[] = [
  "ROOT",
  "rооt", // with Cyrillic letters
  "\ufeffroot",
  "root\0.evil",
  "root, *",
  '"root"',
  "x\np, nobody, *, *\n",
  "\x1b[31mroot",
  "*",
  " root",
  "#root",
  "writers",
  "peer",
  "__proto__",
  "a".repeat(64),
];

/**
 * Reports whether a name has invisible characters, which make the agent reject
 * the connection.
 */
const hasInvisibleCharacters = (name: string) =>
  /[\p{Cc}\p{Cf}]|^ /u.test(name);

/** The subjects under test, by the letter that stands for them in `CALLS`. */
const IDENTITIES: Record<string, string> = {
  r: "root",
  a: "alice",
  b: "bob",
  o: "ops",
  O: "opsall",
  x: "orders",
  c: "carol",
  n: "nobody",
};
const EVERYBODY = Object.keys(IDENTITIES).join("");
const LOG = "/log.v1.Log";
const ADMIN = "/proglog.v1.Admin";
const ORDERS = bytesField(10, text("orders-1"));

/** Encodes a dry-run request that sets a label on the default log. */
function alter(label: string): Uint8Array {
  return dryRun({ labels: { [label]: "1" } });
}

/** Encodes a dry-run request that changes the settings of the default log. */
function dryRun(settings: object): Uint8Array {
  return toBinary(
    AlterLogRequestSchema,
    create(AlterLogRequestSchema, {
      name: "default",
      settings,
      dryRun: true,
    }),
  );
}

/**
 * The calls to make, each with the letters of the subjects that are allowed to
 * make it.
 */
const CALLS: readonly [path: string, request: Uint8Array, allowed: string][] = [
  [PRODUCE, RECORD, "rac"],
  [`${LOG}/ProduceStream`, RECORD, "rac"],
  [`${LOG}/Consume`, numberField(1, 0), "rab"],
  [`${LOG}/ConsumeStream`, numberField(12, 1), "rab"],
  [`${LOG}/Consume`, ORDERS, "rx"],
  [`${LOG}/Get`, bytesField(2, text("key")), "rab"],
  [`${LOG}/GetServers`, text(""), EVERYBODY],
  [`${ADMIN}/GetStatus`, text(""), "rO"],
  [`${ADMIN}/Members`, text(""), "rO"],
  [`${ADMIN}/Trim`, numberField(2, 0), "roO"],
  [`${ADMIN}/Trim`, bytesField(1, text("orders-1")), "rxO"],
  [`${ADMIN}/TransferLeader`, bytesField(2, text("nobody-there")), "rO"],
  [`${ADMIN}/RemoveNode`, bytesField(1, text("nobody-there")), "rO"],
  [`${ADMIN}/Leave`, bytesField(1, text("another-id")), "rO"],
  [`${ADMIN}/GossipKey`, numberField(1, 0), "rO"],
  ["/proglog.v1.Logs/Alter", alter("team"), "roO"],
  ["/proglog.v1.Logs/Alter", alter("copy.of"), "racoO"],
  ["/proglog.v1.Logs/Alter", alter("stream.closed"), "racoO"],
  // These labels make a log expire, so they require the admin permission.
  ["/proglog.v1.Logs/Alter", alter("stream.ends-ms"), "roO"],
  ["/proglog.v1.Logs/Alter", alter("stream.ttl"), "roO"],
  // Compaction deletes records, so it requires the admin permission too.
  ["/proglog.v1.Logs/Alter", alter("proglog.compact"), "roO"],
  ["/proglog.v1.Logs/Alter", dryRun({ compaction: { enabled: true } }), "roO"],
  ["/grpc.health.v1.Health/Check", text(""), EVERYBODY],
  [
    "/grpc.reflection.v1.ServerReflection/ServerReflectionInfo",
    bytesField(7, text("")),
    EVERYBODY,
  ],
];

Deno.test("an agent rejects invalid certificates and enforces its policy", async (t) => {
  await withTarget(async (target) => {
    for (const [name, make] of Object.entries(INVALID_CERTIFICATES)) {
      await t.step(`a certificate ${name} is rejected`, async () => {
        await assert.rejects(target.dial(make(target)), (error: Error) => {
          assert.match(`${Reflect.get(error, "code")}`, /unauth|unavailable/);
          return true;
        });
      });
    }
    await t.step("lookalike names get no permissions", async () => {
      await Promise.all(LOOKALIKES.map(async (commonName) => {
        const status = await target.dial(target.sign({ commonName })).then(
          (link) =>
            callForStatus(link, { path: PRODUCE }).finally(() => link.close()),
          () => "no connection",
        );
        const wanted = hasInvisibleCharacters(commonName)
          ? "no connection"
          : "PERMISSION_DENIED";
        assert.equal(status, wanted, JSON.stringify(commonName));
      }));
    });
    await t.step("a client cannot act on behalf of another", async () => {
      const metadata = Metadata.of({ "proglog-on-behalf-of": "root" });
      metadata.set("proglog-forwarded", "1");
      const { nobody, root } = target.certificates;
      const statuses = await Promise.all([nobody, root].map(async (tls) => {
        const link = await target.dial(tls);
        return await callForStatus(link, { path: PRODUCE, metadata })
          .finally(() => link.close());
      }));
      assert.deepEqual(statuses, ["PERMISSION_DENIED", "OK"]);
    });
    for (const [letter, commonName] of Object.entries(IDENTITIES)) {
      await t.step(
        `${commonName} has exactly the policy's permissions`,
        async () => {
          const link = await target.dial(target.sign({ commonName }));
          await Promise.all(CALLS.map(async ([path, request, allowed]) => {
            const status = await callForStatus(link, { path, request });
            const isPermitted = status !== "PERMISSION_DENIED";
            assert.equal(
              isPermitted,
              allowed.includes(letter),
              `${path}: ${status}`,
            );
            assert.notEqual(status, "INTERNAL", path);
          }));
          link.close();
        },
      );
    }
  }, POLICY);
});

interface Call {
  readonly path: string;
  readonly request?: Uint8Array;
  readonly metadata?: Metadata;
}

/**
 * Makes a call with a single request message and returns the name of its gRPC
 * status.
 */
async function callForStatus(
  { client }: GrpcLink,
  { path, request = RECORD, metadata = new Metadata() }: Call,
): Promise<StatusName> {
  try {
    for await (const _ of client.serverStream(path, request, { metadata }));
    return "OK";
  } catch (error) {
    if (!(error instanceof StatusError)) throw error;
    const names = Object.keys(STATUS) as StatusName[];
    return names.find((name) => STATUS[name] === error.code) ?? "UNKNOWN";
  }
}
