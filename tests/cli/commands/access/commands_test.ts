/** Runs the commands that manage access against an agent with TLS. */
import assert from "node:assert/strict";
import { sendBatches } from "../../../../cli/commands/access/apply.ts";
import { hashToken } from "../../../../net/auth/tokens.ts";
import { discoverCluster } from "../../../../net/settings/discover.ts";
import {
  type SecureCluster,
  withSecureCluster,
} from "../../support/secure_cluster.ts";

const FAILS = { code: 1 };
const FILES = {
  "policy.csv":
    "\np, old, default, produce\np, team, default, consume\ng, old, team\np, gone, default, produce\n",
  tokens: ["old", "leaked", "gone"].map((name) =>
    `${hashToken(`secret-${name}`)}, ${name}, 2099-01-01T00:00:00Z\n`
  ).join(""),
};
const withToken = (token: string, code = 0) => ({
  env: { PROGLOG_AUTH_TOKEN: token },
  code,
});

const STEPS: Record<string, (cluster: SecureCluster) => Promise<void>> = {
  async "a dry run creates no user and prints no token"({ expect }) {
    assert.doesNotMatch(
      await expect("users create shop --dry-run", /would add: user shop/),
      /proglog_/,
    );
    await expect("users", /^no users/);
  },

  async "a new user's token works until it is disabled or revoked"({ expect }) {
    const token = await expect(
      "users create shop --grant produce:default",
      /^proglog_\S+\n.*added: user shop/,
    );
    await expect("produce x", /^0/, withToken(token));
    await expect("consume", /shop/, withToken(token, 1));
    await expect("users create shop", /already exists/, FAILS);
    assert.equal(
      await expect("users create shop --if-not-exists", /keeps/),
      "",
    );
    await expect("users disable shop --yes", /user shop disabled/);
    await expect("produce x", /disabled/, withToken(token, 1));
    await expect("users enable shop", /changed/);
    const second = JSON.parse(
      await expect(
        "users token create shop --expires 1h --json",
        /"done":true/,
      ),
    );
    await expect(
      `users token revoke ${second.results[0].entry.id} --yes`,
      /removed: token/,
    );
    await expect("produce x", /token/, withToken(second.token, 1));
    await expect("produce x", /^1/, withToken(token));
    await expect("users token revoke shop --yes", /removed: token/);
    await expect("users token list shop", /revoked.*revoked/s);
    await expect("users token revoke 000000000000", /token/, FAILS);
    await expect("users token create shpo", /does not exist/, FAILS);
    await expect("users delete shpo", /does not exist/, FAILS);
  },

  async "a password comes only from stdin"({ expect }) {
    await expect("users password set shop", /empty/, FAILS);
    await expect("users password set shop", /one line/, {
      input: "a\nb\n",
      ...FAILS,
    });
    await expect("users password set shop", /SHA-256.*SHA-512/s, {
      input: "correct horse\r\n",
    });
    await expect("users list", /shop +enabled +password/);
    await expect("users password remove shop --yes", /removed: password/);
  },

  async "a revocation names the role or file that still allows the action"(
    { expect },
  ) {
    await expect(
      "access roles create staff --grant produce:def*",
      /added: role/,
    );
    await expect("access roles assign staff shop old", /member staff shop/);
    await expect("access deny staff all:* --dry-run", /write role:staff/);
    await expect("access roles", /staff +old, shop/);
    await expect(
      "access revoke shop produce:default --yes",
      /shop still has .*staff/,
    );
    await expect("access deny shop produce:default --yes", /added: deny/);
    await expect("access explain shop produce:default", /is denied/, {
      code: 3,
    });
    assert.doesNotMatch(
      await expect(
        "access revoke shop produce:default --yes",
        /does not contain "allow shop produce:default"/,
        FAILS,
      ),
      /unchanged/,
    );
    await expect(
      "access revoke shop produce:default --denial --yes",
      /removed: deny/,
    );
    await expect("access list role:staff", /allow +role:staff +produce:def\*/);
    await expect("access roles unassign staff shop --yes", /removed/);
    await expect("access roles delete staff --yes", /removed/);
    await expect(
      "access revoke old produce:default --yes",
      /old still has .*policy/,
      FAILS,
    );
    await expect("access quotas set shop bytes=1MB logs=5", /bytes=1000000/);
    await expect("access quotas remove shop bytes --yes", /removed/);
    await expect("access quotas", /LIMIT\nshop +logs +5\n$/);
  },

  async "a recreated user needs a registered certificate, which can be revoked"(
    { expect },
  ) {
    await expect("users create nobody --credential none", /added/);
    await expect("users delete nobody --yes", /removed/);
    await expect(
      "users create nobody --certificate $D/root-client.pem",
      /common name/,
      FAILS,
    );
    await expect(
      "users create nobody --credential none --grant consume:default",
      /added/,
    );
    await expect("consume --as nobody", /users cert add/, FAILS);
    await expect("users cert add nobody", /added: certificate/);
    await expect("consume --as nobody", /^x/);
    await expect("users cert revoke $D/nobody-client.pem --yes", /certificate/);
    await expect("consume --as nobody", /revoked/, FAILS);
    await expect("users cert revoke $D/peer.pem", /rotate-ca/, FAILS);
    await expect("users cert revoke root", /force/, FAILS);
  },

  async "a name selects the certificate that the cluster has registered"(
    { expect, directory },
  ) {
    const issue = async (path?: string) => {
      await expect("certs issue app", /app/);
      if (path === undefined) return;
      await expect("users cert add app", /added/);
      Deno.renameSync(`${directory}/app-client.pem`, `${directory}/${path}`);
      Deno.removeSync(`${directory}/app-client-key.pem`);
    };
    await expect("users cert revoke app", /none is registered/, FAILS);
    await issue("first.pem");
    await issue("second.pem");
    await expect("users cert revoke app", /--key-id: \w{64}, \w{64}/, FAILS);
    await expect("users cert revoke $D/first.pem --yes", /removed/);
    await expect("users cert revoke app --yes", /^removed: certificate/);
    await expect("users cert revoke app", /^(unchanged: .*revoked\n){2}/);
    await issue("third.pem");
    await issue();
    await expect("users cert revoke app --yes", /^(removed: .*\n){2}/);
  },

  async "describe on the cluster allows the commands that read its status"(
    { expect, run },
  ) {
    const token = await expect("users create monitor", /added/);
    await expect(
      "status --check",
      /access grant monitor describe:cluster/,
      withToken(token, 1),
    );
    await expect("access grant monitor describe:cluster", /added/);
    for (
      const line of [
        "status --check",
        "doctor --dir $D",
        "status",
        "cluster usage",
        "cluster members",
        "doctor history",
        "cluster feature-level",
        "backup status",
      ]
    ) {
      const { code, out, err } = await run(line, withToken(token));
      assert.equal(code, (await run(line)).code, `${line}: ${out}${err}`);
      assert.doesNotMatch(out + err, /admin:cluster|describe:cluster/);
    }
    await expect(
      "cluster drain --dry-run",
      /admin:cluster/,
      withToken(token, 1),
    );
  },

  async "an import revives no revoked token or deleted user"({ expect }) {
    await expect(
      "users token revoke leaked --tokens-file $D/tokens --yes",
      /token/,
    );
    await expect("users disable gone --yes", /stored no user/);
    await expect("users delete gone --yes", /removed/);
    await expect("users create gone --credential none", /added/);
    const line =
      "access import --tokens-file $D/tokens --limit *:logs=9 --limit shop:logs=7";
    await expect(
      line,
      /quota \* logs=9.*token \w{12} of old.*skipping "gone".*keeps its quota/s,
    );
    await expect(line, /applied 0 changes/);
    await expect("users show old", /allow old produce:default/);
    await expect(
      "status --check",
      /^healthy.*policy.csv on node .* remove lines \d+, \d+, \d+\n/s,
    );
    await expect(
      "access roles unassign team old --dry-run",
      /old still has consume:default: line \d+ of policy.csv/,
    );
    await expect(
      "access explain default",
      /old +allow +consume.*role:team.*root +allow/s,
    );
    await expect("consume", /^x/, withToken("secret-old"));
    for (const token of ["secret-leaked", "secret-gone"]) {
      await expect("cluster servers", /./, withToken(token, 1));
    }
  },

  async "an exported file is previewed and applied"({ expect, directory }) {
    const write = (text: string) =>
      Deno.writeTextFileSync(`${directory}/rules`, text);
    const exported = await expect("access export", /^proglog-access 1/);
    assert.doesNotMatch(exported, /token|[0-9a-f]{12}/);
    const added = Array.from(
      { length: 1_100 },
      (_, n) => `allow role:r consume:t${n}\n`,
    );
    write(exported.replace(/end\n$/, `role r\n${added.join("")}end`));
    const { revision } = JSON.parse(
      await expect("access apply $D/rules --dry-run --json", /2 requests/),
    );
    await expect("users disable shop --yes", /changed/);
    await expect(
      `access apply $D/rules --expect-revision ${revision}`,
      /has revision/,
      FAILS,
    );
    await expect(
      "access apply $D/rules",
      /applied 1101 changes.*shop stays disabled/s,
    );
    await expect("users enable shop", /changed/);
    write("proglog-access 1\nend");
    await expect("access apply $D/rules", /no rules/, FAILS);
    write(exported);
    await expect("access apply $D/rules --yes", /- role r\napplied 1101/);
    assert.equal(await expect("access export", /end/), exported);
    await expect("users delete shop --yes", /removed/);
    await expect("access apply $D/rules", /"shop" was deleted/, FAILS);
  },

  async "grants-only is previewed, exported and applied"(
    { expect, directory },
  ) {
    const token = await expect(
      "users create reader --grant consume:default",
      /added/,
    );
    const [off, on] = [`${directory}/off`, `${directory}/on`];
    await expect("consume --cursor mine --count 1", /^x/, withToken(token));
    Deno.writeTextFileSync(off, await expect("access export", /end/));
    const loss = /reader loses consume,admin:cursor:default:mine/;
    await expect("access grants-only on --dry-run", loss);
    await expect("access grants-only", /^off/);
    await expect("access grants-only on --yes", /added: setting grants-only/);
    await expect(
      "consume --cursor other --count 1",
      /grant reader consume:cursor:default:other/,
      withToken(token, 1),
    );
    Deno.writeTextFileSync(
      on,
      await expect("access export", /setting grants-only/),
    );
    await expect(`access apply ${off} --yes`, /- setting grants-only/);
    await expect(`access apply ${on} --json --yes`, loss);
    await expect("access grants-only --json", /"is_grants_only":true/);
    await expect("access grants-only off --yes", /removed/);
  },

  async "a concurrent change stops the remaining batches"({ root, expect }) {
    const batches = ["first", "second"].map((
      name,
    ) => [{ operation: "create", entry: { kind: "role", name } }]);
    const change = async (...args) => {
      const result = await root.access.change(...args);
      await root.access.disableUser("old");
      return result;
    };
    const { revision } = await root.access.listPage();
    await assert.rejects(
      sendBatches({ access: { change } }, { batches, revision }),
      /after 1 of 2 changes/,
    );
    assert.doesNotMatch(await expect("access roles", /first/), /second/);
  },

  async "commands that open connections of their own need only a token and the CA"(
    { expect, run, directory, address },
  ) {
    const token = await expect(
      "users create ops --grant all:cluster --grant all:*",
      /added/,
    );
    Deno.mkdirSync(`${directory}/laptop`);
    Deno.copyFileSync(`${directory}/ca.pem`, `${directory}/laptop/ca.pem`);
    const options = {
      env: {
        PROGLOG_AUTH_TOKEN: token,
        PROGLOG_CONFIG_DIR: `${directory}/laptop`,
      },
    };
    for (
      const line of [
        "status",
        "backup $D/b",
        `copy --from ${address}/default --to copied`,
      ]
    ) {
      await expect(line, /./, options);
    }
    assert.match(
      (await run("doctor --dir $D", options)).out,
      /ok +a stock gRPC client/,
    );
    assert.ok(
      !(await expect("config show status", /token-file/, options)).includes(
        token.trim(),
      ),
    );
  },

  async "the command line and the library prefer the credential of a context"(
    { expect, directory, address },
  ) {
    const path = `${directory}/app.token`;
    Deno.writeTextFileSync(path, await expect("users create app", /added/));
    await expect("users", /PROGLOG_AUTH_TOKEN is empty/, {
      ...withToken(""),
      code: 2,
    });
    Deno.writeTextFileSync(
      `${directory}/config.yaml`,
      `token-file: ${path}\naddr: ${address}\ncontexts: { admin: { as: root } }`,
    );
    await expect("users", /app/, FAILS);
    await expect("users --context admin", /USER/);
    for (
      const [PROGLOG_CONTEXT, expected] of [
        ["", { tokenFile: path }],
        ["admin", undefined],
      ]
    ) {
      const env = (name: string) =>
        ({ PROGLOG_CONFIG_DIR: directory, PROGLOG_CONTEXT })[name];
      assert.deepEqual(
        (await discoverCluster({ needs: "certificate", env })).bearer,
        expected,
      );
    }
  },
};

Deno.test("the commands users and access", (t) =>
  withSecureCluster(async (cluster) => {
    for (const [name, step] of Object.entries(STEPS)) {
      await t.step(name, () => step(cluster));
    }
  }, FILES));

Deno.test("users list shows the subjects that are not users, with their source", () =>
  withSecureCluster(async ({ expect }) => {
    await expect("access grant carol consume:orders", /added/);
    await expect("users create shop --grant consume:orders", /added/);
    await expect(
      "users",
      /^OTHER USER +SOURCE\ncarol +grant\nroot +policy.csv\n$/m,
    );
    const { users, others } = JSON.parse(await expect("users --json", /shop/));
    assert.deepEqual(users.map(({ subject }) => subject), ["shop"]);
    assert.deepEqual(others[0], { subject: "carol", source: "grant" });
  }));

Deno.test("users commands describe a subject of the policy file, an enabled user and a dry run", () =>
  withSecureCluster(async ({ expect }) => {
    const absent = /does not exist in the cluster's state/;
    for (const command of ["delete", "enable", "token create"]) {
      await expect(`users ${command} root`, absent, FAILS);
    }
    await expect("users create shop", /added/);
    await expect("users disable shop --yes", /changed/);
    await expect("users enable shop", /changed: user shop enabled/);
    await expect(
      "users token revoke shop --dry-run",
      /^would revoke: token \w+ of shop$/m,
    );
  }));
