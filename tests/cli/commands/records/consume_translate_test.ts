// Tests of `proglog consume --translate`.

import assert from "node:assert/strict";
import { TestCluster } from "../../support/cluster.ts";

const UPPER = "tr a-z A-Z; echo";
const FAILS_AT_1 = "cat; test $PROGLOG_RECORD_OFFSET != 1";

Deno.test("consume --translate prints the output of a command as the value", async (t) => {
  await using cluster = await TestCluster.start();
  const run = (options: string, command = UPPER) =>
    cluster.run(["consume", ...options.split(" "), "--translate", command]);
  const output = async (options: string, command?: string): Promise<string> => {
    const { code, out, err } = await run(options, command);
    assert.equal(code, 0, err);
    return out;
  };
  await cluster.client.produce([
    { key: "x", value: "a", headers: { h: "v" } },
    { key: "y", value: "b" },
    { key: "x", value: "", tombstone: true },
    { key: "z", value: Uint8Array.of(0, 255) },
    { key: "empty", value: "" },
  ]);

  await t.step("in every format, except for a tombstone", async () => {
    assert.equal(await output("-n 3 --follow"), "A\nB\n<tombstone>\n");
    assert.equal(await output("-n 2 --raw"), "A\nB\n");
    assert.equal(await output("-n 2 --format %o%k%v%h;"), "0xAh=v;1yB;");
    assert.partialDeepStrictEqual(JSON.parse(await output("-n 1 --json")), {
      offset: 0,
      key: "x",
      value: "A",
    });
    assert.equal(
      await output("-o 3 -n 1", "od -An -tx1 | tr -d ' \n'"),
      "00ff\n",
    );
  });

  await t.step("for an empty value, with the record's variables", async () => {
    assert.equal(
      await output("-o 4 --raw", "echo $PROGLOG_RECORD_KEY"),
      "empty\n",
    );
  });

  await t.step("only for the selected records", async () => {
    assert.equal(await output("--key x", FAILS_AT_1), "a\n<tombstone>\n");
    assert.equal(await output("-n 1", FAILS_AT_1), "a\n");
    assert.equal(await output("--until 1h", "false"), "");
  });

  for (
    const options of [
      "--log default",
      "--topic default",
      "--cursor c --ack-every 9",
      "--topic default --group g",
    ]
  ) {
    await t.step(`a failure stops before its record: ${options}`, async () => {
      const { code, out, err } = await run(options, FAILS_AT_1);
      assert.deepEqual([code, out], [1, "a\n"]);
      assert.match(
        err,
        /record at offset 1( of partition 0)?: the command exited with status 1/,
      );
      const resumes = /--cursor|--group/.test(options);
      assert.equal(await output(`${options} -n 1`), resumes ? "B\n" : "A\n");
    });
  }

  await t.step("unusable commands are rejected", async () => {
    assert.equal((await run("-n 1", "")).code, 2);
    assert.equal((await run("--cursor c --exec cat")).code, 2);
    assert.match(
      (await run("-n 1", "yes 2>&-")).err,
      /printed more than 64\.0 MiB/,
    );
  });
});
