/** Tests the choice of the peer from which a follower copies a file. */
import assert from "node:assert/strict";
import { concatBytes } from "../../../../core/bytes/bytes.ts";
import { PeerFiles } from "../../../../core/replica/packs/peer_files.ts";
import { decodeRepairMessage } from "../../../../core/replica/repair/messages.ts";
import { VirtualTime } from "../../../support/virtual_time.ts";

/** The time within which a copy ends if it waits for no deadline. */
const PROMPT_MS = 3_000;

/**
 * Returns the follower "a". A peer is "up", "empty", "down", or "dying": it then
 * responds to one more request.
 */
function createFollower(peers, leaderId) {
  const time = new VirtualTime();
  const members = Object.keys(peers).map((id) => ({ id, name: id }));
  const status = { id: "a", leaderId, configuration: { members } };
  const sendRepair = (from, message) => {
    if (peers[from] === "down") return;
    if (peers[from] === "dying") peers[from] = "down";
    const response = {
      ...decodeRepairMessage(concatBytes(message)),
      kind: "file_response",
      from,
      state: peers[from] === "empty" ? "not_found" : "found",
      bytes: new TextEncoder().encode(from),
    };
    time.after(1, () => files.receive(response));
  };
  const files = new PeerFiles({
    options: {
      nodeId: "a",
      group: "0",
      clock: time,
      scheduler: time,
      random: { nextU32: () => 1 },
      network: { sendRepair },
    },
    loop: { raft: { status }, leadership: status },
    storage: { limits: { chunkBytes: 100 } },
  });
  /** Returns the peer that supplies a file within a time, if any does. */
  const fetch = async (withinMs = PROMPT_MS) => {
    let source;
    files.fetchManifest("name")
      .then((bytes) => source = new TextDecoder().decode(bytes));
    await time.run(withinMs);
    return source;
  };
  return { time, status, fetch };
}

Deno.test("PeerFiles returns to a leader that lacked only one file", async () => {
  const peers = { b: "empty", c: "up" };
  const { fetch } = createFollower(peers, "b");
  assert.equal(await fetch(), "c");
  Object.assign(peers, { b: "up", c: "dying" });
  assert.equal(await fetch(), "b");
});

Deno.test("PeerFiles avoids an unresponsive leader, but not its successor", async () => {
  const peers = { b: "down", c: "up", d: "up" };
  const { status, fetch } = createFollower(peers, "b");
  assert.equal(await fetch(30_000), "c");
  assert.equal(await fetch(), "c");
  status.leaderId = "d";
  peers.c = "dying";
  assert.equal(await fetch(), "d");
});

Deno.test("PeerFiles stops waiting for a peer when another becomes the leader", async () => {
  const peers = { c: "dying", d: "up" };
  const { time, status, fetch } = createFollower(peers, undefined);
  time.after(100, () => status.leaderId = "d");
  assert.equal(await fetch(), "d");
});
