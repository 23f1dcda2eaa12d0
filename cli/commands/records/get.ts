/** `proglog get`: prints the newest value of a key in a compacted log or topic. */
import { concatBytes } from "../../../core/bytes/bytes.ts";
import type { LogRecord } from "../../../net/client/mod.ts";
import { isTerminal } from "../../../net/os/terminal.ts";
import { type AnyCommand, Option } from "../../options/commander.ts";
import {
  addClientOptions,
  commandLineOnly,
  defineCommand,
  readClientOptions,
} from "../../options/options.ts";
import { addRegistryOptions } from "../../options/registry_options.ts";
import { logOption, topicOption } from "../../shared/topic_option.ts";
import { withClient } from "../../shared/connection.ts";
import { printWithheldNotice } from "../../shared/withheld.ts";
import { writeJsonLines, writeOut } from "../../terminal/output.ts";
import { recordToJson } from "./record_json.ts";
import { SAFE_LINES } from "./record_table.ts";

const utf8 = new TextEncoder();

/** Creates the `proglog get` command. */
export function getCommand(): AnyCommand {
  const command = defineCommand("get", {
    summary: "print the newest value of a key in a compacted topic",
    examples: [
      "proglog get anna --topic users",
      "proglog get anna --topic users --json",
      "proglog get photo --topic files --raw > photo.jpg",
    ],
  }).argument("<key>", "key to look up");
  return addRegistryOptions(addClientOptions(command))
    .addOption(logOption().default("default"))
    .addOption(topicOption('compacted topic to read (default: "default")'))
    .addOption(
      new Option(
        "--consistency <level>",
        "local (the node at --addr, may lag), linearizable (every acknowledged record, up to an open transaction), or leader (the same, from the leader)",
      ).choices(["local", "leader", "linearizable"]).default("linearizable"),
    )
    .addOption(
      new Option("--raw", "print the value without a newline")
        .default(false).conflicts("json"),
    )
    .addOption(
      commandLineOnly(
        new Option(
          "--key-base64",
          "decode the key from base64, for binary keys",
        )
          .default(false),
      ),
    )
    .action(async (text: string, values, cmd) => {
      const { log, topic, consistency, raw, keyBase64 } = values;
      const key = keyBase64 ? tryDecodeBase64(text) : utf8.encode(text);
      if (key === undefined) return cmd.error("the key is not valid base64");
      const options = readClientOptions(cmd);
      const onWithheld = (count: number): void =>
        printWithheldNotice(topic ?? log, count);
      const record = await withClient(
        { ...options, readsFromAddrs: consistency === "local" },
        (client): Promise<LogRecord> =>
          topic === undefined
            ? client.get(key, { log, consistency, onWithheld })
            : client.topic(topic).get(key, { consistency, onWithheld }),
      );
      if (options.json) writeJsonLines(`${recordToJson(record)}\n`);
      else writeOut(raw ? record.value : formatLine(record));
    });
}

function tryDecodeBase64(text: string): Uint8Array | undefined {
  try {
    return Uint8Array.fromBase64(text);
  } catch {
    return undefined;
  }
}

/** Returns the value and a newline. Control characters are escaped on a terminal. */
function formatLine(record: LogRecord): Uint8Array {
  return concatBytes(
    isTerminal("stdout")
      ? SAFE_LINES.format({ ...record, headers: () => record.headers })
      : [record.value, utf8.encode("\n")],
  );
}
