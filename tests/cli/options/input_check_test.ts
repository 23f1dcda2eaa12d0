/** Tests the effect of misread input on a cluster, and the text of the refusals. */
import assert from "node:assert/strict";
import { TestCluster } from "../support/cluster.ts";
import { proglog } from "../support/proglog.ts";

type Row = [line: string, message: RegExp, env?: Record<string, string>];

const toArgs = (line: string): string[] =>
  line.split(" ").map((word) => word === "''" ? "" : word);

Deno.test("InputCheck refuses a log or a cluster that was not named", async () => {
  await using cluster = await TestCluster.start();
  await cluster.client.produce(["keep"]);
  Deno.writeTextFileSync(
    `${cluster.directory}/config.yaml`,
    JSON.stringify({
      addr: cluster.address,
      contexts: {
        here: { addr: cluster.address },
        other: { addr: "127.0.0.1:1" },
      },
    }),
  );
  const rows: Row[] = [
    ["produce lost --log ''", /--log is empty/],
    ["produce lost --log a --log=", /--log is empty/],
    ["topics trim default --before 1 --cluster-id ''", /--cluster-id is empty/],
    ["produce lost --as --log=a", /--as takes the flag --log=a/],
    [
      "topics trim default --before 1 --as --dry-run",
      /--as takes the flag --dry-run/,
    ],
    [
      "topics trim default --before 1 --context other",
      /PROGLOG_ADDR overrides/,
    ],
    ["produce lost", /PROGLOG_LOG is empty/, { PROGLOG_LOG: "" }],
    ["produce lost", /PROGLOG_ADDR is empty/, { PROGLOG_ADDR: "" }],
    ["produce lost", /pass --topic/, { PROGLOG_TOPIC: "a" }],
    ["produce lost", /did you mean PROGLOG_LOG\?/, { PROGLOG_LOGG: "a" }],
    ["topics set '' --retention-age 1ms", /topic.* is empty/],
    ["produce --log '' --key k --tombstone", /--log is empty/],
  ];
  for (const [line, message, env] of rows) {
    const { code, err } = await cluster.run(toArgs(line), env);
    assert.equal(code, 2, line);
    assert.match(err, message);
  }
  assert.deepEqual(await cluster.values("default"), ["keep"]);
  const named = toArgs("produce more --log default --context here");
  assert.partialDeepStrictEqual(await cluster.run(named, { PROGLOG_LOG: "" }), {
    code: 0,
    err: "",
  });
  assert.deepEqual(await cluster.values("default"), ["keep", "more"]);
});

Deno.test("InputCheck refuses input that a command would not apply", async () => {
  await using cluster = await TestCluster.start();
  const refused: Row[] = [
    ["produce a --log ''", /--log is empty/],
    ["produce a --key ''", /--key is empty/],
    ["produce a --key --json", /--key takes the flag --json/],
    ["produce a --log b --log default", /--log "b" conflicts with/],
    ["produce a", /PROGLOG_TOPIC has no effect/, { PROGLOG_TOPIC: "b" }],
    ["produce a", /PROGLOG_TOPIC is empty/, { PROGLOG_TOPIC: "" }],
    ["consume", /PROGLOG_CURSOR is empty/, { PROGLOG_CURSOR: "" }],
    ["produce a", /did you mean PROGLOG_DELAY\?/, { PROGLOG_DELAI: "1h" }],
    ["produce a:1 --key-separator :", /--key-separator has no effect/],
    ["produce a --as alice", /--as has no effect with --insecure/],
    ["produce a", /PROGLOG_AUTH_TOKEN is empty/, {
      PROGLOG_INSECURE: "false",
      PROGLOG_AUTH_TOKEN: "",
    }],
    ["consume --topic a --topic b", /--topic "a" conflicts with --topic "b"/],
    ["topics create a --compact --no-compact", /--compact conflicts with/],
    ["topics set a --label k=1 --label j=1 --label k=2", /"k=1" conflicts/],
    ["topics ls", /"ls" looks like a command.* `proglog topics list`\?/],
    ["topics --json list", /Put the command before the options/],
  ];
  for (const [line, message, env] of refused) {
    const { code, err } = await cluster.run(toArgs(line), env);
    assert.equal(code, 2, `${line}: ${err}`);
    assert.match(err, message, line);
  }
  const applied: Row[] = [
    ["produce c --key=--json", /^$/],
    ["produce d --log default --log default", /^$/],
    ["produce e --log default", /^$/, { PROGLOG_TOPIC: "b" }],
    ["produce f --header a=1 --header a=2", /^$/, { PROGLOG_TIMEOUT: "" }],
    ["produce ''", /^$/],
    ["produce -- --log", /^$/],
    ["produce x -v", /produce did not run/],
    ["topics list ls", /^$/],
    ["topics orders", /^$/],
    ["backup set --archive-keep 0 --yes", /^$/],
  ];
  for (const [line, message, env] of applied) {
    const { code, err } = await cluster.run(toArgs(line), env);
    assert.equal(code, 0, `${line}: ${err}`);
    assert.match(err, message, line);
  }
  assert.deepEqual(
    await cluster.values("default"),
    ["c", "d", "e", "f", "", "--log"],
  );
  const { err } = await proglog(
    toArgs(`produce --key-separator : --insecure --addr ${cluster.address}`),
    { input: "k:1\n\nno key\n" },
  );
  assert.match(err, /^proglog: line 2 lacks the key separator ":".*\n$/);
});

Deno.test("produce refuses the name of a topic as its first value", async () => {
  await using cluster = await TestCluster.start();
  await cluster.create("orders");
  for (const line of ["produce orders hello", "produce orders"]) {
    const { code, err } = await cluster.run(toArgs(line));
    assert.equal(code, 1, line);
    assert.match(err, /use --topic orders/);
  }
  for (const line of ["produce zero orders", "produce -t default orders"]) {
    assert.equal((await cluster.run(toArgs(line))).code, 0, line);
  }
  const values = await cluster.values("default");
  assert.deepEqual(values, ["zero", "orders", "orders"]);
});

Deno.test("produce --header adds to the headers of a JSON record", async () => {
  await using cluster = await TestCluster.start();
  const input = '{"value":"v","headers":{"a":"old","b":"kept"}}';
  await cluster.run(toArgs("produce --json-input --header a=new"), {}, input);
  const { out } = await cluster.run(["consume", "--format", "%h"]);
  assert.equal(out, "b=kept,a=new");
});

Deno.test("a usage error says what was probably meant", async () => {
  const rows: Row[] = [
    ["topics rm a", /unknown command 'rm'.* `proglog topics delete`\?/],
    ["topics add a --partitions 3", /`proglog topics create`\?/],
    ["groups lsit", /`proglog groups list`\?/],
    ["topics --json delete a", /misplaced command 'delete'/],
    ["consume --log --topic a", /--log takes the flag --topic/],
    ["servers", /unknown command.* `proglog cluster servers`\?/],
    ["consume a", /Did you mean --topic a\?/],
    ["topics describe --topic a", /Pass the name as an argument/],
  ];
  for (const [line, message] of rows) {
    const { code, err } = await proglog(toArgs(line));
    assert.equal(code, 2, line);
    assert.match(err, message);
  }
});
