/** Tests the warning about files that a command as root leaves unusable by the agent. */
import assert from "node:assert/strict";
import { findOwnerWarning } from "../../../cli/shared/file_owners.ts";

const ROOT = { uid: 0, gid: 0 };
const SERVICE = { uid: 990, gid: 991 };
const PATHS = { directory: "/lib/data", prefixes: ["/a/old", "/a/new"] };

const CASES: [string, object, RegExp | undefined][] = [
  [
    "names the directory and the prefixes if the service owns the parent",
    { "/lib": SERVICE, "/lib/data": ROOT, "/a/old": ROOT, "/a/new": ROOT },
    /`chown -R 990:991 \/lib\/data \/a\/old \/a\/new`/,
  ],
  [
    "omits a missing prefix, and finds the user by the old one",
    { "/lib": ROOT, "/lib/data": ROOT, "/a/old": SERVICE },
    /`chown -R 990:991 \/lib\/data`/,
  ],
  [
    "names only the prefix if the service owns the directory",
    { "/lib": ROOT, "/lib/data": SERVICE, "/a/new": ROOT },
    /`chown -R 990:991 \/a\/new`/,
  ],
  [
    "is silent if the service owns everything",
    { "/lib": ROOT, "/lib/data": SERVICE, "/a/new": SERVICE },
    undefined,
  ],
  [
    "is silent if root owns everything",
    { "/lib": ROOT, "/lib/data": ROOT, "/a/old": ROOT },
    undefined,
  ],
];

for (const [name, owners, expected] of CASES) {
  Deno.test(`findOwnerWarning() ${name}`, () => {
    const warning = findOwnerWarning(PATHS, (path) => owners[path]);
    if (expected === undefined) assert.equal(warning, undefined);
    else assert.match(warning ?? "", expected);
  });
}
