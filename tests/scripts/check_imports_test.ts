/** Tests the import and source rules against small temporary source trees. */
import assert from "node:assert/strict";
import { dirname, join } from "node:path";
import {
  checkTree,
  formatViolation,
} from "../../scripts/check/check_imports.ts";
import { checkTls } from "../../scripts/check/tls_rules.ts";

/** Returns the violations in a temporary tree that contains the given files. */
function findViolations(files: Record<string, string>): string[] {
  const root = Deno.makeTempDirSync();
  try {
    for (const [path, text] of Object.entries(files)) {
      Deno.mkdirSync(join(root, dirname(path)), { recursive: true });
      Deno.writeTextFileSync(join(root, path), text);
    }
    return checkTree(root).map(formatViolation);
  } finally {
    Deno.removeSync(root, { recursive: true });
  }
}

interface Row {
  readonly name: string;
  readonly path: string;
  readonly text: string;
  /** The expected violation, or undefined if the file is allowed. */
  readonly violation?: string;
}

const ROWS: readonly Row[] = [
  {
    name: "core imports core",
    path: "core/log/a.ts",
    text: 'import { x } from "../errors.ts";\nimport { y } from "./b.ts";',
  },
  {
    name: "core imports net",
    path: "core/a.ts",
    text: '// first\nimport { x } from "../net/x.ts";',
    violation: "core/a.ts:2 imports ../net/x.ts, which core may not",
  },
  {
    name: "net imports cli",
    path: "net/os/a.ts",
    text: 'import type { X } from "../../cli/x.ts";',
    violation: "net/os/a.ts:1 imports ../../cli/x.ts, which net may not",
  },
  {
    name: "certs imports cli",
    path: "certs/a.ts",
    text: 'import "../cli/main.ts";',
    violation: "certs/a.ts:1 imports ../cli/main.ts, which certs may not",
  },
  {
    name: "the product imports tests",
    path: "cli/a.ts",
    text: 'import "../tests/x.ts";',
    violation: "cli/a.ts:1 imports ../tests/x.ts, which cli may not",
  },
  {
    name: "log imports raft",
    path: "core/log/a.ts",
    text: 'import {\n  x,\n} from "../raft/x.ts";',
    violation: "core/log/a.ts:3 imports ../raft/x.ts, which core/log may not",
  },
  {
    name: "cluster imports log, raft and swim",
    path: "core/cluster/a.ts",
    text:
      'import "../log/x.ts";\nimport "../raft/x.ts";\nexport * from "../swim/x.ts";',
  },
  {
    name: "a part of net dynamically imports another part",
    path: "net/transport/a.ts",
    text: 'const { x } = await import("../rpc/x.ts");',
    violation:
      "net/transport/a.ts:1 imports ../rpc/x.ts, which net/transport may not",
  },
  {
    name: "a part of net imports a type from another part's types.ts",
    path: "net/auth/a.ts",
    text: 'import type { X } from "../gossip/types.ts";',
  },
  {
    name: "a part of net imports a value from another part's types.ts",
    path: "net/auth/a.ts",
    text: 'import { x } from "../gossip/types.ts";',
    violation:
      "net/auth/a.ts:1 imports ../gossip/types.ts, which net/auth may not",
  },
  {
    name: "the agent imports any part of net",
    path: "net/agent/a.ts",
    text:
      'import "../rpc/x.ts";\nimport "../transport/x.ts";\nimport "../auth/x.ts";',
  },
  {
    name: "core imports node",
    path: "core/a.ts",
    text: 'import { x } from "node:fs";',
    violation: "core/a.ts:1 imports node:fs, which core may not",
  },
  {
    name: "core imports a package",
    path: "core/a.ts",
    text: 'export { x } from "npm:casbin@5";',
    violation: "core/a.ts:1 imports npm:casbin@5, which core may not",
  },
  {
    name: "crc32.ts imports node:zlib",
    path: "core/bytes/crc32.ts",
    text: 'export { crc32 } from "node:zlib";',
  },
  {
    name: "crc32.ts imports another node module",
    path: "core/bytes/crc32.ts",
    text: 'export { x } from "node:fs";',
    violation: "core/bytes/crc32.ts:1 imports node:fs, which core may not",
  },
  {
    name: "the allowed file imports a package",
    path: "net/auth/authorizer.ts",
    text: 'import { newEnforcer } from "casbin";',
  },
  {
    name: "another file imports a package",
    path: "net/rpc/a.ts",
    text: 'import { newEnforcer } from "casbin";',
    violation:
      "net/rpc/a.ts:1 imports casbin, which only net/auth/authorizer.ts may",
  },
  {
    name: "a file in the allowed folder imports a package",
    path: "cli/console/ui/a.ts",
    text: 'import { h } from "preact";',
  },
  {
    name: "a file outside the allowed folder imports a package subpath",
    path: "net/client/a.ts",
    text: 'import { x } from "@bufbuild/protobuf/wkt";',
    violation:
      "net/client/a.ts:1 imports @bufbuild/protobuf/wkt, which only net/rpc/ may",
  },
  {
    name: "imports and globals appear only in comments and strings",
    path: "core/a.ts",
    text:
      '/* import "node:fs"; */\n// import "node:fs";\nconst s = `\nDate.now()`;',
  },
  {
    name: "core uses Date",
    path: "core/a.ts",
    text: "function f() {\n  return Date.now();\n}",
    violation: "core/a.ts:2 uses Date, which core may not",
  },
  {
    name: "core uses Math.random",
    path: "core/a.ts",
    text: "const x = Math.random();",
    violation: "core/a.ts:1 uses Math.random, which core may not",
  },
  {
    name:
      "core uses setTimeout after a regular expression that contains quotes",
    path: "core/a.ts",
    text: "const r = /\"'/;\nsetTimeout(f, 1);",
    violation: "core/a.ts:2 uses setTimeout, which core may not",
  },
  {
    name: "core uses console",
    path: "core/a.ts",
    text: "console.log(1);",
    violation: "core/a.ts:1 uses console, which core may not",
  },
  {
    name: "core has properties named like globals",
    path: "core/a.ts",
    text:
      "const y = { process: 1, performance: 2 };\nuse(y.process, this.fetch());",
  },
  {
    name: "net uses Date",
    path: "net/os/a.ts",
    text: "export const now = Date.now();",
  },
  {
    name: "an empty catch",
    path: "net/os/a.ts",
    text: "try {\n  f();\n} catch (error) {\n  // nothing\n}",
    violation: "net/os/a.ts:3 has an empty catch",
  },
  {
    name: "an empty catch of a promise",
    path: "net/os/a.ts",
    text: "f().catch(() => {});",
    violation: "net/os/a.ts:1 has an empty catch",
  },
  {
    name: "a to-do marker",
    path: "cli/a.ts",
    text: `// ${"TO" + "DO"}: later`,
    violation: `cli/a.ts:1 has a ${"TO" + "DO"}`,
  },
];

for (const { name, path, text, violation } of ROWS) {
  Deno.test(`checkTree() ${violation ? "rejects" : "accepts"}: ${name}`, () => {
    const expected = violation === undefined ? [] : [violation];
    assert.deepEqual(findViolations({ [path]: text }), expected);
  });
}

Deno.test("checkTree() allows only one file to import an unlisted package", () => {
  const violations = findViolations({
    "cli/a.ts": 'import x from "cli-progress";',
    "cli/b.ts": 'import x from "cli-progress";',
  });
  assert.deepEqual(violations, [
    "cli/b.ts:1 imports cli-progress, which only cli/a.ts may",
  ]);
});

Deno.test("checkTree() ignores generated code", () => {
  assert.deepEqual(
    findViolations({ "net/rpc/gen/a_pb.ts": 'import "casbin";\n'.repeat(500) }),
    [],
  );
});

Deno.test("checkTree() finds no violations in this repository", () => {
  const root = new URL("../..", import.meta.url).pathname;
  assert.deepEqual(checkTree(root).map(formatViolation), []);
});

Deno.test("checkTree() allows the Deno global only in net/os and scripts", () => {
  const text = "export const x = Deno.hostname();";
  assert.deepEqual(
    findViolations({
      "net/os/a.ts": text,
      "net/auth/a.ts": text,
      "cli/a.ts": text,
      "scripts/a.ts": text,
    }),
    [
      "cli/a.ts:1 uses Deno, which only net/os/ may",
      "net/auth/a.ts:1 uses Deno, which only net/os/ may",
    ],
  );
});

Deno.test("checkTree() reports indirect import cycles, including type-only imports", () => {
  assert.deepEqual(
    findViolations({
      "core/log/a.ts": 'import { b } from "./b.ts";',
      "core/log/b.ts": 'import type { C } from "./c.ts";',
      "core/log/c.ts": 'import { a } from "./a.ts";',
      "core/log/d.ts": 'import { a } from "./a.ts";',
    }),
    [
      "core/log/a.ts:1 is in an import cycle with core/log/b.ts, core/log/c.ts",
    ],
  );
});

Deno.test("checkTree() reports sibling folders that import each other", () => {
  const layered = {
    "core/log/log.ts": 'import { a } from "./read/a.ts";',
    "core/log/entry.ts": "",
    "core/log/read/a.ts": 'import { b } from "../index/deep/b.ts";',
    "core/log/read/c.ts": "",
    "core/log/index/deep/b.ts": 'import { e } from "../../entry.ts";',
  };
  assert.deepEqual(findViolations(layered), []);
  assert.deepEqual(
    findViolations({
      ...layered,
      "core/log/index/d.ts": 'import type { C } from "../read/c.ts";',
    }),
    ["core/log/index/:1 is in an import cycle with core/log/read/"],
  );
});

Deno.test("checkTree() lets only the TLS client open TLS connections", () => {
  const forbidden = [
    'import tls from "node:tls";',
    'import * as tls from "node:tls";',
    'import { connect as dial, TLSSocket } from "node:tls";',
    'const tls = await import("node:tls");',
    'import { request } from "node:https";',
    'import http2 from "node:http2";',
    "new TLSSocket(socket);",
    "await Deno.connectTls(options);",
    "await fetch(url);",
    'import grpc from "@grpc/grpc-js";',
    'import request from "a-new-package";',
  ];
  for (const text of forbidden) {
    const violations = checkTls([{ path: "net/os/a.ts", text }]);
    assert.equal(violations.length, 1, text);
  }
  const allowed = [
    { path: "net/os/a.ts", text: 'import { TLSSocket } from "node:tls";' },
    { path: "net/os/a.ts", text: "await reader.fetch(request);" },
    { path: "net/transport/tls_client.ts", text: forbidden[2] },
  ];
  assert.deepEqual(checkTls(allowed), []);
  assert.equal(findViolations({ "net/os/a.ts": forbidden[0] }).length, 1);
});
