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

function createJob(client?: api.ProglogClient) {
  return new OpenJob(
    { offset: 0n },
    {
      sendResult: (job) => job.onConfirmed(),
      transact: (_, { appends }) => client.transact({ appends }),
      onEnd: () => {},
    },
  ).view;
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

/** The functions that programs pass to `map`, or call for every record. */
const CALLBACKS = ["decodeJson", "decodeRecords", "RecordBuilder.addValue"];

const REFUSED = ["refused"];
const HANDLED = [...REFUSED, "accepted"];

/** Yields the invalid variants of a value and of its parts, with their allowed outcomes. */
async function* vary(value, path: string, run) {
  const isTarget = TARGETS.includes(value) && !path.includes("topics.");
  for (const blank of [undefined, null, "", [], {}]) {
    // In a filter, undefined selects everything.
    const isFilter = blank === undefined && /list|^groups\./i.test(path);
    yield [
      `${path} = ${JSON.stringify(blank)}`,
      () => run(blank),
      isTarget && !isFilter ? REFUSED : HANDLED,
    ];
  }
  for (const other of [-1, 0.5, NaN, 2 ** 53 - 1, Infinity, true, "text"]) {
    yield [`${path} = ${other}`, () => run(other), HANDLED];
  }
  for (const shape of [Symbol(), Promise.resolve(value)]) {
    yield [
      `${path} = ${String(shape)}`,
      () => run(shape),
      REFUSED,
    ];
  }
  if (Array.isArray(value)) {
    yield* vary(
      value[0],
      `${path}.0`,
      (item) => run(value.with(0, item)),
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
    const { [key]: field, ...others } = value;
    yield [
      `${path}.${key} misspelt`,
      () => run({ ...others, [key + key.at(-1)]: field ?? 1 }),
      REFUSED,
    ];
    if (key === "log" && field !== undefined) {
      const topic = field;
      // Only the producer of one log has an identity.
      delete others.identity;
      yield [`${path}.topic`, () => run({ ...others, topic }), ["accepted"]];
      yield [`${path}.topic too`, () => run({ ...value, topic }), REFUSED];
    }
    yield [`${path}.${key} omitted`, () => run(others), HANDLED];
    yield* vary(
      field,
      `${path}.${key}`,
      (item) => run({ ...value, [key]: item }),
    );
  }
}

Deno.test("every public call uses or refuses each input", async () => {
  const failures: string[] = [];
  for (
    const [name, { args = [], unchecked }] of Object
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
    await check(["the sample", () => run(args), ["accepted"]]);
    for (const [n, argument] of args.entries()) {
      const replace = (value) => run(args.with(n, value));
      for await (
        const variant of vary(argument, `${name}(${n})`, replace)
      ) await check(variant);
    }
    if (CALLBACKS.includes(name)) continue;
    // No call has more than three parameters.
    const surplus = Object.assign(Array.from({ length: 4 }), args, {
      3: "dry_run",
    });
    await check(["a surplus argument", () => run(surplus), REFUSED]);
  }
  assert.equal(failures.length, 0, failures.join("\n"));
});

Deno.test("the resumable store refuses the arguments that it cannot use", async () => {
  const fetch = () => Promise.resolve(new Response("denied", { status: 403 }));
  const store = createResumableStore({ url: "http://127.0.0.1:1", fetch });
  for (
    const [call, expected] of [
      [() => createResumableStore({ url: "http://" }), /^refused.*url/],
      [() => store.acquire("a", 5_000), /^refused.*ttlMs/],
      [() => store.acquire("a", { ttl_ms: 5_000 }), /^refused.*ttlMs/],
      [() => store.finalize("a", "failed"), /^refused.*"failed"/],
      [() => store.read("a", "").next(), /^refused.*signal/],
    ]
  ) {
    const { outcome, message } = await attempt(call);
    assert.match(`${outcome}: ${message}`, expected);
  }
});
