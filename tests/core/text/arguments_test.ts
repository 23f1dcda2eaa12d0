/** Tests the run-time validation of arguments to public functions. */

import assert from "node:assert/strict";
import { runInNewContext } from "node:vm";
import {
  milliseconds,
  oneOf,
  optional,
  readOptions,
  text,
  tryToBytes,
  wholeNumber,
} from "../../../core/text/arguments.ts";
import { toNewRecords } from "../../../core/log/record/record_input.ts";

/**
 * Asserts that `call` throws `invalid_argument` with the given message for each
 * value.
 */
const assertInvalid = (
  call: (value: never) => unknown,
  rows: readonly (readonly [unknown, string | RegExp])[],
) => {
  for (const [value, message] of rows) {
    const expected = { code: "invalid_argument", message };
    assert.throws(() => call(value as never), expected, `${message}`);
  }
};

Deno.test("wholeNumber() accepts only non-negative safe integers as numbers, bigints or digits", () => {
  for (const value of [5, 5n, "5"]) assert.equal(wholeNumber(value, "n"), 5);
  assert.equal(wholeNumber("9007199254740991", "n"), 2 ** 53 - 1);
  const max = 2 ** 53 - 1;
  const rows = [
    [-1, "-1"],
    [0.5, "0.5"],
    [NaN, "NaN"],
    [2 ** 53, "9007199254740992"],
    [2n ** 53n, "9007199254740992"],
    ["", ""],
    ["1e3", "1e3"],
    [" 5", " 5"],
    ["earliest", "earliest"],
    [null, "null"],
    [true, "a boolean"],
    [new Date(0), "a Date"],
  ];
  assertInvalid(
    (value) => wholeNumber(value, "offset"),
    rows.map(([value, actual]) => [
      value,
      new RegExp(
        `^Invalid offset: .* 0 to ${max}, got ${RegExp.escape(actual)}$`,
      ),
    ]),
  );
});

Deno.test("milliseconds() rejects negative, non-finite, unsafe and non-numeric values", () => {
  assert.equal(milliseconds(0.5, "t"), 0.5);
  assertInvalid(
    (value) => milliseconds(value, "t"),
    [Infinity, 2 ** 53, -1, NaN, "1000"].map((value) => [
      value,
      /^Invalid t: .* milliseconds/,
    ]),
  );
});

const CHECKS = { log: optional(text), start: optional(oneOf(["a", "b"])) };

Deno.test("readOptions() rejects a wrong value and an argument that is not an object", () => {
  const rule = { call: "read()" };
  assertInvalid(
    (value) => readOptions(value, CHECKS, rule),
    [
      [{ log: 5 }, "Invalid log: expected a string, got a number"],
      [{ start: "c" }, 'Invalid start: expected "a" or "b", got "c"'],
      ["mail", /options: expected an object with log, start, got a string/],
      [["log"], /Invalid options: .*got an array/],
    ],
  );
});

Deno.test("readOptions() treats null and undefined as absent", () => {
  const rule = { call: "read()" };
  for (
    const value of [null, undefined, {
      log: undefined,
      start: null,
    }]
  ) {
    assert.deepEqual(readOptions(value, CHECKS, rule), {
      log: undefined,
      start: undefined,
    });
  }
});

Deno.test("readOptions() refuses an unknown option, and suggests the one that it misspells", () => {
  const rows = [
    ...["lgo", "olg", "Log", "logs", "lg", "_log"].map((name) => [name, "log"]),
    ...["logger", "tag", "constructor", ""].map((name) => [name]),
  ];
  for (const [argument = "", suggestion] of rows) {
    for (const value of ["a", undefined]) {
      assert.throws(
        () => readOptions({ [argument]: value }, CHECKS, { call: "read()" }),
        {
          code: "invalid_argument",
          details: { argument, ...(suggestion && { suggestion }) },
        },
      );
    }
  }
});

Deno.test("readOptions() accepts the fields of a result only beside its marker", () => {
  const context = {
    call: "read()",
    results: [{ marker: "id", fields: ["size"] }],
  };
  assert.equal(
    readOptions({ log: "a", id: 1, size: 2 }, CHECKS, context).log,
    "a",
  );
  for (const value of [{ size: 2 }, { id: 1, strat: "a" }]) {
    assert.throws(() => readOptions(value, CHECKS, context), {
      code: "invalid_argument",
    });
  }
});

Deno.test("tryToBytes() converts strings, buffers and views, and nothing else", () => {
  const data = Uint8Array.of(9, 1, 2, 9);
  const shared = new SharedArrayBuffer(2);
  new Uint8Array(shared).set([1, 2]);
  for (
    const value of [
      "\x01\x02",
      data.subarray(1, 3),
      data.slice(1, 3).buffer,
      new DataView(data.buffer, 1, 2),
      new Uint8ClampedArray([1, 2]),
      new Uint16Array(Uint8Array.of(1, 2).buffer),
      shared,
      runInNewContext("Uint8Array.of(1, 2)"),
      runInNewContext("Uint8Array.of(1, 2).buffer"),
    ]
  ) assert.deepEqual([...tryToBytes(value) ?? []], [1, 2]);
  const detached = new Uint8Array(2);
  structuredClone(detached, { transfer: [detached.buffer] });
  for (
    const value of [
      detached,
      detached.buffer,
      new Blob(["x"]),
      [1, 2],
      { length: 2 },
      5,
      null,
    ]
  ) assert.equal(tryToBytes(value), undefined);
});

Deno.test("toNewRecords() accepts strings and bytes in every field and names an invalid field", () => {
  const read = {
    value: "v",
    key: new DataView(new ArrayBuffer(1)),
    headers: [{ name: "n", value: "h" }],
    timestampMs: "5",
    offset: 3,
    appendTimeMs: 4,
    type: null as never,
  };
  const [record] = toNewRecords(read);
  assert.deepEqual(record, {
    value: Uint8Array.of(118),
    key: Uint8Array.of(0),
    headers: [{ name: "n", value: Uint8Array.of(104) }],
    timestampMs: 5,
  });
  assertInvalid(
    toNewRecords,
    [
      [5, /^Invalid value: .*, got a number$/],
      [{ value: 5 }, /^Invalid value: .*, got a number$/],
      [{ value: null }, /^Invalid value: .*, got null$/],
      [{ a: 1 }, /^Unknown field "a".*"json"/],
      [new Date(), /^Invalid value: .*, got a Date$/],
      [Promise.resolve("x"), /value: .*got a Promise/],
      [{ value: new Blob([]) }, /value: .*got a Blob/],
      [{ value: "x", key: 7 }, /key: .*got a number/],
      [{ value: "x", headers: { a: 1 } }, /headers.*got a number/],
      [
        ["x", { value: "x", headers: [{ name: "a", value: 1 }] }],
        /Invalid records\[1\]\.headers\[0\]\.value: .*got a number/,
      ],
      [{ value: "x", timestampMs: NaN }, /timestampMs: .*got NaN/],
    ],
  );
});
