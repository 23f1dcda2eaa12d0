/** Tests the errors for a wrong path or URL of an archive or a backup file. */
import { withSecureCluster } from "../../support/secure_cluster.ts";

const FAILURE = { code: 1 };

Deno.test("backup restore and verify explain a directory that is given as a backup file", () =>
  withSecureCluster(async ({ expect, directory }) => {
    await expect(
      "backup restore $D --topic a=b",
      new RegExp(`it is a directory\\. If .* use file://${directory}\\.$`, "m"),
      FAILURE,
    );
    await expect(
      "backup verify $D",
      /is a directory.* without it/,
      FAILURE,
    );
  }));

Deno.test("backup enable does not claim packs when it rejects another archive", () =>
  withSecureCluster(async ({ expect, directory }) => {
    for (const name of ["a", "b"]) Deno.mkdirSync(`${directory}/${name}`);
    await expect("backup enable --archive file://$D/a", /the archive is/);
    await expect(
      "backup enable --archive file://$D/b",
      /already uses file:.*\/a\./,
      FAILURE,
    );
  }));

Deno.test("backup commands do not call the URL of a file an archive", () =>
  withSecureCluster(async ({ expect }) => {
    await expect("backup take $D/b", /records/);
    for (const command of ["take", "verify"]) {
      await expect(
        `backup ${command} file://$D/b`,
        /backup file: .*URL, not a path/,
        FAILURE,
      );
    }
  }));
