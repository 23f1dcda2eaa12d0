/**
 * `proglog cluster gossip keys`: lists and rotates the gossip encryption keys on all
 * nodes, without a restart. A rotation consists of `add` and `use` with the new
 * key, followed by `remove` with the old one.
 */
import { Buffer } from "node:buffer";
import type { AnyCommand } from "../../options/commander.ts";
import { readUtf8 } from "../../../core/text/text_format.ts";
import { KeyOperation } from "../../../net/rpc/gen/proglog/v1/admin_pb.ts";
import { standardInput } from "../../../net/os/terminal.ts";
import { withClient } from "../../shared/connection.ts";
import { checkKeyResponse, newGossipKey } from "./gossip_keys.ts";
import {
  addClientOptions,
  type ClientCommand,
  defineCommand,
  readClientOptions,
} from "../../options/options.ts";
import { printJson, printLine, printNotice } from "../../terminal/output.ts";

const STDIN_ARGUMENT = "-";
const KEY_HELP = "32 bytes in base64; - reads the key from stdin";

/** The definition of a `gossip keys` subcommand. */
interface KeySubcommand {
  readonly name: string;
  readonly summary: string;
  readonly operation: KeyOperation;
  /**
   * Whether the subcommand takes a key argument. If an optional key is omitted,
   * a new one is generated.
   */
  readonly keyArgument: "none" | "required" | "optional";
}

const SUBCOMMANDS: readonly KeySubcommand[] = [
  {
    name: "list",
    summary: "list the keys, and how many nodes have and use each",
    operation: KeyOperation.LIST,
    keyArgument: "none",
  },
  {
    name: "add",
    summary: "install a key on all nodes; generates one if none is given",
    operation: KeyOperation.INSTALL,
    keyArgument: "optional",
  },
  {
    name: "use",
    summary: "make an installed key the primary encryption key on all nodes",
    operation: KeyOperation.USE,
    keyArgument: "required",
  },
  {
    name: "remove",
    summary: "remove an unused key from all nodes",
    operation: KeyOperation.REMOVE,
    keyArgument: "required",
  },
];

/** Creates the `proglog cluster gossip` command. */
export function gossipCommand(): AnyCommand {
  const keys = defineCommand("keys", {
    summary: "list and rotate gossip encryption keys",
    examples: [
      "proglog cluster gossip keys list",
      "proglog cluster gossip keys add > new.key && proglog cluster gossip keys use - < new.key",
    ],
  });
  for (const subcommand of SUBCOMMANDS) keys.addCommand(keyCommand(subcommand));
  return defineCommand("gossip", {
    summary: "manage gossip encryption keys",
    examples: ["proglog cluster gossip keys list"],
  }).addCommand(keys);
}

function keyCommand(subcommand: KeySubcommand): AnyCommand {
  const { name, summary } = subcommand;
  const command = defineCommand(name, {
    summary,
    examples: [
      `proglog cluster gossip keys ${name}${
        subcommand.keyArgument === "required" ? " - < file" : ""
      }`,
    ],
  });
  if (subcommand.keyArgument === "required") {
    command.argument("<key>", KEY_HELP);
  }
  if (subcommand.keyArgument === "optional") {
    command.argument("[key]", KEY_HELP);
  }
  const clientCommand = addClientOptions(command);
  return clientCommand.action(() => runKeyOperation(subcommand, clientCommand));
}

/**
 * Returns the key argument, or a new key for `add` without one. "-" reads the
 * key from stdin, which keeps it out of the process list.
 */
async function readKey(
  subcommand: KeySubcommand,
  command: AnyCommand,
): Promise<string> {
  const [argument] = command.args;
  if (argument === STDIN_ARGUMENT) {
    const decoded = readUtf8(await new Response(standardInput()).bytes());
    return decoded.ok
      ? decoded.text.trim()
      : command.error(`cannot read the key from stdin: ${decoded.problem}`);
  }
  if (argument !== undefined) return argument;
  return subcommand.keyArgument === "optional" ? newGossipKey() : "";
}

async function runKeyOperation(
  subcommand: KeySubcommand,
  command: ClientCommand,
): Promise<void> {
  const options = readClientOptions(command);
  const key = await readKey(subcommand, command);
  const { length } = Buffer.from(key, "base64");
  if (subcommand.keyArgument !== "none" && ![16, 24, 32].includes(length)) {
    command.error(
      `invalid key: expected 16, 24 or 32 bytes in base64, got ${length}`,
    );
  }
  const report = await withClient(
    options,
    (client) => client.gossipKey({ operation: subcommand.operation, key }),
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
  } else if (subcommand.operation === KeyOperation.LIST) {
    for (const { key, installedCount, primaryCount } of keys) {
      printLine(
        `${key}  on ${installedCount} of ${nodeCount} nodes, encrypts on ${primaryCount}`,
      );
    }
  } else if (failures.length === 0) {
    printLine(key);
    if (subcommand.operation === KeyOperation.USE) {
      printNotice("machines that join later need this key in their gossip.key");
    }
  }
  checkKeyResponse(report);
}
