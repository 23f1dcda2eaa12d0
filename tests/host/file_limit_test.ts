// Tests the detection of the open file limit.

import assert from "node:assert/strict";
import { testWith, tmpfsMounts } from "../support/requirements.ts";

const MODULE = new URL("../../net/os/file_limit.ts", import.meta.url);

testWith(
  tmpfsMounts(),
  "getOpenFileLimit() finds the limit without /proc/self/limits",
  async () => {
    const code =
      `import { getOpenFileLimit } from "${MODULE}"; console.log(getOpenFileLimit());`;
    const script =
      'ulimit -n 777 && mount --bind /dev/null /proc/$$/limits && exec "$@"';
    const { stdout } = await new Deno.Command("unshare", {
      args: [
        "--mount",
        "sh",
        "-c",
        script,
        "sh",
        Deno.execPath(),
        "eval",
        code,
      ],
      env: { NO_COLOR: "1" },
    }).output();
    assert.equal(new TextDecoder().decode(stdout), "777\n");
  },
);
