/** Tests `client.access`, the secrecy of credentials and `access recover` on a real agent. */
import assert from "node:assert/strict";
import { X509Certificate } from "node:crypto";
import { computeKeyId } from "../../certs/subject.ts";
import { createToken, hashToken, issueToken } from "../../net/auth/tokens.ts";
import { createClient } from "../../net/client/mod.ts";
import { derivePassword } from "../../net/passwords.ts";
import { readCodeBlocks } from "../support/code_blocks.ts";
import { startCollector } from "../support/otlp_collector.ts";
import { Workspace } from "./support/process.ts";

const PASSWORD = "Zq7-horse-battery";
const AsyncFunction = (async () => {}).constructor;

Deno.test("the service Access audits changes, and no output shows a secret or hash", () =>
  Workspace.use(async (workspace) => {
    const spans = [];
    await using collector = startCollector(spans);
    const [tokensFile, auditFile] = ["tokens", "audit"].map((name) =>
      workspace.path(name)
    );
    const fileToken = issueToken(tokensFile, {
      subject: "root",
      untilMs: Date.now() + 3_600_000,
    });
    const agent = await workspace.agent({
      args: [
        `--tokens-file=${tokensFile}`,
        `--audit-file=${auditFile}`,
        "--log-level=debug",
        "--trace-percent=100",
        `--otlp-endpoint=http://127.0.0.1:${collector.addr.port}`,
      ],
    });
    const tls = workspace.readCredentials();
    const addrs = [agent.address[1]];
    await using client = createClient({ addrs, tls });
    const example = (await readCodeBlocks("net/client/README.md"))
      .find(({ name }) => name === "access");
    const [token, isAllowed] = await AsyncFunction(
      "client",
      `${example.code}; return [token, isAllowed];`,
    )(client);
    assert.equal(isAllowed, true);

    using http = Deno.createHttpClient({ ...tls, caCerts: [tls.ca] });
    const outputs: string[] = [];
    const post = async (method, body): Promise<number> => {
      const response = await fetch(
        `https://${addrs[0]}/proglog.v1.Access/${method}`,
        {
          client: http,
          method: "POST",
          headers: { "content-type": "application/json" },
          body: typeof body === "string" ? body : JSON.stringify(body),
        },
      );
      outputs.push(await response.text());
      return response.status;
    };
    const secret = createToken();
    const hash = hashToken(secret);
    const scram = await derivePassword(PASSWORD, {
      mechanism: "SCRAM-SHA-256",
    });
    const [salt, storedKey, serverKey] = [
      scram.salt,
      scram.storedKey,
      scram.serverKey,
    ].map((bytes) => bytes.toBase64());
    const password = {
      kind: "password",
      subject: "shop",
      ...scram,
      salt,
      storedKey,
      serverKey,
    };
    for (
      const [status, operation, entry] of [
        [200, "put", { kind: "token", subject: "shop", secret }],
        [200, "put", password],
        [200, "put", {
          ...password,
          mechanism: "SCRAM-SHA-512",
          secret: PASSWORD,
        }],
        [200, "remove", {
          kind: "token",
          id: hashToken(fileToken).slice(0, 12),
        }],
        [409, "create", { kind: "token", subject: "shop", hash }],
        [400, "put", { kind: "token", subject: "other", hash }],
        [400, "put", { kind: "token", subject: "shop", hash: secret }],
        [400, "remove", { kind: "token", id: secret }],
        [400, "put", { ...password, iterations: 1 }],
        [400, "put", { ...password, storedKey: `${storedKey}!` }],
        [400, "put", { ...password, secret: [PASSWORD] }],
      ]
    ) {
      assert.equal(
        await post("Change", { changes: [{ operation, entry }] }),
        status,
        outputs.at(-1),
      );
    }
    assert.equal(
      await post("Change", `{"changes": [{"entry": {"secret": ${PASSWORD}}}]}`),
      400,
    );
    assert.equal(await post("List", {}), 200);
    const { nextPage } = await client.access.listPage({
      kinds: ["token"],
      limit: 1,
    });
    outputs.push(
      new TextDecoder().decode(
        Uint8Array.fromBase64(nextPage, { alphabet: "base64url" }),
      ),
    );

    await using revoked = createClient({
      addrs,
      tls: { ca: tls.ca },
      token: fileToken,
    });
    await assert.rejects(revoked.access.listPage(), {
      code: "unauthenticated",
    });
    await using shop = createClient({ addrs, tls: { ca: tls.ca }, token });
    const own = await Array.fromAsync(
      shop.access.list({ subject: "shop", kinds: ["password"] }),
    );
    assert.equal(own.length, 2);
    await assert.rejects(
      shop.access.setPassword({ subject: "root", password: PASSWORD }),
      { code: "permission_denied" },
    );
    for (
      const command of [
        "doctor",
        "status",
        "doctor history",
        "users list",
        "access export",
      ]
    ) {
      const { stdout, stderr } = await workspace.run([
        ...command.split(" "),
        "--json",
        ...agent.address,
      ]);
      assert.notEqual(stdout, "", stderr);
      outputs.push(stdout, stderr);
    }
    await agent.stop("SIGTERM");

    const audit = Deno.readTextFileSync(auditFile);
    assert.match(
      audit,
      /"created allow shop produce:orders".*"subject":"root"/,
    );
    assert.match(audit, /"removed token root \w{12} revoked"/);
    const traces = JSON.stringify(
      spans.map((
        { name, status, attributes },
      ) => [name, status, ...attributes]),
    );
    assert.match(traces, /Access\/Change/);
    const tokens = [token, fileToken, secret];
    const fragments = [
      PASSWORD.slice(0, 8),
      ...[
        ...tokens,
        ...tokens.map(hashToken),
        salt,
        storedKey,
        serverKey,
        scram.storedKey.toHex(),
      ].map((text) => text.slice(0, 20)),
    ];
    const lines = [...outputs, audit, agent.log, traces].join("\n").split("\n");
    assert.deepEqual(
      lines.filter((line) => fragments.some((text) => line.includes(text))),
      [],
    );
  }));

Deno.test("access recover gives a working credential after root is revoked and deleted", () =>
  Workspace.use(async (workspace) => {
    const agent = await workspace.agent();
    const run = async (line: string, code = 0, env = {}) => {
      const result = await workspace.run(
        [...line.split(" "), ...agent.address],
        { env },
      );
      assert.equal(result.code, code, result.stderr);
      return result;
    };
    const tls = workspace.readCredentials();
    await using old = createClient({ addrs: [agent.address[1]], tls });
    const subject = "root";
    const keyId = computeKeyId(new X509Certificate(tls.cert).raw);
    const entry = { kind: "certificate", subject, keyId };
    await assert.rejects(old.access.remove(entry), /lock itself out/);
    // Under the quota, most of these requests would time out.
    await old.access.put({
      kind: "quota",
      subject,
      resource: "requests",
      max: 1,
    });
    await Promise.all(Array.from({ length: 60 }, () => old.access.change([])));
    await old.access.change([
      { operation: "remove", entry },
      { operation: "put", entry: { kind: "user", subject, state: "deleted" } },
    ], { force: true });
    await run("access recover --dry-run");
    await run("produce x", 1);
    await run("access recover");
    await run("produce x");
    await assert.rejects(old.access.listPage(), { code: "unauthenticated" });

    for (const name of ["ca-key", "root-client", "root-client-key"]) {
      Deno.removeSync(workspace.path(`config/${name}.pem`));
    }
    const { stdout } = await run("access recover rescue");
    await run("access grant shop all:*", 0, {
      PROGLOG_AUTH_TOKEN: stdout.trim(),
    });
    await agent.untilLogged("created user rescue");
    assert.match(agent.log, /Access\.Recover.*created user rescue/);
    Deno.removeSync(workspace.path("config/peer-key.pem"));
    assert.match((await run("access recover", 1)).stderr, /has neither/);
  }));
