// Tests of table layout and word wrapping.

import assert from "node:assert/strict";
import { buildProgram } from "../../../cli/main.ts";
import { formatTable, wrapText } from "../../../cli/text/table.ts";

const ROWS = [
  ["LOG", "OFFSETS", "RECORDS", "SIZE"],
  ["orders", "100 .. 199", "100", "12 MB"],
];

Deno.test("formatTable() drops only as many optional columns as needed to fit", () => {
  const optional = ["OFFSETS", "SIZE"];
  const at = (width: number) =>
    formatTable(ROWS, { width, optional, rightAligned: [2] });
  assert.deepEqual(at(Infinity), [
    "LOG     OFFSETS     RECORDS  SIZE",
    "orders  100 .. 199      100  12 MB",
  ]);
  assert.deepEqual(at(34), at(Infinity));
  assert.deepEqual(at(33), ["LOG     RECORDS  SIZE", "orders      100  12 MB"]);
  assert.deepEqual(at(5), ["LOG     RECORDS", "orders      100"]);
});

Deno.test("formatTable() elides the middle of names if no column can be dropped", () => {
  const rows = [["LOG", "RECORDS"], ["devices/thermostat-1/temperature", "12"]];
  assert.deepEqual(formatTable(rows, { width: 24 }), [
    "LOG              RECORDS",
    "devices…erature  12",
  ]);
});

Deno.test("wrapText() breaks lines at spaces and does not split long words", () => {
  assert.deepEqual(wrapText("a leader of 3", 8), ["a leader", "of 3"]);
  assert.deepEqual(wrapText("see 127.0.0.1:8400", 8), [
    "see",
    "127.0.0.1:8400",
  ]);
  assert.deepEqual(wrapText("", 8), [""]);
});

Deno.test("the help puts descriptions below their terms on a narrow terminal", async () => {
  const program = await buildProgram("topics");
  const trim = program.commands[0].commands.find((it) => it.name() === "trim");
  trim?.configureOutput({ getOutHelpWidth: () => 40 });
  const help = trim?.helpInformation() ?? "";
  assert.match(
    help,
    /^ {2}--dry-run\n {4}show what would change, without\n {4}changing anything$/m,
  );
  const options = help.slice(help.indexOf("Options:"));
  assert.deepEqual(
    options.split("\n").filter((line) => line.length > 40 && !/"/.test(line)),
    [],
  );
});

Deno.test("formatTable() aligns wide and combining characters", () => {
  const rows = [
    ["NODE", "ZONE", "UP"],
    ["東京-1", "港区", "1"],
    ["Zu\u0308rich-1", "a", "2"],
  ];
  assert.deepEqual(formatTable(rows, { rightAligned: [1] }), [
    "NODE      ZONE  UP",
    "東京-1    港区  1",
    "Zu\u0308rich-1     a  2",
  ]);
});
