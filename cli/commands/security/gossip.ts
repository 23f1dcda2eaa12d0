/**
 * `proglog gossip keys`: lists and rotates the gossip encryption keys on all
 * nodes, without a restart. To rotate, add a new key, use it, and remove the
 * old one.
 */
import { Buffer } from "node:buffer";
import type { AnyCommand } from "../../options/commander.ts";
import { readUtf8 } from "../../../core/text_format.ts";
import { KeyOperation } from "../../../net/rpc/gen/proglog/v1/admin_pb.ts";
import { standardInput } from "../../../net/os/terminal.ts";
import { withClient } from "../../shared/connection.ts";
import { assertDone, newGossipKey } from "./gossip_keys.ts";
import {
  addClientOptions,
  type ClientCommand,
  clientOptionsOf,
  verb,
} from "../../options/options.ts";
import { printJson, printLine, printRemark } from "../../terminal/output.ts";

const STDIN = "-";
const KEY_HELP = "32 bytes in base64; - reads the key from stdin";

/** The definition of a `gossip keys` subcommand. */
interface KeyVerb {
  readonly name: string;
  readonly summary: string;
  readonly operation: KeyOperation;
  readonly key: "none" | "given" | "given_or_new";
}

const VERBS: readonly KeyVerb[] = [
  {
    name: "list",
    summary: "list the keys, and how many nodes have and use each",
    operation: KeyOperation.LIST,
    key: "none",
  },
  {
    name: "add",
    summary: "install a key on all nodes; generates one if none is given",
    operation: KeyOperation.INSTALL,
    key: "given_or_new",
  },
  {
    name: "use",
    summary: "make an installed key the primary encryption key on all nodes",
    operation: KeyOperation.USE,
    key: "given",
  },
  {
    name: "remove",
    summary: "remove an unused key from all nodes",
    operation: KeyOperation.REMOVE,
    key: "given",
  },
];

/** Creates the `proglog gossip` command. */
export function gossipCommand(): AnyCommand {
  const keys = verb("keys", {
    summary: "list and rotate gossip encryption keys",
    examples: [
      "proglog gossip keys list",
      "proglog gossip keys add > new.key && proglog gossip keys use - < new.key",
    ],
  });
  for (const keyVerb of VERBS) keys.addCommand(keyCommand(keyVerb));
  return verb("gossip", {
    summary: "manage gossip encryption keys",
    examples: ["proglog gossip keys list"],
  }).addCommand(keys);
}

function keyCommand(keyVerb: KeyVerb): AnyCommand {
  const { name, summary } = keyVerb;
  const command = verb(name, {
    summary,
    examples: [
      `proglog gossip keys ${name}${
        keyVerb.key === "given" ? " - < file" : ""
      }`,
    ],
  });
  if (keyVerb.key === "given") command.argument("<key>", KEY_HELP);
  if (keyVerb.key === "given_or_new") {
    command.argument("[key]", KEY_HELP);
  }
  const client = addClientOptions(command);
  return client.action(() => changeKey(keyVerb, client));
}

/**
 * Returns the key argument, or a new key for `add` without one. "-" reads the
 * key from stdin, which keeps it out of the process list.
 */
async function keyOf(keyVerb: KeyVerb, command: AnyCommand): Promise<string> {
  const [given] = command.args;
  if (given === STDIN) {
    const reading = readUtf8(await new Response(standardInput()).bytes());
    return reading.ok
      ? reading.text.trim()
      : command.error(`cannot read the key from stdin: ${reading.problem}`);
  }
  if (given !== undefined) return given;
  return keyVerb.key === "given_or_new" ? newGossipKey() : "";
}

async function changeKey(
  keyVerb: KeyVerb,
  command: ClientCommand,
): Promise<void> {
  const options = clientOptionsOf(command);
  const key = await keyOf(keyVerb, command);
  const { length } = Buffer.from(key, "base64");
  if (keyVerb.key !== "none" && ![16, 24, 32].includes(length)) {
    command.error(
      `invalid key: expected 16, 24 or 32 bytes in base64, got ${length}`,
    );
  }
  const report = await withClient(
    options,
    (client) => client.gossipKey({ operation: keyVerb.operation, key }),
  );
  const { nodeCount, keys, failures } = report;
  if (options.json) {
    printJson({
      node_count: nodeCount,
      keys: keys.map(({ key, installedCount, primaryCount }) => ({
        key,
        installed_count: installedCount,
        primary_count: primaryCount,
      })),
      failures,
    });
  } else if (keyVerb.operation === KeyOperation.LIST) {
    for (const { key, installedCount, primaryCount } of keys) {
      printLine(
        `${key}  on ${installedCount} of ${nodeCount} nodes, encrypts on ${primaryCount}`,
      );
    }
  } else if (failures.length === 0) {
    printLine(key);
    if (keyVerb.operation === KeyOperation.USE) {
      printRemark("machines that join later need this key in their gossip.key");
    }
  }
  assertDone(report);
}
