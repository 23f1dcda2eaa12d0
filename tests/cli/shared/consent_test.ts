/** Tests that commands without a terminal need --yes exactly if they lose something. */
import { withSecureCluster } from "../support/secure_cluster.ts";

const FAILS = { code: 1 };

Deno.test("a command prints a plan that loses something, and applies it only with --yes", () =>
  withSecureCluster(async ({ expect }) => {
    await expect("topics create orders", /created/);
    await expect("produce --topic orders a b c d", /0/);
    await expect("consume --topic orders --cursor billing --count 1", /a/);
    await expect("users create shop", /added/);
    const pause = "--label proglog.retention-pause=confirmed";
    await expect(`topics set orders ${pause}`, /changed/);
    for (
      const [line, plan] of [
        ["topics release --all", "would release 1 paused partition"],
        ["topics trim orders --before 1", "would delete 1 record"],
        ["groups reset billing --to latest", "would move cursor billing"],
        ["groups delete billing", "would delete cursor billing"],
        ["users disable shop", "would change: user shop"],
        ["topics delete orders", "would delete 3 records"],
      ]
    ) {
      // The same plan appears again only if nothing has changed.
      for (const flags of ["", " --json"]) {
        await expect(line + flags, RegExp(`${plan}[^]*needs --yes`), FAILS);
      }
      await expect(`${line} --yes --json`, /"done":true/);
    }
  }));

Deno.test("a command that loses nothing needs no --yes", () =>
  withSecureCluster(async ({ expect }) => {
    for (const name of ["a", "b"]) await expect(`topics create ${name}`, /./);
    await expect("produce --topic a x", /0/);
    await expect("consume --topic a --cursor c --count 1", /x/);
    await expect("groups reset c --to latest", /not need to move/);
    await expect("groups reset c --to earliest", /^moved/);
    await expect("topics set a b --retention-age 7d", /^changed/);
    await expect("topics delete b", /^deleted/);
  }));

Deno.test("access apply needs --yes to take access away, also with --json", () =>
  withSecureCluster(async ({ expect, directory }) => {
    const apply = (text: string, flags: string, output: RegExp, code = 0) => {
      Deno.writeTextFileSync(
        `${directory}/rules`,
        `proglog-access 1\n${text}end\n`,
      );
      return expect(`access apply $D/rules${flags}`, output, { code });
    };
    await apply("role a\nrole b\n", "", /applied 2 changes/);
    await apply("role a\n", " --json", /- role b\n.*needs --yes/, 1);
    await apply("role a\n", " --yes", /applied 1 change/);
  }));
