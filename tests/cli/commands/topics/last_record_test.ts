/** Tests the column LAST RECORD of topics that a restore has written. */
import { withSecureCluster } from "../../support/secure_cluster.ts";

Deno.test("topics and status label the time of a restored last record", () =>
  withSecureCluster(async ({ expect }) => {
    await expect("topics create orders -p 2", /created/);
    await expect("produce -t orders -p 0 a", /0/);
    await expect("produce -t orders -p 1 b", /0/);
    await expect("backup take $D/b.backup", /records/);
    await expect("backup restore $D/b.backup --topic orders=old", /restored/);
    for (const listing of ["topics", "status"]) {
      await expect(listing, /^old .* restored \d+ s ago$/m);
      await expect(listing, /^orders .*B +\d+ s ago$/m);
    }
    await expect("produce -t old -p 1 c", /1/);
    await expect("topics", /^old .*B +\d+ s ago$/m);
    await expect(
      "topics describe old",
      /^0 .* restored \d+ s ago\n1 .*B +\d+ s ago$/m,
    );
  }));
