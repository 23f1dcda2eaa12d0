/** Runs the commands of docs/monitoring.md, and the example of a console filter. */
import assert from "node:assert/strict";
import { createFilter } from "../../../cli/console/ui/row_filter.ts";
import { Row } from "../../../cli/console/ui/rows.ts";
import { Transcript } from "../../support/transcript.ts";

Deno.test("docs/monitoring.md: the commands print what the page shows", () =>
  Transcript.use("docs/monitoring.md", {
    before: [
      "proglog certs init",
      ...[8400, 8403, 8406].map((
        port,
        index,
      ) => `proglog agent --node-name log${index + 1} --data-dir log${
        index + 1
      } \\
          --rpc-port ${port} --bind-addr 127.0.0.1:${
            port + 1
          } --http-addr none \\
          ${index === 0 ? "" : "--join 127.0.0.1:8401"} &`),
    ],
    eventually: /status|doctor/,
    fails: /doctor/,
  }, async (shell) => {
    await shell.run("status");
    await shell.type("kill %3");
    await shell.run("doctor");
  }));

Deno.test("docs/reference/console.md: the example filter selects records", async () => {
  const page = await Deno.readTextFile(
    new URL("../../../docs/reference/console.md", import.meta.url),
  );
  const [, code] = /`(json\..*?)`/.exec(page)!;
  const filter = createFilter({ search: "", code });
  const matches = (value: string, region: string) =>
    filter(
      new Row(
        {
          key: "",
          value: btoa(value),
          headers: [{ name: "region", value: btoa(region) }],
        },
        { offset: 0, appendTimeMs: 0 },
      ),
    );
  assert.equal(matches('{"total":101}', "eu"), true);
  assert.equal(matches('{"total":101}', "us"), false);
  assert.equal(matches("not JSON", "eu"), false);
});
