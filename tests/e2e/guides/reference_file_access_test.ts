/** Runs the examples of "File-based access" in docs/reference/access.md. */
import assert from "node:assert/strict";
import { Transcript } from "../../support/transcript.ts";

Deno.test("docs/reference/access.md: the example files and commands work", () =>
  Transcript.use(
    "docs/reference/access.md",
    {
      coveredElsewhere: [
        "user",
        "denial",
        "ownership",
        "recovery",
        "quota",
        "audit",
      ],
    },
    async (shell) => {
      const [issue, agent, revoke] = shell.block("tokens").code.split("\n");
      await shell.type(`proglog certs init && ${issue}`);
      shell.write(
        ".proglog/policy.csv",
        shell.block("policy").code + shell.block("shared").code,
      );
      await shell.type(agent);
      assert.equal(
        await shell.type(
          "proglog produce x && proglog consume --token-file alice.token",
        ),
        "0\nx\n",
      );
      assert.match(
        await shell.type(
          "proglog access explain shop-blue consume:cursor:orders:billing",
        ),
        /is allowed/,
      );
      assert.match(
        await shell.type(shell.block("import").code),
        /token \w+ of alice/,
      );
      assert.match(await shell.type(revoke), /alice/);
    },
  ));
