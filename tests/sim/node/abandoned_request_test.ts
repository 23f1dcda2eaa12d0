/**
 * Scripted scenarios in which a client abandons a delayed request and closes its
 * connection. The request must not undo what the client does afterwards.
 */
import assert from "node:assert/strict";
import {
  CREATE_TOPICS,
  DELETE_TOPICS,
} from "../../../net/protocol/kafka/messages/topics.ts";
import { PROTOCOL_HTTP1 } from "../../../net/transport/types.ts";
import { KafkaClient } from "../../support/kafka_client.ts";
import {
  runFor,
  runUntilSettled,
  SETTLE_MS,
  startCluster,
} from "./scenario.ts";
import { KAFKA_PORT, RPC_PORT } from "./sim_sockets.ts";
import type { SimSocket } from "./tcp.ts";

const KAFKA = { port: KAFKA_PORT, protocol: "" };
const HTTP = { port: RPC_PORT, protocol: PROTOCOL_HTTP1 };

/** The requests, each of which creates or deletes the topic of its own name. */
const REQUESTS = {
  "kafka-create": {
    ...KAFKA,
    send: (socket, name) =>
      sendKafka(socket, CREATE_TOPICS, {
        topics: [{ name, numPartitions: 1 }],
      }),
  },
  "kafka-delete": {
    ...KAFKA,
    send: (socket, name) =>
      sendKafka(socket, DELETE_TOPICS, { topicNames: [name] }),
  },
  "stream-create": {
    ...HTTP,
    send: (socket, name) => sendHttp(socket, `PUT /v1/stream/${name}`),
  },
  "stream-delete": {
    ...HTTP,
    send: (socket, name) => sendHttp(socket, `DELETE /v1/stream/${name}`),
  },
  "json-create": {
    ...HTTP,
    send: (socket, name) =>
      sendHttp(
        socket,
        "POST /proglog.v1.Logs/Create",
        JSON.stringify({ name }),
      ),
  },
  "json-delete": {
    ...HTTP,
    send: (socket, name) =>
      sendHttp(
        socket,
        "POST /proglog.v1.Logs/Delete",
        JSON.stringify({ name }),
      ),
  },
};
const NAMES = Object.keys(REQUESTS);
const DELETED = NAMES.filter((name) => name.endsWith("delete"));
const CREATED = NAMES.filter((name) => name.endsWith("create"));

const DELAYS = [
  { to: "single node", place: "the client's link" },
  { to: "single node", place: "a paused process" },
  { to: "leader", place: "the client's link" },
  { to: "leader", place: "a paused process" },
  { to: "follower", place: "the client's link" },
  { to: "follower", place: "a paused process" },
  { to: "follower", place: "the link to the leader" },
] as const;

for (const { to, place } of DELAYS) {
  Deno.test(`an abandoned request to a ${to} has no effect after a delay in ${place}`, async () => {
    const { world, machine, leader, followers } = await startCluster(
      to === "single node" ? 1 : 3,
    );
    const { name: host } = to === "follower" ? followers[0] : leader;
    const connect = () =>
      runUntilSettled(
        world,
        Promise.all(
          NAMES.map((name) =>
            machine.connect({ ...REQUESTS[name], host, subject: "root" })
          ),
        ),
      );
    const listTopics = (prefix: string) =>
      NAMES.filter((name) => leader.replica!.findLog(prefix + name));
    const send = async (sockets: SimSocket[], prefix: string) => {
      NAMES.forEach((name, n) =>
        REQUESTS[name].send(sockets[n], prefix + name)
      );
      await runFor(world, 2_000);
      for (const socket of sockets) socket.destroy();
      await runFor(world, 2_000);
    };
    for (
      const name of DELETED.flatMap((
        name,
      ) => [`prompt-${name}`, `late-${name}`])
    ) {
      await runUntilSettled(world, machine.client.topics.create(name));
    }
    await send(await connect(), "prompt-");
    assert.deepEqual(listTopics("prompt-"), CREATED);

    const sockets = await connect();
    if (place === "a paused process") world.hosts.get(host)!.pause();
    else if (place === "the client's link") {
      world.network.split({ from: ["client"], to: [host], ways: "one" });
    } else {
      world.network.split({
        from: [host],
        to: [leader.name],
        ways: "one",
      });
    }
    await send(sockets, "late-");
    world.hosts.get(host)!.resume();
    world.network.heal();
    await runFor(world, SETTLE_MS);
    assert.deepEqual(listTopics("late-"), DELETED);
  });
}

function sendKafka(socket: SimSocket, api, fields: object): void {
  KafkaClient.over(socket.asSocket).request(api, 4, {
    ...fields,
    timeoutMs: 1_000,
  })
    // The client closes the connection of a delayed request.
    .catch(() => undefined);
}

function sendHttp(socket: SimSocket, target: string, body = ""): void {
  const fields =
    `host: agent\r\ncontent-type: application/json\r\ncontent-length: ${body.length}`;
  socket.write(
    new TextEncoder().encode(`${target} HTTP/1.1\r\n${fields}\r\n\r\n${body}`),
  );
}
