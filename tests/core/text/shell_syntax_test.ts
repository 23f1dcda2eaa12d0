/** Tests the detection of unprocessed shell syntax in values. */

import assert from "node:assert/strict";
import { findShellSyntax } from "../../../core/text/shell_syntax.ts";

const variables: Record<string, string> = {
  HOME: "/home/u",
  DISK: "/mnt/a",
  LOOP: "$LOOP",
};
const options = {
  env: (name: string) => variables[name],
  comments: "possible",
} as const;

Deno.test("findShellSyntax() reports the problem and the intended value", () => {
  const rows: [string, RegExp, string | undefined][] = [
    ['"/data"', /quotes/, "/data"],
    ["'/my data'", /quotes/, "/my data"],
    ["\u201c/data\u201d", /quotes/, "/data"],
    ["/data ", /trailing whitespace/, "/data"],
    ["/data\r", /a Windows line ending/, "/data"],
    ["log1\rPROGLOG_DATA_DIR=/data", /has several lines/, "log1"],
    ["/data  # the big disk", /trailing comment/, "/data"],
    ["~/x", /"~"/, "/home/u/x"],
    ["${HOME}/x", /has \$\{HOME\},/, "/home/u/x"],
    ["$DISK/x", /has \$DISK,/, "/mnt/a/x"],
    ["node-$(POD_NAME)", /has \$\(POD_NAME\),/, undefined],
    ["$LOOP/x", /has \$LOOP,/, undefined],
    ['"~/x" # mine\r', /a Windows line ending/, "/home/u/x"],
  ];
  for (const [value, problem, intended] of rows) {
    const found = findShellSyntax(value, options);
    assert.match(found?.problem ?? "", problem, value);
    assert.equal(found?.intended, intended, value);
  }
});

Deno.test("findShellSyntax() accepts plausible literal values", () => {
  const values = ["/data", "/my data", "./x", "/mnt/c$/x", "a#b", "log1", "~x"];
  for (const value of values) {
    assert.equal(findShellSyntax(value, options), undefined, value);
  }
  const comments = "impossible";
  assert.equal(
    findShellSyntax("/a #1", { ...options, comments: comments }),
    undefined,
  );
});
