/**
 * Runs the files in scenarios/. Each block has commands, a `----` line and the
 * expected trace. `UPDATE_SCENARIOS=1` rewrites the files with the actual
 * traces; review the diff.
 *
 *   claim b alive 1 [host]    receive a claim about b (alive suspect dead left)
 *   message b ping 7 [name]   receive a ping, ack, nack or indirect ping from b
 *   intent join|leave c 5     receive a Serf intent
 *   advance 500               advance the virtual clock by 500 ms
 *   join b | leave | tags k=v | force-leave b | members | table
 */
import assert from "node:assert/strict";
import {
  encodeAck,
  encodeIndirectPing,
  encodeNack,
  encodePing,
  encodeUserPacket,
} from "../../../core/swim/wire/swim_messages.ts";
import {
  encodeJoinIntent,
  encodeLeaveIntent,
} from "../../../core/swim/wire/serf_messages.ts";
import { formatIp, parseIp } from "../../../core/swim/wire/ip.ts";
import { nodeAddress, ScriptedNode } from "./scripted_node.ts";

const DIRECTORY = new URL("./scenarios/", import.meta.url);

for (const { name } of [...Deno.readDirSync(DIRECTORY)].sort(byName)) {
  const title = name.replace(".txt", "").replaceAll("_", " ");
  Deno.test(`Serf produces the expected trace for the scenario "${title}"`, () => {
    const path = new URL(name, DIRECTORY);
    const expected = Deno.readTextFileSync(path);
    const actual = play(expected);
    if (Deno.env.get("UPDATE_SCENARIOS") === "1") {
      Deno.writeTextFileSync(path, actual);
    } else assert.equal(actual, expected);
  });
}

function play(script: string): string {
  const node = new ScriptedNode("a");
  node.takeOutput();
  const blocks = script.split("\n\n").map((block) => {
    const [head] = block.split("\n----");
    const commands = head!.split("\n").filter((line) =>
      line !== "" && !line.startsWith("#")
    );
    const output = commands.flatMap((line) => run(node, line.split(" ")));
    return [head!.trimEnd(), "----", ...output].join("\n");
  });
  return blocks.join("\n\n") + "\n";
}

function run(node: ScriptedNode, args: string[]): string[] {
  const [command, first = "", second = "", third = ""] = args;
  const { serf } = node;
  switch (command) {
    case "claim": {
      const status = second as "alive" | "suspect" | "dead" | "left";
      const host = args[4] === undefined ? undefined : parseIp(args[4])!;
      node.receiveClaim(first, { status, incarnation: Number(third) }, host);
      break;
    }
    case "message":
      node.receive(first, encodeNamed(first, second, Number(third), args[4]));
      break;
    case "intent": {
      const lamportTime = Number(third);
      const intent = { lamportTime, node: second, isPrune: false };
      const encode = first === "join" ? encodeJoinIntent : encodeLeaveIntent;
      node.receive("b", encodeUserPacket(encode(intent)));
      break;
    }
    case "advance":
      node.advance(Number(first));
      break;
    case "join":
      serf.join(
        { host: formatIp(nodeAddress(first))!, port: 7946 },
        node.nowMs,
      );
      break;
    case "leave":
      serf.leave(node.nowMs);
      break;
    case "tags":
      serf.setTags(Object.fromEntries([first.split("=")]), node.nowMs);
      break;
    case "force-leave":
      serf.forceLeave(first, { isPrune: false }, node.nowMs);
      break;
    case "members":
      return serf.members().map(({ name, host, status }) =>
        `${name} ${host} ${status}`
      );
    case "table":
      return node.swimTable();
    default:
      throw new Error(`Unknown command ${command}`);
  }
  return node.takeOutput();
}

function encodeNamed(
  from: string,
  kind: string,
  seqNo: number,
  target = "",
): Uint8Array {
  const source = { address: nodeAddress(from), port: 7946, name: from };
  const payload = new Uint8Array(0);
  switch (kind) {
    case "ping":
      return encodePing({ seqNo, node: target, source });
    case "ack":
      return encodeAck({ seqNo, payload });
    case "nack":
      return encodeNack(seqNo);
    case "indirect":
      return encodeIndirectPing({
        seqNo,
        target: nodeAddress(target),
        port: 7946,
        node: target,
        wantsNack: true,
        source,
      });
    default:
      throw new Error(`Unknown message ${kind}`);
  }
}

function byName(a: Deno.DirEntry, b: Deno.DirEntry): number {
  return a.name < b.name ? -1 : 1;
}
