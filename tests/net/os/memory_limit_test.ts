import assert from "node:assert/strict";
import { findMemoryLimit } from "../../../net/os/memory_limit.ts";

const MACHINE_BYTES = 9_000;
const V1_UNLIMITED = "9223372036854771712";
const V1 = "40 36 0:36 / /v1 rw shared:9 - cgroup cgroup rw,memory";
const V2 = "46 36 0:42 / /v2 rw - cgroup2 cgroup2 rw";

/** The text of /proc/self/cgroup, the mounts, other files, and the expected limit. */
const CASES: Record<
  string,
  [string, string[], Record<string, string>, number?]
> = {
  "no cgroups": ["", [], {}],
  "a container": ["0::/", [V2], { "/v2/memory.max": "500" }, 500],
  "version 2 without a limit": ["0::/a", [V2], { "/v2/a/memory.max": "max" }],
  "a limit above the machine's memory": ["0::/", [V2], {
    "/v2/memory.max": "9001",
  }],
  "the host's namespace": ["0::/docker/a:b", [V2], {
    "/v2/docker/a:b/memory.max": "500",
  }, 500],
  "a lower limit of an ancestor": ["0::/a/b/c", [V2], {
    "/v2/a/memory.max": "500",
    "/v2/a/b/memory.max": "700",
    "/v2/a/b/c/memory.max": "max",
  }, 500],
  "memory.high": ["0::/", [V2], {
    "/v2/memory.max": "700",
    "/v2/memory.high": "500",
  }, 500],
  "a cgroup outside of the namespace": ["0::/../a", [V2], {
    "/v2/memory.max": "500",
  }],
  "an escaped mount point": ["0::/", [V2.replace("/v2", "/v\\0402")], {
    "/v 2/memory.max": "500",
  }, 500],
  "version 1 without a limit": ["4:memory:/", [V1], {
    "/v1/memory.limit_in_bytes": V1_UNLIMITED,
  }],
  "both versions": ["5:cpu:/b\n4:memory:/a\n0::/", [V2, V1], {
    "/v1/a/memory.limit_in_bytes": "500",
  }, 500],
  "a mounted subtree": [
    "4:cpu,memory:/docker/a",
    [V1.replace(" / ", " /docker/a ")],
    { "/v1/memory.limit_in_bytes": "500" },
    500,
  ],
  "the subtree of another cgroup": [
    "4:memory:/ab",
    [V1.replace(" / ", " /a ")],
    { "/v1/memory.limit_in_bytes": "500" },
  ],
  "a hidden ancestor": ["4:memory:/", [V1], {
    "/v1/memory.limit_in_bytes": V1_UNLIMITED,
    "/v1/memory.stat": "rss 1\nhierarchical_memory_limit 500",
  }, 500],
};

for (const [name, [cgroup, mounts, others, bytes]] of Object.entries(CASES)) {
  Deno.test(`findMemoryLimit() handles ${name}`, () => {
    const files = {
      "/proc/self/cgroup": cgroup,
      "/proc/self/mountinfo": mounts.join("\n"),
      ...others,
    };
    assert.deepEqual(
      findMemoryLimit(
        (path) => path in files ? `${files[path]}\n` : "",
        MACHINE_BYTES,
      ),
      bytes
        ? { bytes, source: "cgroup" }
        : { bytes: MACHINE_BYTES, source: "machine" },
    );
  });
}
