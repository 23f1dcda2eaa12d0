/**
 * Tests of `proglog certs`, of usage errors, and of a closed or full stdout.
 */
import assert from "node:assert/strict";
import { join } from "node:path";
import { createCertificate } from "../../../../certs/x509.ts";
import { proglog as runHere } from "../../support/proglog.ts";

const MAIN = new URL("../../../../cli/main.ts", import.meta.url).pathname;

function proglog(directory: string, ...args: string[]) {
  return runHere(args, { env: { CONFIG_DIR: directory } });
}

function writeExpiredCertificate(path: string, end: Date): void {
  const { certificatePem } = createCertificate({
    commonName: "old",
    use: { kind: "leaf", server: false, client: true },
    hosts: [],
    uris: [],
    notBeforeMs: end.getTime() - 86_400_000,
    notAfterMs: end.getTime(),
  });
  Deno.writeTextFileSync(path, certificatePem);
}

async function withDirectory(run: (directory: string) => Promise<void>) {
  const parent = Deno.makeTempDirSync();
  try {
    await run(join(parent, "config"));
  } finally {
    Deno.removeSync(parent, { recursive: true });
  }
}

Deno.test("certs init creates the files, and overwrites them only with --force", () =>
  withDirectory(async (directory) => {
    const first = await proglog(directory, "certs", "init");
    assert.equal(first.code, 0, first.err);
    assert.match(
      first.out,
      /server\.pem {2}valid until \d{4}-\S+:\d\d(\+00:00|Z)$/m,
    );
    const second = await proglog(directory, "certs", "init");
    assert.equal(second.code, 1);
    assert.equal(second.out, "");
    assert.match(
      second.err,
      /^proglog: .*already exist: ca\.pem, .* --force/,
    );
    const third = await proglog(
      directory,
      "certs",
      "init",
      "--force",
      "--json",
    );
    assert.equal(third.code, 0, third.err);
    assert.equal(JSON.parse(third.out).files.length, 13);
  }));

Deno.test("certs show reports expiring certificates, and certs issue requires the CA key", () =>
  withDirectory(async (directory) => {
    const empty = await proglog(directory, "certs", "show");
    assert.equal(empty.code, 1);
    assert.match(empty.err, /Create certificates with `proglog certs init`/);
    await proglog(directory, "certs", "init", "--validity-days", "10");
    const shown = await proglog(directory, "certs", "show", "--json");
    assert.equal(shown.code, 0);
    assert.equal(JSON.parse(shown.out).certificates.length, 5);
    assert.match(shown.err, /warning: server\.pem expires in 9 days/);
    const old = new Date(Date.now() - 400 * 86_400_000);
    writeExpiredCertificate(join(directory, "old.pem"), old);
    const expired = await proglog(directory, "certs", "show");
    assert.equal(expired.code, 1);
    assert.match(expired.err, /Expired certificates: old\.pem/);
    Deno.removeSync(join(directory, "old.pem"));
    Deno.removeSync(join(directory, "ca-key.pem"));
    const issued = await proglog(directory, "certs", "issue", "alice");
    assert.equal(issued.code, 1);
    assert.match(issued.err, /^proglog: Cannot read .*ca-key\.pem/);
  }));

Deno.test("usage errors exit 2 and point to the help", () =>
  withDirectory(async (directory) => {
    for (
      const args of [
        ["certs", "issue"],
        ["certs", "issue", "../evil"],
        ["nonsense"],
        ["certs", "init", "--nonsense"],
        ["certs", "init", "--host", "a b"],
        ["completion", "tcsh"],
      ]
    ) {
      const { code, err } = await proglog(directory, ...args);
      assert.equal(code, 2, args.join(" "));
      assert.match(
        err,
        /^proglog: .* See `proglog.* --help`\n$/,
        args.join(" "),
      );
    }
    const { err } = await proglog(directory, "completion", "tcsh");
    assert.match(err, /^proglog: 'tcsh' .* valid shell\. Allowed/);
  }));

Deno.test("the program exits quietly if stdout is closed", () =>
  withDirectory(async (directory) => {
    const child = new Deno.Command(Deno.execPath(), {
      args: ["run", "-A", MAIN, "completion", "bash"],
      env: { CONFIG_DIR: directory, NO_COLOR: "1" },
      stdin: "null",
      stdout: "piped",
      stderr: "piped",
    }).spawn();
    // The pipe is closed long before the program starts writing.
    await child.stdout.cancel();
    const errors = await new Response(child.stderr).text();
    assert.deepEqual(
      { code: (await child.status).code, errors },
      { code: 0, errors: "" },
    );
  }));

Deno.test("a full stdout is reported without a stack trace", () =>
  withDirectory(async (directory) => {
    const command = `"$0" run -A "$1" completion bash > /dev/full`;
    const { code, stderr } = await new Deno.Command("sh", {
      args: ["-c", command, Deno.execPath(), MAIN],
      env: { CONFIG_DIR: directory, NO_COLOR: "1" },
    }).output();
    assert.match(
      new TextDecoder().decode(stderr),
      /^proglog: .* stdout: No space left.*\. Free .*\n$/,
    );
    assert.equal(code, 1);
  }));

Deno.test("certs show lists the certificates of contexts, and invite asks for the CA's key", () =>
  withDirectory(async (directory) => {
    const node = `${directory}-node`;
    await proglog(node, "certs", "init");
    const context = join(directory, "contexts", "ops");
    Deno.mkdirSync(context, { recursive: true });
    const read = (name: string) => Deno.readTextFileSync(join(node, name));
    const files = {
      "ca.pem": read("ca.pem"),
      "client.pem": read("root-client.pem"),
      "keystore.pem": read("root-client-key.pem") + read("root-client.pem"),
    };
    for (const [name, text] of Object.entries(files)) {
      Deno.writeTextFileSync(join(context, name), text);
    }

    const shown = await proglog(directory, "certs", "show", "--json");
    assert.equal(shown.code, 0, shown.err);
    assert.deepEqual(
      JSON.parse(shown.out).certificates.map(({ file }) => file),
      ["ca.pem", "client.pem", "keystore.pem"].map((name) =>
        `contexts/ops/${name}`
      ),
    );
    for (const line of ["invite node 127.0.0.2", "certs renew"]) {
      const { code, err } = await proglog(directory, ...line.split(" "));
      assert.equal(code, 1);
      assert.match(err, /cannot issue certificates.*machine that has ca-key/);
      assert.doesNotMatch(err, /certs init/);
    }
  }));
