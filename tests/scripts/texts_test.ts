/** Tests the transcripts in which tests keep the texts for people. */
import assert from "node:assert/strict";
import { pathToFileURL } from "node:url";
import { replace } from "../cli/support/proglog.ts";
import { type AssertText, openTranscript } from "../support/texts.ts";
import { maskVarying } from "../support/transcript_text.ts";

/** The transcript of a test module in a temporary directory. */
class Fixture {
  readonly #directory = Deno.makeTempDirSync();

  /** Acts as one run of the test module. */
  run(mode: "check" | "update", test: (assertText: AssertText) => void): void {
    using cleanup = new DisposableStack();
    const value = mode === "update" ? "1" : undefined;
    cleanup.defer(replace(Deno.env, "get", () => value));
    test(openTranscript(pathToFileURL(`${this.#directory}/a_test.ts`).href));
  }

  read(): string {
    return Deno.readTextFileSync(`${this.#directory}/a_test.transcript`);
  }

  [Symbol.dispose](): void {
    Deno.removeSync(this.#directory, { recursive: true });
  }
}

Deno.test("openTranscript() accepts the texts that an update has written", () => {
  using fixture = new Fixture();
  const test = (assertText: AssertText): void => {
    assertText("lines", ["a", "", "  b"]);
    assertText("empty", "");
    assertText("padded", "\nc\n\n");
  };
  fixture.run("update", test);
  fixture.run("check", test);
});

Deno.test("openTranscript() fails for a missing or different text, and shows the difference", () => {
  using fixture = new Fixture();
  fixture.run("update", (assertText) => assertText("a", "same\nold"));
  fixture.run("check", (assertText) => {
    assert.throws(
      () => assertText("a", "same\nnew"),
      /\n {2}same\n- old\n\+ new\n/,
    );
    assert.throws(() => assertText("b", ""), /"b" is missing/);
    assert.throws(() => assertText("b", undefined), /no text/);
  });
  assert.equal(fixture.read(), "=== a\nsame\nold\n");
});

Deno.test("openTranscript() keeps the texts of the tests that an update does not run", () => {
  using fixture = new Fixture();
  fixture.run("update", (assertText) => {
    assertText("b", "old");
    assertText("a", "kept");
  });
  fixture.run("update", (assertText) => assertText("b", "new"));
  assert.equal(fixture.read(), "=== a\nkept\n\n=== b\nnew\n");
});

Deno.test("openTranscript() fails in an update if a name has two texts", () => {
  using fixture = new Fixture();
  fixture.run("update", (assertText) => {
    assertText("a", "first");
    assert.throws(() => assertText("a", "second"), /"a" differs/);
  });
});

Deno.test("maskVarying() masks what differs between runs, and keeps counts", () => {
  const path = Deno.makeTempFileSync({ prefix: "proglog_" });
  Deno.removeSync(path);
  assert.equal(
    maskVarying(
      `${path}/a 127.0.0.1:40123 0123abcd4567ef89 2026-01-02T03:04:05Z 1.5 s 2.0 kB 3 records`,
    ),
    "<temporary>/a 127.0.0.1:<port> <id> <time> <duration> <size> 3 records",
  );
});
