/** Tests the limits of the pools, and compares the manual with them and with the Helm chart. */
import assert from "node:assert/strict";
import { parse } from "yaml";
import { PROPOSAL_BYTES_MAX } from "../../core/limits.ts";
import { computePoolLimits, NodeBudget } from "../../core/node_budget.ts";

const MIB = 2 ** 20;

function readFile(path: string): string {
  return Deno.readTextFileSync(new URL(`../../${path}`, import.meta.url));
}

/** Returns the rows of the table in a section of a page, beginning with its heading. */
function readTable(page: string, section: string): string[][] {
  const text = readFile(page).split(`## ${section}\n`)[1].split("\n#")[0];
  return text.split("\n").filter((line) => /^\| [^-]/.test(line)).map((line) =>
    line.split("|").slice(1, -1).map((cell) => cell.trim())
  );
}

/** Parses "512 MiB", "1Gi" or a number of MiB. */
function parseMib(text: string): number {
  return parseInt(text.replace(",", "")) * (text.includes("Gi") ? 1024 : 1);
}

Deno.test("computePoolLimits() leaves room for the largest batch in any budget", () => {
  const limits = computePoolLimits(1);
  // Kafka batches may already fill a quarter of the proposals.
  assert.ok(limits.proposals * 3 / 4 > PROPOSAL_BYTES_MAX);
  assert.ok(limits.kafka_responses > PROPOSAL_BYTES_MAX);
  assert.ok(limits.rpc_responses / 2 > PROPOSAL_BYTES_MAX);
});

Deno.test("computePoolLimits() returns the limits in the manual", () => {
  const [headings, ...rows] = readTable(
    "docs/reference/nodes.md",
    "Pools",
  );
  for (const column of [1, 2, 3, 4]) {
    const mib = headings[column] === "maximum"
      ? Infinity
      : parseMib(headings[column]);
    assert.deepEqual(
      computePoolLimits(mib * MIB),
      Object.fromEntries(
        rows.map((
          row,
        ) => [row[0].replaceAll("`", ""), parseMib(row[column]) * MIB]),
      ),
    );
  }
});

Deno.test("the sizing table covers the Helm chart's memory, and every peak fits its budget", () => {
  const { requests, limits } =
    parse(readFile("deploy/helm/proglog/values.yaml")).resources;
  const rows = readTable("docs/reference/nodes.md", "Sizing").slice(1);
  const findBudget = (role: string) =>
    parseMib(rows.find(([budget]) => budget.includes(role))[0]);
  assert.equal(findBudget("request"), parseMib(requests.memory));
  assert.equal(findBudget("limit"), parseMib(limits.memory));
  for (const [budget, _share, ...peaks] of rows) {
    assert.ok(Math.max(...peaks.map(parseMib)) < parseMib(budget), budget);
  }
  const chart = new NodeBudget({
    bytes: parseMib(limits.memory) * MIB,
    source: "cgroup",
  });
  assert.equal(chart.scaleCount(1_000), 1_000);
});
