/**
 * The command language of scenario files. Each line is one command and may
 * produce trace lines. Time stands still and messages stay queued unless a
 * command says otherwise.
 *
 *   config NAME=VALUE...   set Raft options for nodes created later
 *   cluster a b c          bootstrap a cluster
 *   join d                 start a node without a configuration
 *   elect a                wake `a` and deliver all messages without a trace
 *   wake a                 advance to the next deadline of `a`; tick only `a`
 *   pause a MS             `run` without `a`, then tick `a` before delivery
 *   advance MS             tick all nodes
 *   run MS                 tick all nodes and deliver; trace only events
 *   queue                  list the queued messages
 *   forge kind=K from=x to=a term=T...   queue an arbitrary message
 *   forget a COUNT [doubtful]            lose the last synced entries
 *
 * Messages, filtered by [from=] [to=] [kind=] [count=]:
 *   deliver; settle (deliver without a trace); drop; duplicate
 * Links:
 *   cut a b; cut-way a b; isolate a; heal
 * Machines, each followed by a node:
 *   crash; restart; slow-disk; fast-disk; sync; full-disk; free-disk
 * Raft inputs:
 *   propose a x y; change a KIND d; read a CONTEXT; await a; transfer a b;
 *   retire a; unreachable a b; ended a b; compact a INDEX
 * Inspection:
 *   status [a...]; log a...; peers a
 */
import type { RaftConfig } from "../../../../core/raft/config.ts";
import type { ConfigurationChange } from "../../../../core/raft/configuration.ts";
import type { Message } from "../../../../core/raft/messages.ts";
import { renderEntry, renderMessage } from "./render.ts";
import { type Filter, ScenarioWorld } from "./scenario_world.ts";

type Command = (world: ScenarioWorld, args: readonly string[]) => void;

const COMMANDS: Readonly<Record<string, Command>> = {
  config: (world, args) => {
    for (const arg of args) {
      const [name, value] = split(arg);
      Object.assign(
        world.config,
        { [name]: Number(value) } as Partial<RaftConfig>,
      );
    }
  },
  cluster: (world, args) => {
    for (const id of args) world.add(id, args);
  },
  join: (world, args) => {
    for (const id of args) world.add(id, []);
  },
  advance: (world, [byMs]) => world.advance(Number(byMs)),
  run: (world, [byMs]) => world.run(Number(byMs)),
  pause: (world, [id = "", forMs]) =>
    world.pause(world.node(id), Number(forMs)),
  wake: (world, [id = ""]) => world.wake(world.node(id)),
  elect: (world, [id = ""]) => {
    withoutTrace(world, () => {
      world.wake(world.node(id));
      world.deliver({});
    });
    const { role, term } = world.node(id).raft.status;
    world.trace(`${id} is ${role} in term ${term}`);
  },
  deliver: (world, args) => world.deliver(parseFilter(args)),
  settle: (world, args) =>
    withoutTrace(world, () => world.deliver(parseFilter(args))),
  drop: (world, args) =>
    world.trace(`dropped ${world.drop(parseFilter(args))}`),
  duplicate: (world, args) => world.duplicate(parseFilter(args)),
  queue: (world) =>
    world.queue.forEach((message) => world.trace(renderMessage(message))),
  cut: (world, [first = "", other = ""]) => {
    world.cut(first, other);
    world.cut(other, first);
  },
  "cut-way": (world, [from = "", to = ""]) => world.cut(from, to),
  isolate: (world, [id = ""]) => {
    for (const other of world.nodes.keys()) {
      world.cut(id, other);
      world.cut(other, id);
    }
  },
  heal: (world) => world.heal(),
  crash: (world, [id = ""]) => world.crash(id),
  restart: (world, [id = ""]) => {
    world.restart(id);
    world.settle(world.node(id));
  },
  forget: (world, [id = "", count, memory]) =>
    world.node(id).log.loseEntries(
      Number(count),
      memory === "doubtful" ? memory : "whole",
    ),
  forge: (world, args) => world.inject(parseMessage(args)),
  "slow-disk": (world, [id = ""]) => world.slowDisks.add(id),
  "fast-disk": (world, [id = ""]) => world.slowDisks.delete(id),
  sync: (world, [id = ""]) => world.sync(world.node(id)),
  compact: (world, [id = "", index]) => world.compact(id, Number(index)),
  propose: (world, [id = "", ...texts]) => {
    const node = world.node(id);
    for (const text of texts) {
      const result = node.raft.propose(
        { text, sizeBytes: text.length },
        world.nowMs,
      );
      world.trace(
        result.ok ? `${text} at ${result.index}` : `rejected: ${result.reason}`,
      );
    }
    world.settle(node);
  },
  change: (world, [id = "", kind, member = ""]) => {
    const node = world.node(id);
    const result = node.raft.proposeConfigurationChange(
      parseChange(kind, member),
      world.nowMs,
    );
    world.trace(
      result.ok ? `at ${result.index}` : `rejected: ${result.reason}`,
    );
    world.settle(node);
  },
  read: (world, [id = "", context]) => {
    const node = world.node(id);
    const result = node.raft.readIndex(Number(context), world.nowMs);
    if (!result.ok) world.trace(`rejected: ${result.reason}`);
    world.settle(node);
  },
  await: (world, [id = ""]) => {
    world.node(id).raft.awaitCommits(world.nowMs);
    world.settle(world.node(id));
  },
  transfer: (world, [id = "", to = ""]) => {
    const node = world.node(id);
    const result = node.raft.transferLeadership(to, world.nowMs);
    world.trace(result.ok ? "started" : `rejected: ${result.reason}`);
    world.settle(node);
  },
  retire: (world, [id = ""]) => {
    world.node(id).raft.retire(world.nowMs);
    world.settle(world.node(id));
  },
  unreachable: (world, [id = "", peer = ""]) => {
    world.node(id).raft.unreachable(peer, world.nowMs);
    world.settle(world.node(id));
  },
  ended: (world, [id = "", peer = ""]) => {
    world.node(id).raft.ended(peer, world.nowMs);
    world.settle(world.node(id));
  },
  "full-disk": (world, [id = ""]) => {
    world.node(id).isDiskFull = true;
  },
  "free-disk": (world, [id = ""]) => {
    world.node(id).isDiskFull = false;
    world.node(id).raft.writeRecovered(world.nowMs);
  },
  log: (world, args) => {
    for (const id of args) {
      const { log } = world.node(id);
      const entries = log.entries.map(renderEntry).join(" ");
      const start = log.start.index > 0 ? `after ${log.start.index}: ` : "";
      world.trace(`${id} ${start}${entries}`);
    }
  },
  status: (world, args) => {
    const ids = args.length > 0 ? args : [...world.nodes.keys()];
    for (const id of ids) {
      const { role, term, commitIndex, lastIndex, durableIndex } =
        world.node(id).raft.status;
      world.trace(
        `${id} ${role} term ${term} commit ${commitIndex} last ${lastIndex} durable ${durableIndex}`,
      );
    }
  },
  peers: (world, [id = ""]) => {
    for (const peer of world.node(id).raft.status.peers) {
      const { id, state, matchIndex, lostIndex } = peer;
      const lost = lostIndex === undefined ? "" : ` of ${lostIndex} once`;
      world.trace(`${id} ${state} match ${matchIndex}${lost}`);
    }
  },
};

/** Runs one line of a scenario file. */
export function runCommand(world: ScenarioWorld, line: string): void {
  const [name = "", ...args] = line.split(/\s+/);
  const command = COMMANDS[name];
  if (command === undefined) throw new Error(`Unknown command ${name}`);
  command(world, args);
}

function withoutTrace(world: ScenarioWorld, work: () => void): void {
  const before = world.takeOutput();
  work();
  world.takeOutput();
  for (const line of before) world.trace(line);
}

function parseChange(
  kind: string | undefined,
  id: string,
): ConfigurationChange {
  switch (kind) {
    case "add_learner":
      return { kind, member: { id, name: id, address: `${id}:8400` } };
    case "promote":
    case "remove":
      return { kind, id };
    case "readdress":
      return { kind, id, address: `${id}-new:8400` };
    default:
      throw new Error(`Unknown change ${kind}`);
  }
}

/**
 * Builds an arbitrary message from NAME=VALUE arguments. Numeric values become
 * numbers.
 */
function parseMessage(args: readonly string[]): Message {
  const fields = args.map(split).map(([name, value]) => [
    name,
    /^\d+$/.test(value) ? Number(value) : value,
  ]);
  const message = {
    group: "0",
    entries: [],
    ...Object.fromEntries(fields),
  };
  return message as Message;
}

function parseFilter(args: readonly string[]): Filter {
  return Object.fromEntries(args.map(split));
}

function split(arg: string): [string, string] {
  const [name = "", value = ""] = arg.split("=");
  return [name, value];
}
