/**
 * Tests what the audit log records of denied calls and changes, and what it
 * omits.
 */
import assert from "node:assert/strict";
import { join } from "node:path";
import { initSecurityFiles } from "../../../net/auth/pki.ts";
import { KeyOperation } from "../../../net/client/mod.ts";
import {
  agentOptions,
  certificateFiles,
  tlsSecurity,
  withAgent,
} from "../../support/agent_in_process.ts";

Deno.test("the audit file has denials and changes, but no keys, reads or dry runs", async () => {
  const directory = Deno.makeTempDirSync({ prefix: "proglog_audit_" });
  try {
    initSecurityFiles({ directory });
    const auditFile = join(directory, "audit.jsonl");
    const options = {
      ...agentOptions(directory, tlsSecurity(directory)),
      gossipKeyFile: join(directory, "gossip.key"),
      auditFile,
    };
    await withAgent(options, async ({ client, lines }) => {
      const root = client(certificateFiles(directory, "root-client"));
      const nobody = client(certificateFiles(directory, "nobody-client"));
      await root.status();
      await root.removeNode({ node: "only", mode: "dry_run" });
      await root.gossipKey({ operation: KeyOperation.LIST, key: "" });
      await assert.rejects(nobody.status(), { code: "permission_denied" });
      await root.produce("one");
      await root.trim({ log: "default", before: 1 });
      const key = new Uint8Array(32).fill(9).toBase64();
      await root.gossipKey({ operation: KeyOperation.INSTALL, key });
      await assert.rejects(root.removeNode({ node: "only" }));
      const cursor = { cursor: "billing" };
      await root.cursors.put({ ...cursor, offset: 0 });
      await root.cursors.reset({ ...cursor, start: "latest" }, "dry_run");
      await root.cursors.reset({ ...cursor, start: "latest" });
      await root.cursors.delete(cursor);
      await root.queue("mail").add(1, { id: "a" });
      await root.queue("mail").retry("a", { data: "secret" });
      const text = Deno.readTextFileSync(auditFile);
      const written = text.trim().split("\n").map((line) => JSON.parse(line));
      assert.deepEqual(
        written.map(({ kind, subject, act, method }) => [
          kind,
          subject,
          act ?? method,
        ]),
        [
          ["denied", "nobody", "/proglog.v1.Admin/GetStatus"],
          ["act", "root", "Trim"],
          ["act", "root", "GossipKey"],
          ["act", "root", "RemoveNode"],
          ["act", "root", "Consumers.Reset"],
          ["act", "root", "Consumers.DeleteCursor"],
          ["act", "root", "Queues.RetryJobs"],
        ],
      );
      assert.equal(written[1].beforeOffset, "1");
      assert.equal(written.at(-1).value, "redacted");
      assert.match(written[3].outcome, /^Cannot /);
      assert.ok(!text.includes(key), "the key is in the audit file");
      assert.ok(lines.some((line) => /denied a call .*nobody/.test(line)));
      const { events } = await root.events();
      const trim = events.find(({ fields }) => fields.includes('"Trim"'));
      assert.equal(trim?.message, "an operator's call");
    });
  } finally {
    Deno.removeSync(directory, { recursive: true });
  }
});

Deno.test("a flood of denials is limited to ten lines per second and a count of the rest", async () => {
  const directory = Deno.makeTempDirSync({ prefix: "proglog_audit_" });
  try {
    initSecurityFiles({ directory });
    const auditFile = join(directory, "audit.jsonl");
    const options = agentOptions(directory, tlsSecurity(directory));
    await withAgent({ ...options, auditFile }, async ({ client }) => {
      const nobody = client(certificateFiles(directory, "nobody-client"));
      const call = () => assert.rejects(nobody.status());
      await Promise.all(Array.from({ length: 100 }, call));
      const name = "/".repeat(60_000);
      await assert.rejects(nobody.logs.create(name));
    });
    const text = Deno.readTextFileSync(auditFile);
    assert.ok(text.length < 20_000, `It has ${text.length} characters`);
    const written = text.trim().split("\n")
      .map((line) => (JSON.parse(line).more ?? 0) + 1);
    const sum = written.reduce((total, count) => total + count, 0);
    assert.equal(sum, 100 + 1);
    assert.ok(written.length < 50, `There are ${written.length} lines`);
  } finally {
    Deno.removeSync(directory, { recursive: true });
  }
});

Deno.test("a denied HTTP stream request is in the audit file", async () => {
  const directory = Deno.makeTempDirSync({ prefix: "proglog_audit_" });
  try {
    initSecurityFiles({ directory });
    const auditFile = join(directory, "audit.jsonl");
    const options = agentOptions(directory, tlsSecurity(directory));
    const nobody = certificateFiles(directory, "nobody-client");
    using client = Deno.createHttpClient({
      cert: Deno.readTextFileSync(nobody.certFile),
      key: Deno.readTextFileSync(nobody.keyFile),
      caCerts: [Deno.readTextFileSync(nobody.caFile)],
    });
    await withAgent({ ...options, auditFile }, async ({ address }) => {
      const url = `https://${address}/v1/stream/a`;
      const { status, body } = await fetch(url, { client });
      await body?.cancel();
      assert.equal(status, 403);
    });
    const { kind, subject, method } = JSON.parse(
      Deno.readTextFileSync(auditFile),
    );
    const written = [kind, subject, method];
    assert.deepEqual(written, ["denied", "nobody", "/v1/stream/a"]);
  } finally {
    Deno.removeSync(directory, { recursive: true });
  }
});

Deno.test("a mistyped gossip key appears in neither the audit file nor the log", async () => {
  const directory = Deno.makeTempDirSync({ prefix: "proglog_audit_" });
  try {
    initSecurityFiles({ directory });
    const auditFile = join(directory, "audit.jsonl");
    const options = {
      ...agentOptions(directory, tlsSecurity(directory)),
      gossipKeyFile: join(directory, "gossip.key"),
      auditFile,
    };
    await withAgent(options, async ({ client, lines }) => {
      const root = client(certificateFiles(directory, "root-client"));
      const key = new Uint8Array(32).fill(9).toBase64();
      await assert.rejects(
        root.gossipKey({ operation: KeyOperation.INSTALL, key: `'${key}'` }),
        { code: "invalid_argument" },
      );
      const written = Deno.readTextFileSync(auditFile) + lines.join("");
      assert.match(written, /base64/);
      assert.ok(!written.includes(key));
    });
  } finally {
    Deno.removeSync(directory, { recursive: true });
  }
});

Deno.test("a node that has not joined logs the reason that its client gets", async () => {
  const directory = Deno.makeTempDirSync({ prefix: "proglog_audit_" });
  try {
    initSecurityFiles({ directory });
    const auditFile = join(directory, "audit.jsonl");
    const options = {
      ...agentOptions(directory, tlsSecurity(directory)),
      gossipKeyFile: join(directory, "gossip.key"),
      bootstrap: false,
      bootstrapExpect: 3,
      auditFile,
    };
    const nobody = certificateFiles(directory, "nobody-client");
    using client = Deno.createHttpClient({
      cert: Deno.readTextFileSync(nobody.certFile),
      key: Deno.readTextFileSync(nobody.keyFile),
      caCerts: [Deno.readTextFileSync(nobody.caFile)],
    });
    const reason =
      "Cannot check access: this node has not joined its cluster yet";
    await withAgent(options, async ({ address, lines }) => {
      const response = await fetch(
        `https://${address}/proglog.v1.Admin/GetStatus`,
        {
          client,
          method: "POST",
          headers: { "content-type": "application/json" },
          body: "{}",
        },
      );
      assert.equal((await response.json()).message, reason);
      const denial = lines.find((line) => line.includes("denied a call"));
      assert.ok(denial?.includes(reason), denial);
      assert.equal(JSON.parse(Deno.readTextFileSync(auditFile)).reason, reason);
    });
  } finally {
    Deno.removeSync(directory, { recursive: true });
  }
});
