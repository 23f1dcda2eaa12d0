/** Tests the restore of a topic whose records had been deleted. */
import { withSecureCluster } from "../../support/secure_cluster.ts";

Deno.test("a restore says that an earlier state may have the records of an emptied topic", () =>
  withSecureCluster(async ({ expect }) => {
    await expect("topics create trimmed", /created/);
    await expect("topics create unused", /created/);
    await expect("produce -t trimmed a b", /1/);
    await expect("topics trim trimmed --before latest --yes", /deleted/);
    await expect("backup $D/b.backup", /./);
    const restore = "backup restore $D/b.backup --topic";
    await expect(`${restore} trimmed=a`, /had already deleted its records/);
    await expect(`${restore} unused=b`, /^b: restored, 0 records\n$/);
  }));
