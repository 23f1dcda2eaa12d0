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

Deno.test("a restore keeps the number of records that a cursor has lost", () =>
  withSecureCluster(async ({ expect }) => {
    await expect("topics create t", /created/);
    await expect("produce -t t a b c d", /3/);
    await expect("consume -t t --cursor c -n 1", /a/);
    await expect("topics trim t --before 3 --yes", /deleted/);
    await expect("groups -t t", /2 lost/);
    await expect("backup $D/b.backup", /./);
    await expect("backup restore $D/b.backup --topic t=copy", /restored/);
    await expect("groups -t copy", /2 lost/);
    await expect("consume -t copy --cursor c -n 1", /^d$/m);
  }));
