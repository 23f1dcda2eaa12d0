// Tests parsing config files.

import assert from "node:assert/strict";
import { isProglogError } from "../../../core/errors.ts";
import {
  parseConfig,
  readConfigFile,
} from "../../../net/settings/config_file.ts";

Deno.test("parseConfig() reads YAML and JSON", () => {
  const expected = new Map<string, unknown>([
    ["a", 1],
    ["b", true],
    ["c", [
      "x",
      "y",
    ]],
  ]);
  const parseValues = (text: string) => parseConfig(text, "f").values;
  assert.deepEqual(parseValues("a: 1\nb: true\nc: [x, y]\n"), expected);
  assert.deepEqual(parseValues('{"a":1,"b":true,"c":["x","y"]}'), expected);
  assert.deepEqual(parseValues(""), new Map());
  assert.deepEqual(parseValues("a:\n"), new Map());
  const { values, contexts } = parseConfig(
    "context: x\ncontexts:\n  x:\n    as: alice\n",
    "f",
  );
  assert.deepEqual([...values], [["context", "x"]]);
  assert.deepEqual([...contexts.get("x") ?? []], [["as", "alice"]]);
});

Deno.test("parseConfig() reports the file and the problem", () => {
  const rows: [string, string, RegExp][] = [
    ["a repeated key", "a: 1\n'a': 2", /has the key a twice/],
    ["invalid YAML", "a: [", /^The config file f is not valid YAML/],
    ["a list", "- a", /not contain a mapping/],
    ["a scalar", "hello", /not contain a mapping/],
    ["a scalar as a context", "contexts: {x: y}", /keys to values under x/],
    [
      "a nested mapping",
      "a:\n  b: 1",
      /key a: expected a scalar/,
    ],
  ];
  for (const [name, text, message] of rows) {
    assert.throws(
      () => parseConfig(text, "f"),
      (error) =>
        isProglogError(error, "invalid_argument") &&
        message.test(error.message),
      name,
    );
  }
});

Deno.test("readConfigFile() reports a missing file", () => {
  assert.throws(
    () => readConfigFile("/nonexistent/x.yaml"),
    (error) => isProglogError(error, "not_found"),
  );
});

Deno.test("readConfigFile() accepts common editor formats, and keeps numeric-looking names as written", () => {
  const clean =
    "# one agent\nnode-name: log1\nretention-age: 7d\njoin:\n  - a:1\n";
  const rows = {
    clean,
    "CRLF line endings and a byte order mark": `\ufeff${
      clean.replaceAll("\n", "\r\n")
    }`,
    "CR line endings": clean.replaceAll("\n", "\r"),
    "no-break spaces": clean.replaceAll(/(?<=[^#a-z]) |$/gm, "\u00a0"),
  };
  const path = Deno.makeTempFileSync({ suffix: ".yaml" });
  try {
    for (const [name, text] of Object.entries(rows)) {
      Deno.writeTextFileSync(path, text);
      assert.deepEqual(
        [...readConfigFile(path).values],
        [["node-name", "log1"], ["retention-age", "7d"], ["join", ["a:1"]]],
        name,
      );
    }
    Deno.writeTextFileSync(path, "node-name: 01\ncluster-id: 1.10\na: 0x10\n");
    assert.deepEqual([...readConfigFile(path).values.values()].map(String), [
      "01",
      "1.10",
      "0x10",
    ]);
    Deno.writeFileSync(
      path,
      Uint8Array.from("a: 1\nb: Jos\xe9\n", (char) => char.charCodeAt(0)),
    );
    assert.throws(() => readConfigFile(path), /line 2 is not UTF-8/);
  } finally {
    Deno.removeSync(path);
  }
});

Deno.test("parseConfig() keeps context names and list items as written", () => {
  const { values, contexts } = parseConfig(
    "context: 1e3\nlog: [0x1F, 2]\ncontexts:\n  1e3: {}\n  007: {}\n",
    "f",
  );
  assert.deepEqual([...values.values()].map(String), ["1e3", "0x1F,2"]);
  assert.deepEqual([...contexts.keys()], ["1e3", "007"]);
});

Deno.test("parseConfig() explains a value that YAML parses as an alias", () => {
  assert.throws(() => parseConfig("host: *.example.net\n", "f"), {
    name: "ProglogError",
    message: /is not valid YAML: .*alias/,
  });
});
