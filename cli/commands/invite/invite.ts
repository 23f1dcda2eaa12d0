/** `proglog invite`: creates and accepts the files that set up nodes and clients. */
import { isIP } from "node:net";
import {
  VALIDITY_DAYS_DEFAULT,
  VALIDITY_DAYS_MAX,
} from "../../../certs/validation.ts";
import {
  configDirectory,
  PRIVATE_MODE,
} from "../../../net/auth/security_files.ts";
import {
  pathExists,
  removeFile,
  writeAtomically,
} from "../../../net/os/files.ts";
import { getEnv } from "../../../net/os/process.ts";
import { defaultConfigFile } from "../../../net/settings/sources.ts";
import {
  addOptions,
  type AnyCommand,
  Command,
} from "../../options/commander.ts";
import { chooseDataDirectory } from "../../options/data_directory.ts";
import { grantOption, toGrants } from "../../options/grant_option.ts";
import {
  addClientOptions,
  commandLineOnly,
  defineCommand,
  textOption,
  valueOption,
} from "../../options/options.ts";
import { printEscaped, printJson, printNotice } from "../../terminal/output.ts";
import { formatCommand } from "../../text/command_line.ts";
import { type Parsed, parseWholeNumber } from "../../text/units.ts";
import { acceptClient } from "./accept_client.ts";
import { acceptNode, type NodeTarget } from "./accept_node.ts";
import { readServerHosts } from "./certificates.ts";
import {
  describeSecret,
  encodeInvitation,
  INVITED_NAME,
  type NodeInvitation,
  readInvitation,
} from "./invitation.ts";
import { saveNodeSettings } from "./node_settings.ts";
import type { Prepared } from "./prepare.ts";
import { registerClient } from "./register.ts";
import {
  installForService,
  isForService,
  SERVICE_PATHS,
  START_SERVICE,
} from "./service.ts";
import { inviteError } from "./survey.ts";

/** Creates the `proglog invite` command. */
export function inviteCommand(): AnyCommand {
  return defineCommand("invite", {
    summary:
      "set up another machine with one file: a node, an application or a laptop",
    examples: [
      "proglog invite node log2.example.net",
      "proglog invite client shop --grant produce:orders",
      "proglog invite accept shop.invite",
    ],
  })
    .addCommand(nodeCommand())
    .addCommand(clientCommand())
    .addCommand(acceptCommand());
}

function nodeCommand(): AnyCommand {
  const command = defineCommand("node", {
    summary:
      "create the file with which a machine joins the cluster or renews its certificates",
    examples: [
      "proglog invite node log2.example.net",
      "proglog invite node log3 10.0.0.3",
    ],
  })
    .argument("<hosts...>", "host names and addresses of one machine")
    .addOption(
      textOption("--name <name>", "name of the node (default: from its host)"),
    );
  return addClientOptions(addOptions(command, inviteOptions()))
    .action(async (hosts, options, cmd) => {
      const { prepareNode } = await import("./prepare.ts");
      const prepared = await prepareNode(cmd, { ...options, hosts });
      writeInvitation(prepared);
      await finishInvitation(prepared, options);
    });
}

function clientCommand(): AnyCommand {
  const command = defineCommand("client", {
    summary: "create the file that connects an application or a laptop",
    examples: ["proglog invite client shop --grant produce:orders"],
  })
    .argument("<name>", "name of the user")
    .addOption(grantOption());
  return addClientOptions(addOptions(command, inviteOptions()))
    .action(async (name, options, cmd) => {
      const { prepareClient } = await import("./prepare.ts");
      const prepared = await prepareClient(cmd, { ...options, name });
      const grants = toGrants(name, options.grant);
      writeInvitation(prepared);
      const notes = await registerClient({ ...prepared, grants }).catch(
        (error) => {
          removeFile(prepared.path);
          throw error;
        },
      );
      await finishInvitation(
        { ...prepared, notes: [...notes, ...prepared.notes] },
        options,
      );
    });
}

function inviteOptions() {
  return new Command()
    .addOption(
      textOption("--out <path>", "file to create (default: NAME.invite)"),
    )
    .addOption(
      commandLineOnly(valueOption(
        "--via <address>",
        "IP address of this machine to which an agent on loopback should move",
        parseIpAddress,
      )),
    )
    .addOption(
      valueOption(
        "--validity-days <n>",
        "validity period of the certificates, in days",
        (text) => parseWholeNumber(text, { min: 1, max: VALIDITY_DAYS_MAX }),
      ).default(VALIDITY_DAYS_DEFAULT),
    );
}

function parseIpAddress(text: string): Parsed<string> {
  return isIP(text) !== 0
    ? { ok: true, value: text }
    : { ok: false, message: `"${text}" is not an IP address` };
}

function writeInvitation({ invitation, path }: Prepared): void {
  if (path === "") throw inviteError("--out is empty");
  if (pathExists(path)) {
    throw inviteError(
      `${path} already exists. Delete it, or choose another file with --out`,
    );
  }
  const text = encodeInvitation(invitation);
  writeAtomically({ path, text, mode: PRIVATE_MODE });
}

/** Saves the settings of this machine's agent, and prints the remaining steps. */
async function finishInvitation(
  prepared: Prepared,
  { json }: { readonly json: boolean },
): Promise<void> {
  const { invitation, path, steps, unsaved } = prepared;
  const notes = [
    ...unsaved ? await saveNodeSettings(unsaved) : [],
    ...prepared.notes,
  ];
  const { kind, name } = invitation;
  const warning = describeSecret(invitation);
  if (json) {
    return printJson({ path, kind, name, steps, notes: [warning, ...notes] });
  }
  [
    `Wrote ${path} for the ${kind} ${name}.`,
    warning,
    ...steps.flatMap(({ machine, action, command }, index) => [
      "",
      `${index + 1}. On ${machine}, ${action}:`,
      `     ${command}`,
    ]),
    ...notes.length > 0 ? ["", ...notes] : [],
  ].forEach(printEscaped);
}

const NODE_RESULTS = {
  renewed: "A running agent reloads them within a few seconds.",
  unchanged: "Nothing was replaced: they are from this or a later invitation.",
} as const;

function acceptCommand(): AnyCommand {
  return defineCommand("accept", {
    summary: "install an invitation on this machine",
    examples: ["proglog invite accept shop.invite --name prod"],
  })
    .argument("<file>", "the invitation")
    .addOption(
      textOption(
        "--name <name>",
        "name of a client's context (default: the user's name)",
      ),
    )
    .option("--data-dir <path>", "data directory of a node's agent")
    .option("--config-file <path>", "existing YAML or JSON config file")
    .option("--json", "print JSON", false)
    .action(async (file, options, cmd) => {
      const invitation = readInvitation(file);
      const { kind } = invitation;
      const name = options.name ?? invitation.name;
      if (!INVITED_NAME.test(name)) {
        cmd.error("invalid --name: use up to 128 letters, digits and ._@-");
      }
      const isService = kind === "node" && options.configFile === undefined &&
        isForService(getEnv);
      const target = isService ? SERVICE_PATHS : {
        configDirectory: configDirectory(getEnv),
        configFile: options.configFile ?? defaultConfigFile(getEnv),
      };
      const { configDirectory: directory, configFile } = target;
      const print = (fields: object, lines: readonly string[]): void =>
        options.json
          ? printJson({ kind, name, ...fields })
          : lines.forEach(printEscaped);
      if (kind === "node") {
        if (options.name) cmd.error("--name is only for a client's invitation");
        const dataDirectory = options.dataDir ??
          (isService
            ? SERVICE_PATHS.dataDirectory
            : chooseDataDirectory(getEnv).directory);
        const install = () =>
          installNode(invitation, { ...target, dataDirectory });
        const result =
          await (isService ? installForService(install) : install());
        return print({ directory, result }, [
          `The certificates of the node ${name} are in ${directory}.`,
          result === "installed"
            ? `On this machine, start the node with \`${
              isService ? START_SERVICE : "proglog agent"
            }\`.`
            : NODE_RESULTS[result],
        ]);
      }
      const { paths, isDefault } = await acceptClient(invitation, {
        ...target,
        name,
      });
      const use = formatCommand("config context use", [name]);
      print({ current: isDefault, files: paths }, [
        `Saved the context ${name} in ${configFile}.`,
        isDefault
          ? "Commands and the TypeScript client on this machine now use it."
          : `Select it with --context ${name}, or run \`${use}\` on this machine.`,
        `Properties for Java:       ${paths.java}`,
        `Properties for librdkafka: ${paths.librdkafka}`,
      ]);
    });
}

/** Calls `acceptNode`, and warns about the hosts that a renewal has dropped. */
async function installNode(
  invitation: NodeInvitation,
  target: NodeTarget,
): ReturnType<typeof acceptNode> {
  const formerHosts = readServerHosts(target.configDirectory);
  const result = await acceptNode(invitation, target);
  const dropped = formerHosts.difference(
    readServerHosts(target.configDirectory),
  );
  if (dropped.size > 0) {
    printNotice(
      `the certificate no longer names ${
        [...dropped].join(", ")
      }. If clients reach this node by such a host, add it to \`proglog invite node\` on the machine that has ca-key.pem`,
    );
  }
  return result;
}
