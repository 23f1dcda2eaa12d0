/**
 * Tests of `produce` and `consume` against an in-process agent. Tests that need
 * pipes use a real shell.
 */
import assert from "node:assert/strict";
import { join } from "node:path";
import { agentOptions, withAgent } from "../../../support/agent_in_process.ts";
import { proglog } from "../../support/proglog.ts";
import { openTranscript } from "../../../support/texts.ts";

const assertText = openTranscript(import.meta.url);

const MAIN = join(import.meta.dirname ?? ".", "../../../../cli/main.ts");

async function withAddress(test: (flags: string[]) => Promise<void>) {
  const directory = Deno.makeTempDirSync({ prefix: "proglog_verbs_" });
  const options = agentOptions(directory, { kind: "insecure" });
  await withAgent(
    options,
    ({ address }) => test(["--insecure", "--addr", address]),
  ).finally(() => Deno.removeSync(directory, { recursive: true }));
}

/** Runs a bash command line in which "proglog" refers to this checkout. */
async function shell(
  line: string,
): Promise<{ code: number; out: string; err: string }> {
  const program = `${Deno.execPath()} run -A --no-check ${MAIN}`;
  const { code, stdout, stderr } = await new Deno.Command("bash", {
    args: ["-o", "pipefail", "-c", line.replaceAll("proglog", program)],
  }).output();
  const text = new TextDecoder();
  return { code, out: text.decode(stdout), err: text.decode(stderr) };
}

Deno.test("produce reports the line to resume at when it fails in the middle of its input", () =>
  withAddress(async (flags) => {
    const { code, out, err } = await shell(
      `(seq 3; head -c 3000000 /dev/zero | tr '\\0' x; echo; echo 5) |
        proglog produce ${flags.join(" ")}`,
    );
    assert.equal(code, 1);
    assert.equal(out, "0..2\n");
    assert.match(err, /lines 1 to 3 .*Resume at line 4/);
    assert.match(err, /limit/);
  }));

Deno.test("produce appends all records even if stdout is closed or full", () =>
  withAddress(async (flags) => {
    const to = flags.join(" ");
    const input = "seq 20000 | proglog produce --batch 10";
    assert.deepEqual(await shell(`${input} ${to} | head -1`), {
      code: 0,
      out: "0..9\n",
      err: "",
    });
    const full = await shell(`${input} ${to} > /dev/full`);
    assert.equal(full.code, 1);
    assert.match(full.err, /all records were appended/);
    assert.match(full.err, /Cannot write to stdout/);
    const { out } = await proglog(["consume", "--format", "%o\n", ...flags]);
    assert.equal(out.trimEnd().split("\n").at(-1), "39999");
    // A command that only prints exits when its reader does.
    const read = await shell(`proglog consume --follow ${to} | head -1`);
    assert.deepEqual(read, { code: 0, out: "1\n", err: "" });
  }));

Deno.test("produce rejects compressed input and directories before appending anything", () =>
  withAddress(async (flags) => {
    const to = flags.join(" ");
    const [compressed, directory] = await Promise.all([
      shell(`seq 9 | gzip | proglog produce ${to}`),
      shell(`proglog produce ${to} < /`),
    ]);
    assert.equal(compressed.code, 1);
    assert.match(compressed.err, /gzip: use `zcat FILE \| .* produce .*`\. To/);
    assert.equal(directory.code, 1);
    assert.match(
      directory.err,
      /stdin: .*directory.* a file/,
    );
    const { out } = await proglog(["produce", "first", ...flags]);
    assert.equal(out, "0\n");
  }));

Deno.test("produce counts blank JSON lines in its line numbers", () =>
  withAddress(async (flags) => {
    const { out, err } = await proglog(
      ["produce", "--json-input", ...flags],
      { input: '\ufeff{"value":"a"}\r\n\r\n{"value":"b"}\n\nwhat\n' },
    );
    assert.equal(out, "0..1\n");
    assert.match(err, /lines 1 to 4 .*Resume at line 5/);
  }));

Deno.test("consume keeps a U+FEFF at the start of a header", () =>
  withAddress(async (flags) => {
    const headers = [{ name: "\ufeffname", value: "\ufeffvalue" }];
    const input = JSON.stringify({ value: "v", headers });
    await proglog(["produce", "--json-input", ...flags], { input });
    const json = await proglog(["consume", "--json", ...flags]);
    assert.deepEqual(JSON.parse(json.out).headers, headers);
    const text = await proglog(["consume", "--format", "[%h]", ...flags]);
    assert.equal(text.out, "[\ufeffname=\ufeffvalue]");
  }));

Deno.test("produce appends the lines before invalid JSON and reports them", () =>
  withAddress(async (flags) => {
    const { code, out, err } = await proglog(
      ["produce", "--json-input", ...flags],
      { input: '{"value":"YQ=="}\n{"value":"Yg=="}\nwhat\n' },
    );
    assert.equal(code, 1);
    assert.equal(out, "0..1\n");
    assert.match(err, /lines 1 to 2 .*Resume at line 3/);
  }));

Deno.test("produce resumes at the first line of an indented object that fails", () =>
  withAddress(async (flags) => {
    const { code, out, err } = await proglog(
      ["produce", "--json-input", ...flags],
      { input: '{\n  "value": "paid"\n}\n{\n  "value": 5\n}\n' },
    );
    assert.deepEqual([code, out], [1, "0\n"]);
    assertText("the line at which to resume", err);
  }));

Deno.test("a command warns about an unreachable agent while it retries", async () => {
  const { code, err } = await proglog(
    ["produce", "x", "--insecure", "--addr", "127.0.0.1:1", "--timeout", "2s"],
  );
  assert.equal(code, 1);
  const [warning, failure] = err.trim().split("\n");
  assert.match(warning ?? "", /Cannot connect to 127\.0\.0\.1:1.*Retrying/);
  assert.match(failure ?? "", /Start an agent/);
});

Deno.test("the short options and the help and version commands work", () =>
  withAddress(async (flags) => {
    assert.equal((await proglog(["produce", "a", "b", "c", ...flags])).code, 0);
    const read = await proglog(["consume", "-o", "1", "-n", "1", ...flags]);
    assert.equal(read.out, "b\n");
    const version = await proglog(["version"]);
    assert.deepEqual(await proglog(["-v"]), version);
    assert.match(version.out, /^\d+\.\d+\.\d+\n$/);
    const help = await proglog(["help", "consume"]);
    assert.deepEqual(await proglog(["consume", "--help"]), help);
    assert.match(help.out, /-n, --count/);
  }));

Deno.test("produce supports --file, --header, --key-separator and --delimiter", () =>
  withAddress(async (flags) => {
    const file = await Deno.makeTempFile();
    try {
      await Deno.writeTextFile(file, "two\nlines\n");
      const header = ["--header", "type=text/plain,x"];
      await proglog(["produce", "--file", file, ...header, "v", ...flags]);
      await proglog(
        ["produce", "--key-separator", "::", ...flags],
        { input: "a::b:c\nd" },
      );
      await proglog(["produce", "--delimiter", "\\0", ...flags], {
        input: "e\nf\0g",
      });
    } finally {
      await Deno.remove(file);
    }
    const format = ["--format", "%o %k|%v|%h;", "--since", "1h"];
    const { out } = await proglog(["consume", ...format, ...flags]);
    assert.equal(
      out,
      "0 |v|type=text/plain,x;1 |two\nlines\n|type=text/plain,x;" +
        "2 a|b:c|;3 |d|;4 |e\nf|;5 |g|;",
    );
    const until = ["--until", "2020-01-01"];
    const none = await proglog(["consume", ...until, ...flags]);
    assert.deepEqual(none, { code: 0, out: "", err: "" });
  }));

Deno.test("produce names the default record limit for a line that no agent accepts", () =>
  withAddress(async (flags) => {
    const input = "x".repeat(33 * 1024 * 1024);
    const { code, err } = await proglog(["produce", ...flags], { input });
    assert.equal(code, 1);
    assert.match(err, /by default.* 4193280 bytes/);
  }));
