// Tests of the edits to a config file.

import assert from "node:assert/strict";
import { tryLock } from "../../../net/os/file_lock.ts";
import {
  applyContextChange,
  changeContexts,
} from "../../../net/settings/config_writer.ts";

const apply = (text: string, ...changes) =>
  changes.reduce(
    (text, change) => applyContextChange({ path: "config.yaml", text }, change),
    text,
  );
const set = (name: string, key: string, value) => ({
  kind: "set",
  name,
  key,
  value,
});
const unset = (name: string, key: string) => ({ kind: "unset", name, key });
const remove = (name: string) => ({ kind: "remove", name });

const YAML = `# Clusters
node-name:   007
contexts:
    prod:  # Frankfurt
        as: bob # on call
        addr:
        - 'a:1'

# Defaults
timeout: 5s
`;
const DATA = { contexts: { prod: { as: "bob", addr: ["a:1"] } } };
const FILES = {
  "block style": YAML,
  "CRLF and a byte order mark": `\ufeff${YAML.replaceAll("\n", "\r\n")}`,
  "CR": YAML.replaceAll("\n", "\r"),
  "document markers": `---\n${YAML}...\n`,
  "flow style": "contexts:\n  prod: { as: bob, addr: a:1 } # Frankfurt\n",
  "JSON": JSON.stringify(DATA, undefined, 2),
  "JSON on one line": JSON.stringify(DATA),
};

for (const [name, text] of Object.entries(FILES)) {
  Deno.test(`applyContextChange() preserves a file with ${name}`, () => {
    const edited = apply(
      text,
      set("007", "addr", ["[::1]:1", "b:2"]),
      set("prod", "insecure", true),
      { kind: "use", name: "007" },
    );
    assert.equal(
      apply(edited, remove("007"), unset("prod", "insecure"), { kind: "use" }),
      text,
    );
    const changed = apply(
      edited,
      unset("prod", "as"),
      set("prod", "addr", "c:3"),
    );
    assert.doesNotMatch(changed, /bob|a:1/);
    if (name.startsWith("JSON")) {
      assert.deepEqual(JSON.parse(changed).contexts.prod, {
        addr: "c:3",
        insecure: true,
      });
    }
  });
}

Deno.test("applyContextChange() keeps comments, and creates missing mappings", () => {
  const added = "\n  prod:\n    as: eve";
  const cases = [
    [YAML, YAML.replace("bob", "eve")],
    ["", `contexts:${added}\n`],
    ["# empty", `# empty\ncontexts:${added}\n`],
    ["contexts: # none\nas: x", `contexts: # none${added}\nas: x`],
    ["contexts: {}", 'contexts: { "prod": { "as": "eve" } }'],
  ];
  for (const [before, after] of cases) {
    assert.equal(apply(before, set("prod", "as", "eve")), after);
  }
});

Deno.test("applyContextChange() rejects a change that an alias would spread", () => {
  const text = "contexts:\n  a: &a\n    as: bob\n  b: *a\n";
  for (
    const change of [set("a", "as", "eve"), set("b", "log", "x"), remove("a")]
  ) {
    assert.throws(() => apply(text, change), /would affect other settings/);
  }
});

Deno.test("changeContexts() waits for the lock, and keeps a link and the mode", async () => {
  const directory = Deno.makeTempDirSync();
  const [path, link] = [`${directory}/real`, `${directory}/link`];
  try {
    Deno.writeTextFileSync(path, "");
    Deno.chmodSync(path, 0o640);
    Deno.symlinkSync(path, link);
    const lock = tryLock(`${path}.lock`, 0o600);
    const changed = changeContexts(link, () => [{ kind: "use", name: "a" }]);
    await new Promise((resolve) => setTimeout(resolve));
    Deno.writeTextFileSync(path, "as: bob\n");
    lock.release();
    await changed;
    assert.equal(Deno.readTextFileSync(path), "as: bob\ncontext: a\n");
    assert.equal(Deno.statSync(path).mode & 0o777, 0o640);
  } finally {
    Deno.removeSync(directory, { recursive: true });
  }
});
