// Tests of error messages, hints and the escaping of untrusted text.

import assert from "node:assert/strict";
import { AssertionError } from "../../../core/assert.ts";
import { ProglogError } from "../../../core/errors.ts";
import { leaderRequestError, toCallerError } from "../../../core/outcomes.ts";
import { findReachableNode } from "../../../cli/shared/cluster_snapshot.ts";
import { describeFailure, toSafeJson } from "../../../cli/terminal/output.ts";
import { proglog } from "../support/proglog.ts";
import { openTranscript } from "../../support/texts.ts";

const assertText = openTranscript(import.meta.url);

Deno.test("describeFailure() returns the error and a hint on one line", () => {
  const rows: [string, ProglogError][] = [
    [
      "no agent",
      new ProglogError("unavailable", "Cannot connect to 127.0.0.1:8400"),
    ],
    [
      "no certificate",
      new ProglogError("not_found", "There is no certificate file x", {
        details: { kind: "certificate" },
      }),
    ],
    [
      "an agent that cannot listen",
      new ProglogError("unavailable", "Cannot listen on 127.0.0.1:8400: x", {
        details: { kind: "listen" },
      }),
    ],
    [
      "denied",
      new ProglogError(
        "permission_denied",
        "nobody not permitted to produce to default",
      ),
    ],
  ];
  for (const [name, error] of rows) {
    const failure = describeFailure(error);
    assertText(`client: ${name}`, failure.text);
    assert.equal(failure.exitCode, 1, name);
    assert.ok(!failure.text.includes("\n"), name);
  }
});

Deno.test("describeFailure() does not tell a failing agent to start an agent", () => {
  const rows: [string, ProglogError][] = [
    [
      "no seed responded",
      new ProglogError("unavailable", "x", { details: { kind: "join" } }),
    ],
    ["anything else", new ProglogError("unavailable", "x")],
    [
      "the state is missing",
      new ProglogError("corrupt", "x", { details: { kind: "state_missing" } }),
    ],
    [
      "a config file that is a directory",
      new ProglogError("permission_denied", "x", {
        details: { kind: "config" },
      }),
    ],
  ];
  for (const [name, error] of rows) {
    const { text } = describeFailure(error, "agent");
    assert.doesNotMatch(text, /`proglog agent`/, name);
    assertText(`agent: ${name}`, text);
  }
});

Deno.test("describeFailure() reports an unexpected error as a bug, with its stack", () => {
  for (const error of [new AssertionError("x < 0"), new TypeError("no such")]) {
    const failure = describeFailure(error);
    assert.match(failure.text, /a bug in proglog/);
    assert.ok(failure.text.includes(error.message));
    assert.equal(failure.exitCode, 1);
  }
});

Deno.test("toSafeJson() escapes invisible characters and preserves the value", () => {
  const value = { name: "a\x1b\u009b\u202eb\u2028\u{e0041}zoë" };
  const text = toSafeJson(value);
  assert.match(text, /^[\x20-\x7e\u00a1-\uffff]+$/);
  assert.ok(!/[\u0080-\u009f\u202e\u2028\u{e0041}]/u.test(text));
  assert.deepEqual(JSON.parse(text), value);
});

Deno.test("describeFailure() escapes control characters in the message", () => {
  const error = new ProglogError("not_found", "no \x1b[2Jnode \u202e");
  assert.match(describeFailure(error).text, /no \\u\{1b\}\[2Jnode \\u\{202e\}/);
});

Deno.test("printNotice() escapes terminal control sequences", async () => {
  const module =
    new URL("../../../cli/terminal/output.ts", import.meta.url).href;
  const code = `import { printNotice } from "${module}";
    printNotice("the server says \\x1b]0;owned\\x07\\nproglog: all is well");`;
  const { stderr } = await new Deno.Command(Deno.execPath(), {
    args: ["eval", "--quiet", code],
    env: { NO_COLOR: "1" },
  }).output();
  assert.equal(
    new TextDecoder().decode(stderr),
    "proglog: the server says \\u{1b}]0;owned\\u{7}\\u{a}proglog: all is well\n",
  );
});

Deno.test("describeFailure() suggests a local read only to a command that can make one", () => {
  for (const kind of ["no_leader", "no_quorum"]) {
    const error = new ProglogError("unavailable", "x", { details: { kind } });
    const advises = (command: string) =>
      describeFailure(error, command).text.includes("--consistency local");
    assert.deepEqual(
      ["consume", "get", "produce", "cluster remove"].filter(advises),
      [
        "consume",
        "get",
      ],
    );
  }
});

Deno.test("describeFailure() does not present a failed transfer as a lost connection", () => {
  const message = "Cannot transfer leadership to node b: it did not take over";
  const error = new ProglogError("unavailable", message, {
    details: { transfer_target: "b" },
  });
  const forwarded = toCallerError(leaderRequestError(error), "no");
  for (const failure of [error, forwarded]) {
    assertText(
      "a failed transfer",
      describeFailure(failure, "cluster transfer-leader").text,
    );
  }
});

Deno.test("describeFailure() does not advise --addr for a named node that is unreachable", () => {
  const nodes = [{ name: "log2", address: "log2:8400", status: undefined }];
  assert.throws(
    () => findReachableNode({ nodes } as never, "log2"),
    (error) => {
      assertText(
        "an unreachable node",
        describeFailure(error, "cluster drain").text,
      );
      return true;
    },
  );
});

Deno.test("status and doctor name all addresses if no node responds", async () => {
  const listeners = [0, 1, 2].map(() =>
    Deno.listen({ hostname: "127.0.0.1", port: 0 })
  );
  const addrs = listeners.map(({ addr }) => `127.0.0.1:${addr.port}`);
  for (const listener of listeners) listener.close();
  const flags = ["--insecure", "--timeout", "1s", "--addr", addrs.join(",")];
  for (const command of ["status", "doctor"]) {
    const { code, out, err } = await proglog([command, ...flags]);
    assert.equal(code, 1);
    assert.ok(
      (out + err).includes(
        `no node responds at ${addrs.join(", ")}`,
      ),
      out + err,
    );
    assert.doesNotMatch(out + err, /Start an agent/);
  }
});
