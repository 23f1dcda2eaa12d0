// Tests extracting errno names from the errors of Deno and Node.

import assert from "node:assert/strict";
import { getSystemCode } from "../../../net/os/system_error.ts";

const ERRORS = {
  "an error that libuv names": [{ code: "ENOENT" }, "x", "ENOENT"],
  "a quota error in Deno": [{}, "Disk quota exceeded (os error 122)", "EDQUOT"],
  "a quota error in Node": [
    { code: "UNKNOWN", errno: -122 },
    "UNKNOWN: unknown error, write",
    "EDQUOT",
  ],
  "an unnamed error number": [{}, "Odd (os error 99)", "errno 99"],
  "an error that is not a system error": [{}, "x is not a function", ""],
} as const;

for (const [name, [properties, message, code]] of Object.entries(ERRORS)) {
  Deno.test(`getSystemCode() handles ${name}`, () => {
    const error = Object.assign(new Error(message), properties);
    assert.equal(getSystemCode(error), code);
  });
}
