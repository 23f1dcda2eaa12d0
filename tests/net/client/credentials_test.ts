// Tests how `createClient` authenticates, and when it uses the environment.

import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import process from "node:process";
import { setTimeout } from "node:timers/promises";
import { initSecurityFiles } from "../../../net/auth/pki.ts";
import { issueToken, revokeTokens } from "../../../net/auth/tokens.ts";
import { createClient } from "../../../net/client/mod.ts";
import {
  agentOptions,
  certificateFiles,
  tlsSecurity,
  withAgent,
} from "../../support/agent_in_process.ts";

/**
 * Runs `test` with the given environment variables, without affecting other
 * threads.
 */
async function withEnvironment(env: object, test: () => Promise<unknown>) {
  const before = process.env;
  process.env = { ...env };
  try {
    await test();
  } finally {
    process.env = before;
  }
}

async function produceWith(options?: object) {
  await using client = createClient(options);
  return await client.produce("x");
}

Deno.test("createClient()", async (t) => {
  const directory = await Deno.makeTempDir({ prefix: "proglog_client_" });
  initSecurityFiles({ directory });
  const tokensFile = `${directory}/tokens`;
  await Deno.writeTextFile(tokensFile, "");
  const [root, previous, nobody] = ["root", "root", "nobody"].map((subject) =>
    issueToken(tokensFile, { subject, untilMs: Date.now() + 3_600_000 })
  );
  const caFile = `${directory}/ca.pem`;
  const security = { ...tlsSecurity(directory), tokensFile };
  await withAgent(agentOptions(directory, security), async ({ address }) => {
    const addrs = [address];
    const env = { PROGLOG_ADDR: address, CONFIG_DIR: directory };

    await t.step("authenticates with a token and only a CA", async () => {
      const ca = await Deno.readFile(caFile);
      await produceWith({ addrs, tls: { ca }, token: `${root}\n` });
      await using client = createClient({
        addrs,
        tls: { caFile },
        token: root,
      });
      await using producer = client.producer();
      await producer.send("y");
      assert.equal((await Array.fromAsync(client.records())).length, 2);
      for (
        const [token, code] of [
          [nobody, "permission_denied"],
          ["wrong", "unauthenticated"],
          [undefined, "invalid_argument"],
          ["a\r\nb", "invalid_argument"],
          ["", "invalid_argument"],
        ]
      ) {
        await assert.rejects(produceWith({ addrs, tls: { caFile }, token }), {
          code,
        });
      }
      await assert.rejects(produceWith({ addrs, tls: { caFile } }), {
        code: "unauthenticated",
      });
    });

    await t.step(
      "continues its streams with a replaced token file",
      async () => {
        const tokenFile = `${directory}/token`;
        await Deno.writeTextFile(tokenFile, `${previous}\n`);
        await using client = createClient({
          addrs,
          tls: { caFile },
          tokenFile,
        });
        await using producer = client.producer();
        const { offset } = await producer.send("before");
        const records = client.records({ offset, follow: true });
        await records.next();
        const next = records.next();
        await using stale = createClient({
          addrs,
          tls: { caFile },
          token: previous,
        });
        await Deno.writeTextFile(tokenFile, root);
        await setTimeout(1_000);
        revokeTokens(
          tokensFile,
          createHash("sha256").update(previous).digest("hex"),
        );
        await assert.rejects(Array.fromAsync(stale.records({ follow: true })), {
          code: "unauthenticated",
        });
        await producer.send("after");
        assert.equal((await next).value.offset, offset + 1);
        await records.return();
      },
    );

    await t.step("refuses a token that it would not send", () => {
      for (
        const options of [
          { token: root },
          { tls: certificateFiles(directory, "root-client"), token: root },
          { tls: { caFile }, token: root, tokenFile: "other" },
        ]
      ) {
        assert.throws(() => createClient({ addrs, ...options }), {
          code: "invalid_argument",
          details: { argument: "token" },
        });
      }
    });

    await t.step("uses the environment if addrs is absent", async () => {
      await withEnvironment(env, async () => {
        await produceWith();
        await produceWith({ timeoutMs: 30_000 });
        await assert.rejects(produceWith({ token: nobody }), {
          code: "permission_denied",
        });
      });
      await withEnvironment(
        { ...env, PROGLOG_CLUSTER_ID: "other" },
        () => assert.rejects(produceWith(), { code: "wrong_cluster" }),
      );
      await withEnvironment(
        { ...env, CONFIG_DIR: `${directory}/none` },
        () =>
          assert.rejects(produceWith(), {
            code: "invalid_argument",
            message: /root-client.pem: it does not exist.*PROGLOG_CONFIG_DIR/,
          }),
      );
    });

    await t.step(
      "ignores the environment if addrs is set, undefined or possibly misspelled",
      () =>
        withEnvironment({ ...env, PROGLOG_CLUSTER_ID: "other" }, async () => {
          await produceWith({ addrs, tls: { caFile }, token: root });
          for (
            const options of [{ addrs: undefined }, { addr: "a" }, { url: 1 }]
          ) {
            assert.throws(() => createClient(options), /addrs/);
          }
        }),
    );
  }).finally(() => Deno.remove(directory, { recursive: true }));
});
