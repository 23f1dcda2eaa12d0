/** Declares the test that runs a client's suite. */
import assert from "node:assert/strict";
import { kafkaJars } from "../../interop/jvm/maven.ts";
import { namespaces } from "../../interop/programs.ts";
import { allOf } from "../../support/requirements.ts";
import { SUITES } from "./suites.ts";

const MAIN = new URL("main.ts", import.meta.url).pathname;

/** Returns the arguments of `testWith()` for a suite. */
export function suiteTest(client: string) {
  return [
    allOf(namespaces(), kafkaJars(), SUITES[client].install()),
    `every test of ${client} that passes on Kafka passes, or is an intended difference`,
    async () => {
      const { code } = await new Deno.Command("unshare", {
        args: [
          "--net",
          "sh",
          "-c",
          'ip link set lo up && exec "$@"',
          "sh",
          Deno.execPath(),
          "run",
          "-A",
          MAIN,
          client,
        ],
      }).spawn().status;
      assert.equal(code, 0);
    },
  ] as const;
}
