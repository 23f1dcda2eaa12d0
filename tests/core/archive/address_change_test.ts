/** Tests the change of an archive's address to that of a copy. */
import assert from "node:assert/strict";
import { MemoryBucket } from "../../support/memory_store.ts";
import { ADDRESS, ArchiveWorld, CLUSTER } from "./archive_world.ts";

const NEW_ADDRESS = { ...ADDRESS, endpoint: "https://new.test" };

/** Returns a cluster with packs, and a complete copy of its bucket at `NEW_ADDRESS`. */
async function createCopied() {
  const cluster = new ArchiveWorld();
  const { bucket, time, random } = cluster;
  const copy = new MemoryBucket({ scheduler: time, random });
  cluster.getPackOptions = (id) => ({
    openArchive: ({ endpoint }) => (endpoint === "" ? bucket : copy).open(id),
  });
  await cluster.start(["a"]);
  await cluster.enable();
  await cluster.produce(60);
  const { replica } = await cluster.backUp();
  for (const [key, bytes] of bucket.objects) copy.objects.set(key, bytes);
  const verifyCopy = async () => {
    const options = {
      ...cluster.verifyOptions,
      deep: false,
      store: copy.open(),
    };
    return (await time.settled(replica.verifyArchiveCopy(options))).map((
      { key },
    ) => key);
  };
  return { cluster, copy, replica, verifyCopy };
}

Deno.test("verifyArchiveCopy() reports the objects that only the copy lacks", async () => {
  const { copy, verifyCopy, ...created } = await createCopied();
  await using cluster = created.cluster;
  assert.deepEqual(await verifyCopy(), []);
  const pack = copy.keys(`${CLUSTER}/packs/`).at(-1)!;
  copy.objects.set(pack, new Uint8Array(1));
  assert.deepEqual(await verifyCopy(), [pack]);
  copy.objects.delete(pack);
  assert.deepEqual(await verifyCopy(), [pack]);
  cluster.bucket.objects.delete(pack);
  assert.deepEqual(await verifyCopy(), []);
  cluster.bucket.isDown = true;
  assert.deepEqual(await verifyCopy(), [pack]);
});

Deno.test("changeAddress() leaves no published pack at the old address", async () => {
  const { copy, replica, ...created } = await createCopied();
  await using cluster = created.cluster;
  const check = Promise.withResolvers<void>();
  const changing = replica.archiveOwnership.changeAddress(
    NEW_ADDRESS,
    () => check.promise,
  );
  await cluster.produce(60);
  check.resolve();
  await cluster.time.settled(changing);
  await cluster.backUp();
  assert.deepEqual((await cluster.verify({ store: copy.open() })).problems, []);
  await cluster.world.stop("a");
  assert.deepEqual(
    await cluster.world.readValues(await cluster.open("a")),
    cluster.values,
  );
});

Deno.test("changeAddress() keeps the address and resumes packing if the check fails", async () => {
  const { replica, ...created } = await createCopied();
  await using cluster = created.cluster;
  const check = () => Promise.reject(new Error("incomplete"));
  await assert.rejects(
    cluster.time.settled(
      replica.archiveOwnership.changeAddress(NEW_ADDRESS, check),
    ),
    /incomplete/,
  );
  await cluster.produce(60);
  await cluster.backUp();
  assert.deepEqual(await cluster.readRestored(), cluster.values);
});
