/**
 * Gives every argument, option and field of every public call a missing, empty, null,
 * misspelt and wrongly shaped value. A call counts as accepted if it tries to connect.
 */
import assert from "node:assert/strict";
import { readdirSync, readFileSync } from "node:fs";
import { OpenJob } from "../../../net/client/job.ts";
import * as api from "../../../net/client/mod.ts";
import { createClock, createScheduler } from "../../../net/os/clock.ts";
import { setWarningHandler } from "../../../net/os/options.ts";
import { createRandom } from "../../../net/os/random.ts";
import { invoke, listCalls, TARGETS } from "./public_calls.mjs";
import { createResumableStore } from "../../../net/client/resumable.ts";

const CALLS = listCalls();
const SOURCE = new URL("../../../net/client/", import.meta.url);

/** The options that accept any value, each with the reason. */
const UNCHECKED_OPTIONS = { trace: "it is internal" };

function createJob(client?: api.ProglogClient) {
  return new OpenJob({ offset: 0n }, {
    sendResult: (job) => job.onConfirmed(),
    transact: (_, { appends }) => client.transact({ appends }),
    onEnd: () => {},
  }).view;
}

function listMethods(object: object): string[] {
  return Object.entries(Object.getOwnPropertyDescriptors(object))
    .filter(([name, { value }]) =>
      typeof value === "function" && name !== "constructor"
    )
    .map(([name]) => name);
}

Deno.test("listCalls() has a row for every public call", () => {
  const source = readdirSync(SOURCE).filter((file) => file.endsWith(".ts"))
    .map((file) => readFileSync(new URL(file, SOURCE), "utf8")).join("");
  const names = listMethods(api).flatMap((name) => {
    if (/^[a-z]/.test(name)) return [name];
    const [body = ""] = source.match(`\nexport class ${name}\\b[^]*?\n}\n`) ??
      [];
    return listMethods(api[name].prototype)
      .filter((method) =>
        !body.match(`@internal\\s+\\*/\\s+(async )?\\*?${method}\\b`)
      )
      .map((method) => `${name}.${method}`);
  }).concat(listMethods(createJob()).map((method) => `Job.${method}`));
  assert.deepEqual(
    Object.keys(CALLS).sort(),
    names.sort(),
    "Update public_calls.mjs",
  );
});

/** Makes a call with a client that cannot connect, and classifies the result. */
async function attempt(call: (context) => unknown) {
  const warnings: string[] = [];
  setWarningHandler((message) => warnings.push(message));
  let hasDialed = false;
  await using client = new api.ProglogClient({
    addresses: ["a:1"],
    dial: () => {
      hasDialed = true;
      return Promise.reject(
        new api.ProglogError("invalid_argument", "no agent"),
      );
    },
    clock: createClock(),
    scheduler: createScheduler(),
    random: createRandom(),
    timeoutMs: 30_000,
  });
  try {
    await call({ api, client, withJob: (use) => use(createJob(client)) });
  } catch (error) {
    const { message } = error;
    if (!api.isProglogError(error)) return { outcome: "crashed", message };
    if (!hasDialed) return { outcome: "refused", message };
  }
  return {
    outcome: warnings.length > 0 ? "warned" : "accepted",
    message: warnings.join(),
  };
}

const REFUSED = ["refused"];
const REPORTED = [...REFUSED, "warned"];
const HANDLED = [...REPORTED, "accepted"];

/** Yields the invalid variants of a value and of its parts, with their allowed outcomes. */
async function* vary(value, path: string, run, deletes: boolean) {
  const isTarget = TARGETS.includes(value) && !path.includes("topics.");
  const forTarget = deletes || /appends|commits/.test(path)
    ? REFUSED
    : REPORTED;
  for (const blank of [undefined, null, "", [], {}]) {
    const isReported = isTarget &&
      (blank !== undefined ||
        (forTarget === REFUSED && !path.endsWith("topic")));
    yield [
      `${path} = ${JSON.stringify(blank)}`,
      () => run(blank),
      !isReported
        ? HANDLED
        : blank === undefined && !deletes
        ? REPORTED
        : forTarget,
    ];
  }
  for (const other of [-1, 0.5, NaN, 2 ** 53 - 1, Infinity, true, "text"]) {
    yield [`${path} = ${other}`, () => run(other), HANDLED];
  }
  for (const shape of [Symbol(), Promise.resolve(value)]) {
    yield [
      `${path} = ${String(shape)}`,
      () => run(shape),
      deletes ? REFUSED : REPORTED,
    ];
  }
  if (Array.isArray(value)) {
    yield* vary(
      value[0],
      `${path}.0`,
      (item) => run(value.with(0, item)),
      deletes,
    );
  }
  if (value?.constructor !== Object || /labels|configs/.test(path)) return;
  // Like those of topics, the settings of groups are validated by the agent.
  if (Object.keys(value).some((key) => key.startsWith("proglog."))) return;
  // The error for a string lists all options, so a new option needs no sample.
  const listed = /an object with (.*?)(, got|$)/.exec(
    (await run("text")).message,
  );
  for (
    const key of new Set([
      ...Object.keys(value),
      ...listed?.[1].split(", ") ?? [],
    ])
  ) {
    if (key in UNCHECKED_OPTIONS) continue;
    const { [key]: field, ...others } = value;
    yield [
      `${path}.${key} misspelt`,
      () => run({ ...others, [key + key.at(-1)]: field ?? 1 }),
      TARGETS.includes([field].flat()[0]) ? forTarget : REPORTED,
    ];
    if (key === "log" && !listed?.[1].includes("topic")) {
      yield [
        `${path}.topic`,
        () => run({ ...others, topic: "t" }),
        forTarget,
      ];
    }
    yield [`${path}.${key} omitted`, () => run(others), HANDLED];
    yield* vary(
      field,
      `${path}.${key}`,
      (item) => run({ ...value, [key]: item }),
      deletes,
    );
  }
}

Deno.test("every public call uses, refuses or warns about each input", async () => {
  const failures: string[] = [];
  for (
    const [name, { args: sample = [], deletes, changes, unchecked }] of Object
      .entries(CALLS)
  ) {
    if (unchecked) continue;
    const run = (list) => attempt((context) => invoke(context, name, list));
    const check = async ([label, variant, allowed]) => {
      const { outcome, message } = await variant();
      if (!allowed.includes(outcome)) {
        failures.push(
          `${name}: ${label} is ${outcome}: ${message}`,
        );
      }
    };
    // The samples must be harmless, but only a call that takes effect is refused.
    const args = sample.map((item) =>
      item?.dryRun ? { ...item, dryRun: false } : item
    );
    await check(["the sample", () => run(args), ["accepted"]]);
    for (const [n, argument] of args.entries()) {
      const replace = (value) => run(args.with(n, value));
      for await (
        const variant of vary(argument, `args.${n}`, replace, deletes)
      ) await check(variant);
    }
    if (!(deletes || changes) || args.at(-1) === "do") continue;
    for (const mode of ["dry_run", { dryRun: true }]) {
      await check(["a surplus mode", () => run([...args, mode]), REFUSED]);
    }
  }
  assert.equal(failures.length, 0, failures.join("\n"));
});

Deno.test("the client recognizes the options of other calls", async () => {
  const before = new Date(1);
  for (
    const [call, expected] of [
      [
        (client) => client.topics.create("t", { partitions: 3 }),
        /^warned.*"partitionCount"/,
      ],
      [
        (client) => client.produce("x", { topic: "t" }),
        /^warned.*client\.topic\(name\)/,
      ],
      [
        (client) => client.produce("x", { expectNextOffset: null }),
        /^warned.*which is null/,
      ],
      [() => api.createClient({ clusterId: "" }), /^refused.*clusterId/],
      [(client) => client.topic("").trim({ before }), /^refused.*topic/],
      [
        (client) => client.topic("t").trim({ before, partition: 1 }),
        /^refused.*"partition"/,
      ],
      [
        (client) => client.trim({ log: "t", partition: 1, before }),
        /^refused.*"partition"/,
      ],
      [
        (client) => client.trim({ log: "t/1", partition: 1, before }),
        /^warned/,
      ],
      [
        (client) => client.groups.delete({ group: "g", idleMs: 1 }),
        /^refused.*"group"/,
      ],
      [
        (client) => client.groups.reset("g", { topic: "t", offset: 0 }),
        /^refused.*"topics"/,
      ],
    ]
  ) {
    const { outcome, message } = await attempt(({ client }) => call(client));
    assert.match(`${outcome}: ${message}`, expected);
  }
});

Deno.test("the resumable store reports the arguments that it cannot use", async () => {
  const fetch = () => Promise.resolve(new Response("denied", { status: 403 }));
  const store = createResumableStore({ url: "http://127.0.0.1:1", fetch });
  const send = (request) => assert.rejects(request, { code: "rejected" });
  for (
    const [call, expected] of [
      [() => createResumableStore({ url: "http://" }), /^refused.*url/],
      [() => send(store.acquire("a", 5_000)), /^warned.*ttlMs/],
      [() => send(store.acquire("a", { ttl_ms: 5_000 })), /^warned.*ttlMs/],
      [() => send(store.finalize("a", "failed")), /^warned.*"failed"/],
      [() => store.read("a", "").next(), /^refused.*signal/],
    ]
  ) {
    const { outcome, message } = await attempt(call);
    assert.match(`${outcome}: ${message}`, expected);
  }
});

Deno.test("a call that deletes nothing accepts an empty name with a warning", async () => {
  const cursor = { log: "", cursor: "c" };
  const queue = { log: "", queue: "q" };
  for (
    const call of [
      (client) => client.cursors.commit({ ...cursor, nextOffset: 1 }),
      (client) =>
        client.cursors.commit({ ...cursor, log: undefined, nextOffset: 1 }),
      (client) => client.queues.retry({ ...queue, offset: 0 }),
      (client) => client.queues.retryJobs({ ...queue, offsets: [0] }),
      (client) => client.queues.requeue(""),
      (client) => client.logs.rename("", "new"),
      (client) => client.trim({ log: "", before: 1, mode: "dry_run" }),
      (client) => client.cursors.delete(cursor, "dry_run"),
      (client) => client.logs.delete("", "dry_run"),
      (client) => client.groups.delete({ prefix: "", idleMs: 1 }, "dry_run"),
      (client) => client.storage.acceptLoss({ log: "", dryRun: true }),
    ]
  ) {
    const { outcome, message } = await attempt(({ client }) => call(client));
    assert.equal(outcome, "warned", `${call}: ${message}`);
  }
});
