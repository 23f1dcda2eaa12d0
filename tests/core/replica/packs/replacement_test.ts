/** Tests the replacement of a published manifest whose new packs are lost. */
import assert from "node:assert/strict";
import { offset } from "../../../../core/ids.ts";
import type { WorldNode } from "../support/replica_world.ts";
import {
  addLog,
  createCluster,
  locate,
  packAll,
  requestErasure,
  transferTo,
} from "./pack_world.ts";

/**
 * Returns a cluster in which `lagCount` followers have missed a job. That job has
 * rewritten the pack `old`, and its new packs are lost.
 */
async function createWithLostJob(lagCount: number, limits = {}) {
  const cluster = await createCluster(["a", "b", "c"], limits);
  const { world, bucket, time } = cluster;
  await cluster.enable();
  const log = await addLog(cluster, "log", 30);
  const kept = await addLog(cluster, "kept", 30);
  await cluster.produce(20);
  const leader = await packAll(cluster);
  const old = locate(leader, 0, log.id);
  const lagging = world.getFollowers(leader).slice(0, lagCount);
  const oldKeys = new Set(bucket.keys());
  for (const { id } of lagging) bucket.unreachableFrom.add(id);
  await time.settled(leader.replica.trim(offset(1), log.id));
  await cluster.produce(10);
  await requestErasure(cluster);
  await time.run(5_000);
  const newKeys = bucket.keys().filter((key) => !oldKeys.has(key));
  const lose = (folder: string) =>
    newKeys.filter((key) => key.includes(folder)).forEach((key) =>
      bucket.objects.delete(key)
    );
  lose("/packs/");
  bucket.unreachableFrom.clear();
  const checkRecords = async ({ replica }: WorldNode) => {
    assert.deepEqual(await world.readValues(replica), cluster.values);
    assert.deepEqual(
      await world.readValues(replica.log(log.id)),
      log.values.slice(1),
    );
    assert.deepEqual(await world.readValues(replica.log(kept.id)), kept.values);
  };
  const { name } = leader.replica.sections.storage.published;
  return { cluster, leader, next: lagging[0]!, old, name, lose, checkRecords };
}

for (const [lagCount, partBytes] of [[1, 64_000], [2, 64_000], [1, 20]]) {
  Deno.test(`a leader that has the records replaces a manifest that ${3 - lagCount} of 3 have installed, with parts of ${partBytes} bytes`, async () => {
    const { cluster, leader, next, old, name, checkRecords } =
      await createWithLostJob(lagCount, { partBytes });
    await using _ = cluster;
    await cluster.time.run(20_000);
    const command = new RegExp(
      `"proglog cluster transfer-leader --to ${next.id}"`,
    );
    assert.match(`${next.replica.packStatus.lastError}`, command);
    await assert.rejects(
      cluster.time.settled(leader.replica.acceptLoss({ dryRun: false })),
      {
        code: "conflict",
        message: /transfer-leader --to/,
      },
    );
    await transferTo(cluster, next);
    await cluster.time.until(() => next.replica.manifest.name > name);
    // A sweep may still delete what the replaced manifest did not list.
    cluster.bucket.objects.delete(old.key);
    await packAll(cluster);
    for (const node of cluster.world.nodes.values()) {
      await checkRecords(node);
      const { lastError, damagedPacks, isCurrent } = node.replica.packStatus;
      assert.deepEqual(
        [lastError, damagedPacks, isCurrent],
        [undefined, [], true],
      );
    }
  });
}

Deno.test("a leader whose own pack has been swept replaces nothing, and transfers leadership", async () => {
  const { cluster, next, old, name } = await createWithLostJob(1);
  await using _ = cluster;
  cluster.bucket.objects.delete(old.key);
  await transferTo(cluster, next);
  await cluster.time.until(() =>
    /its own pack/.test(`${next.replica.packStatus.lastError}`)
  );
  await cluster.time.run(20_000);
  assert.equal(next.replica.packStatus.counters.jobs.size, 0);
  assert.ok((await cluster.leader()).replica.manifest.name >= name);
});

/** Loses the published manifest too, and stops its author after a transfer. */
async function loseManifest({ cluster, leader, next, lose }) {
  const { world, bucket } = cluster;
  const others = world.getFollowers(leader);
  // No node may fetch the manifest from a peer, or remember it.
  for (const { id } of others) await world.stop(id);
  await world.stop(leader.id);
  lose("/manifests/");
  for (const { id } of others) {
    const replica = await cluster.open(id);
    replica.receiveRepair = () => {};
    bucket.unreachableFrom.add(id);
  }
  cluster.ids = others.map(({ id }) => id);
  if (await cluster.leader() !== next) await transferTo(cluster, next);
  bucket.unreachableFrom.clear();
  await cluster.time.run(60_000);
}

Deno.test("a leader replaces a lost manifest that no majority has installed", async () => {
  const setup = await createWithLostJob(2);
  await using cluster = setup.cluster;
  await loseManifest(setup);
  assert.ok(setup.next.replica.manifest.name > setup.name);
  for (const id of cluster.ids) {
    await setup.checkRecords(cluster.world.node(id));
  }
});

Deno.test("a leader transfers leadership if a majority may have installed a lost manifest", async () => {
  const setup = await createWithLostJob(1);
  await using cluster = setup.cluster;
  await loseManifest(setup);
  const { replica } = await cluster.leader();
  assert.notEqual(replica, setup.next.replica);
  assert.equal(setup.next.replica.packStatus.counters.jobs.size, 0);
  const { term, lastIndex } = replica.status();
  await cluster.produce(40);
  await requestErasure(cluster);
  await cluster.time.run(60_000);
  assert.ok(replica.manifest.index > lastIndex);
  assert.equal(replica.status().term, term);
});

Deno.test("a leader does not replace a lost manifest that has replaced a pack that is gone", async () => {
  const setup = await createWithLostJob(2);
  await using cluster = setup.cluster;
  cluster.bucket.objects.delete(setup.old.key);
  await loseManifest(setup);
  const { sections, packStatus, isLeader } = setup.next.replica;
  assert.equal(sections.storage.published.name, setup.name);
  assert.match(`${packStatus.lastError}`, /its own pack .* is missing/);
  assert.ok(isLeader, "no running voter has a later manifest");
});

Deno.test("a node fetches a manifest from a peer if the archived copy is damaged", async () => {
  await using cluster = await createCluster(["a", "b", "c"]);
  const { world, bucket, time } = cluster;
  await cluster.enable();
  await cluster.produce(20);
  const leader = await packAll(cluster);
  const [follower] = world.getFollowers(leader);
  bucket.inject = ({ key, client }) => {
    if (client === follower.id && key.includes("/manifests/")) {
      bucket.objects.get(key)?.fill(0, -4);
    }
    return undefined;
  };
  await cluster.produce(20);
  await requestErasure(cluster);
  const { name } = leader.replica.manifest;
  await time.until(() => follower.replica.manifest.name > name, 20_000);
  assert.deepEqual(await world.readValues(follower.replica), cluster.values);
});
