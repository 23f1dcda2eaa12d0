/** Tests the text that `proglog groups describe` prints. */
import assert from "node:assert/strict";
import { formatGroupDetails } from "../../../../cli/commands/topics/group_output.ts";
import { TestCluster } from "../../support/cluster.ts";

Deno.test("formatGroupDetails() says how far behind a group is only if that is known", async () => {
  await using cluster = await TestCluster.start();
  await cluster.create("pay", "a", "b");
  await cluster.run(
    "groups reset g --topic pay --to earliest --yes".split(" "),
  );
  const group = await cluster.client.groups.describe("g");
  const formatLag = (ageMinMs: number | undefined): string => {
    const lag = { ...group.lag, ageMs: 9_000, ageMinMs };
    const view = { nowMs: Date.now(), width: Infinity };
    return formatGroupDetails({ ...group, kind: "group", name: "g", lag }, view)
      .find((line) => line.startsWith("lag"))!;
  };
  assert.match(formatLag(undefined), /B, 9 s behind$/);
  assert.match(formatLag(5_000), /B, at least 5 s behind$/);
  assert.match(formatLag(0), /B, age unknown$/);
});
