/** Tests the format of invitations, and what accepting one may change on a machine. */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import * as fs from "node:fs";
import { join } from "node:path";
import { issueLeaf } from "../../../../certs/issue.ts";
import { agentCommand } from "../../../../cli/commands/agent/agent.ts";
import { joinByInvitation } from "../../../../cli/commands/agent/agent_join.ts";
import {
  encodeInvitation,
  readInvitation,
} from "../../../../cli/commands/invite/invitation.ts";
import { NodeFile } from "../../../../core/node/node_file.ts";
import { DAY_MS } from "../../../../core/timing/time.ts";
import {
  initSecurityFiles,
  planBundle,
  readCa,
} from "../../../../net/auth/pki.ts";
import * as rotation from "../../../../net/auth/rotate_ca.ts";
import { createDisk } from "../../../../net/os/disk.ts";
import { proglog } from "../../support/proglog.ts";

/** A CA in the directory "ca", and an invited machine whose config directory is "new". */
class Site {
  readonly root = Deno.makeTempDirSync();

  constructor() {
    initSecurityFiles({ directory: this.path("ca") });
  }

  path(name: string): string {
    return join(this.root, name);
  }

  read(name: string): string {
    return fs.readFileSync(this.path(name), "utf8");
  }

  /** Returns the names and contents of the invited machine's files. */
  snapshot(): string[] {
    if (!fs.existsSync(this.path("new"))) return [];
    return fs.readdirSync(this.path("new"), { recursive: true }).sort()
      .filter((name) => fs.statSync(this.path(`new/${name}`)).isFile())
      .map((name) => name + this.read(`new/${name}`));
  }

  node(nowMs = Date.now()) {
    const addresses = ["127.0.0.2"];
    const files = planBundle({
      directory: this.path("ca"),
      out: "",
      hosts: addresses,
      nowMs,
    });
    return {
      kind: "node",
      name: "log2",
      clusterId: "a".repeat(32),
      addresses,
      seeds: ["127.0.0.1:8401"],
      files: Object.fromEntries(files.map(({ path, text }) => [path, text])),
    };
  }

  client(name = "shop") {
    const nowMs = Date.now();
    const { certificatePem: cert, keyPem: key } = issueLeaf(
      { name, role: "client", nowMs, notAfterMs: nowMs + DAY_MS },
      readCa(this.path("ca")),
    );
    const addresses = {
      rpcAddresses: ["[::1]:8400"],
      kafkaAddresses: ["[::1]:9092"],
    };
    return {
      kind: "client",
      name,
      ...addresses,
      ca: this.read("ca/ca.pem"),
      cert,
      key,
    };
  }

  async run(...args: string[]): Promise<string> {
    const env = {
      CONFIG_DIR: this.path("new"),
      HOME: this.root,
      XDG_STATE_HOME: this.root,
      // Other agents of this machine must not be found.
      PROGLOG_RUNTIME_DIR: this.path("run"),
    };
    const { code, out, err } = await proglog(args, { env });
    return `${code} ${out}${err}`;
  }

  accept(invitation, ...args: string[]): Promise<string> {
    fs.writeFileSync(this.path("file"), encodeInvitation(invitation));
    return this.run("invite", "accept", this.path("file"), ...args);
  }

  async assertUnchanged(invitation, output: RegExp, ...args: string[]) {
    const before = this.snapshot();
    assert.match(await this.accept(invitation, ...args), output);
    assert.deepEqual(this.snapshot(), before);
  }

  [Symbol.dispose](): void {
    Deno.removeSync(this.root, { recursive: true });
  }
}

Deno.test("--join still accepts a host whose name looks like a file", async () => {
  using site = new Site();
  const configFile = site.path("config.yaml");
  fs.writeFileSync(configFile, "{}");
  for (
    const flags of [
      ["--insecure"],
      ["--server-tls-cert-file", site.path("ca/server.pem")],
    ]
  ) {
    const command = agentCommand();
    command.parseOptions([
      "--join",
      "log.invite,log.txt,log3",
      "--config-file",
      configFile,
      ...flags,
    ]);
    await joinByInvitation(command, { dataDirectory: site.path("data") });
    assert.deepEqual(command.opts().join, [
      "log.invite:8401",
      "log.txt:8401",
      "log3:8401",
    ]);
  }
});

Deno.test("readInvitation() accepts a mailed file, and rejects a damaged one", () => {
  using site = new Site();
  const invitation = site.node();
  const text = encodeInvitation(invitation);
  const read = (contents) => {
    fs.writeFileSync(site.path("file"), contents);
    return readInvitation(site.path("file"));
  };
  for (
    const mailed of [
      `Hello,\r\n${text.replaceAll("\n", "\r\n> ")}\r\nRegards`,
      text.replace(/\s/g, "\u00a0").replaceAll("--", "\u2014"),
      `\ufeff${text}`,
    ]
  ) assert.deepEqual(read(mailed), invitation);
  assert.throws(() => read(Buffer.from(`\ufeff${text}`, "utf16le")), {
    code: "invalid_argument",
    details: { path: site.path("file"), kind: "input_file", line: 1 },
  });
  const edit = (fields) => encodeInvitation({ ...invitation, ...fields });
  for (
    const [damaged, message] of [
      ["", /no invitation/],
      [text.slice(0, 2000), /truncated/],
      [text.slice(0, 2000) + text.slice(2065), /damaged or was edited/],
      [text + text, /several/],
      [edit({ version: 2 }), /Upgrade proglog/],
      [edit({ name: "../x" }), /malformed/],
      [edit({ files: {} }), /malformed/],
    ]
  ) assert.throws(() => read(damaged), message);
});

Deno.test("invite accept installs a node's private files and its seeds", async () => {
  using site = new Site();
  assert.match(await site.accept(site.node()), /^0 .*start the node/s);
  for (const name of ["", "server-key.pem", "peer-key.pem", "gossip.key"]) {
    assert.equal(fs.statSync(site.path(`new/${name}`)).mode & 0o077, 0, name);
  }
  assert.match(
    site.read("new/config.yaml"),
    /node-name: .?log2.*join:.*127.0.0.1:8401/s,
  );
  for (
    const command of [
      "certs renew",
      "certs init",
      "certs issue a",
      "invite node ::1",
    ]
  ) {
    const output = await site.run(...command.split(" "));
    assert.match(output, /^1 .*the machine that has ca-key.pem/);
    assert.doesNotMatch(output, /certs init|--force/);
  }
});

Deno.test("invite accept never replaces another CA", async () => {
  using site = new Site();
  initSecurityFiles({ directory: site.path("new") });
  await site.assertUnchanged(site.node(), /^1 .*another CA/);
  fs.rmSync(site.path("new/ca-key.pem"));
  await site.assertUnchanged(site.node(), /^1 .*another CA/);
  fs.cpSync(site.path("ca"), site.path("new"), { recursive: true });
  await site.assertUnchanged(site.node(), /^1 .*on the invited machine/);
});

Deno.test("invite accept rejects a machine with the data of another cluster", async () => {
  using site = new Site();
  const directory = site.path("proglog");
  const file = await NodeFile.open({
    disk: createDisk(),
    directory,
    random: { nextU32: () => 7 },
  });
  await file.adopt("b".repeat(32));
  file.close();
  await site.assertUnchanged(
    site.node(),
    /^1 .*contains the data of cluster b+/,
  );
});

Deno.test("invite accept renews a node through a CA rotation, and keeps its policy", async () => {
  using site = new Site();
  await site.assertUnchanged(
    site.node(Date.now() - 400 * DAY_MS),
    /^1 .*expired/,
  );
  await site.accept(site.node());
  await site.assertUnchanged(
    site.node(Date.now() - DAY_MS),
    /^0 .*Nothing was replaced/s,
  );
  fs.writeFileSync(site.path("new/policy.csv"), "# local\n");
  for (
    const step of [
      rotation.beginRotation,
      rotation.signWithNextCa,
      rotation.finishRotation,
    ]
  ) {
    step(site.path("ca"));
    const invitation = site.node();
    assert.match(await site.accept(invitation), /^0 .*reloads/s);
    for (const name of ["ca.pem", "peer.pem"]) {
      assert.equal(site.read(`new/${name}`), invitation.files[name]);
    }
  }
  assert.equal(site.read("new/policy.csv"), "# local\n");
});

Deno.test("invite accept adds contexts without replacing another user's or cluster's", async () => {
  using site = new Site();
  using other = new Site();
  assert.match(await site.accept(site.client()), /^0 .*now use it/s);
  const renewed = site.client();
  assert.match(await site.accept(renewed), /^0 .*now use it/s);
  assert.equal(site.read("new/contexts/shop/client.pem"), renewed.cert);
  await site.assertUnchanged(other.client(), /^1 .*another user or CA/);
  await site.assertUnchanged(
    site.client("bob"),
    /^1 .*another user/,
    "--name",
    "shop",
  );
  await site.assertUnchanged(
    { ...site.client(), rpcAddresses: ["[::1]:1"] },
    /^1 .*other addresses/,
  );
  assert.match(
    await site.accept(other.client(), "--name", "test"),
    /^0 .*--context test/s,
  );
  assert.match(await site.run("config", "context", "list"), /shop \*/);
});
