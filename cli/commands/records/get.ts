/** `proglog get`: prints the newest value of a key in a compacted log or topic. */
import { concatBytes } from "../../../core/bytes/bytes.ts";
import { isProglogError, type ProglogError } from "../../../core/errors.ts";
import type { LogRecord, ProglogClient } from "../../../net/client/mod.ts";
import { isTerminal } from "../../../net/os/terminal.ts";
import {
  type AnyCommand,
  type CommandWith,
  Option,
  type OptionsOf,
} from "../../options/commander.ts";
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
import {
  printNotice,
  writeJsonLines,
  writeOut,
} from "../../terminal/output.ts";
import { HEADER_NAMES } from "../../schemas/framing.ts";
import type { Schemas } from "../../schemas/types.ts";
import { RecordDecoder } from "./record_decoder.ts";
import { findTopicOfLog } from "./record_encoder.ts";
import { RegistryHint, withSchemas } from "./registry.ts";
import { checkSchemaOptions, keySchemaOption } from "./schema_options.ts";
import { listStoredKeys, type StoredKey } from "./stored_keys.ts";
import { recordToJson } from "./record_json.ts";
import { SAFE_LINES } from "./record_table.ts";

const utf8 = new TextEncoder();

/** Creates the `proglog get` command. */
export function getCommand(): AnyCommand {
  return declareGetCommand().action((text, _, cmd) =>
    withSchemas(cmd, (schemas) => get(text, cmd, schemas))
  );
}

type GetCommand = CommandWith<OptionsOf<typeof declareGetCommand>>;

function declareGetCommand() {
  const command = defineCommand("get", {
    summary: "print the newest value of a key in a compacted topic",
    examples: [
      "proglog get anna --topic users",
      "proglog get anna --topic users --json",
      "proglog get photo --topic files --raw > photo.jpg",
    ],
  }).argument(
    "<key>",
    "key to look up; with a schema, JSON or the text of a string",
  );
  return addRegistryOptions(addClientOptions(command))
    .addOption(keySchemaOption())
    .addOption(logOption().default("default"))
    .addOption(topicOption('compacted topic to read (default: "default")'))
    .addOption(
      new Option(
        "--consistency <level>",
        "local (the node at --addr, may lag), linearizable (every acknowledged record, up to an open transaction), or leader (the same, from the leader)",
      ).choices(["local", "leader", "linearizable"]).default("linearizable"),
    )
    .addOption(
      new Option("--raw", "print the stored value without a newline")
        .default(false).conflicts("json"),
    )
    .addOption(
      commandLineOnly(
        new Option(
          "--key-base64",
          "decode the key from base64, for binary keys",
        )
          .default(false).conflicts("keySchema"),
      ),
    );
}

async function get(
  text: string,
  command: GetCommand,
  schemas: Schemas | undefined,
): Promise<void> {
  const { log, topic, consistency, raw, json, keyBase64, keySchema } = command
    .opts();
  checkSchemaOptions(command, schemas);
  const key = keyBase64 ? tryDecodeBase64(text) : utf8.encode(text);
  if (key === undefined) return command.error("the key is not valid base64");
  const record = await withClient(
    { ...readClientOptions(command), readsFromAddrs: consistency === "local" },
    async (client) => {
      const lookUp = createLookup(client, command);
      if (schemas === undefined || keyBase64 || keySchema === "none") {
        return await lookUp(key);
      }
      const { keys, mismatch } = await listStoredKeys(text, {
        schemas,
        topic: topic ?? await findTopicOfLog(client, log),
        choice: keySchema,
      });
      return await findNewest(keys, lookUp).catch((error) => {
        if (mismatch !== undefined) printNotice(mismatch);
        throw error;
      });
    },
  );
  if (raw && !json) return writeOut(record.value);
  new RegistryHint(command).check(record);
  const decoder = schemas && new RecordDecoder(schemas, topic ?? log);
  if (json) {
    const decoded = await decoder?.decode(record);
    return writeJsonLines(`${recordToJson({ ...record, ...decoded })}\n`);
  }
  writeOut(formatLine({ ...record, ...await decoder?.toText(record, record) }));
}

/** A function that resolves to the newest record of a stored key. */
type Lookup = (key: Uint8Array) => Promise<LogRecord>;

/** Returns the lookup in the command's topic or log. It reports withheld records once. */
function createLookup(client: ProglogClient, command: GetCommand): Lookup {
  const { log, topic, consistency } = command.opts();
  let hasReported = false;
  const onWithheld = (count: number): void => {
    if (!hasReported) printWithheldNotice(topic ?? log, count);
    hasReported = true;
  };
  return (key) =>
    topic === undefined
      ? client.get(key, { log, consistency, onWithheld })
      : client.topic(topic).get(key, { consistency, onWithheld });
}

/**
 * Returns the newest record that has one of the forms of a key. Throws `not_found` if
 * there is none, or if it is a tombstone.
 */
async function findNewest(
  keys: readonly StoredKey[],
  lookUp: Lookup,
): Promise<LogRecord> {
  const found: LogRecord[] = [];
  let missing: ProglogError | undefined;
  const tombstones: Tombstone[] = [];
  for (const { bytes, needsHeader } of keys) {
    try {
      const record = await lookUp(bytes);
      const hasHeader = record.headers.some(({ name }) =>
        name === HEADER_NAMES.key
      );
      if (hasHeader || !needsHeader) found.push(record);
    } catch (error) {
      if (!isProglogError(error) || error.details.kind !== "unknown_key") {
        throw error;
      }
      if ("offset" in error.details) tombstones.push(toTombstone(error));
      else missing = error;
    }
  }
  const versions = [...found, ...tombstones].sort((a, b) =>
    b.appendTimeMs - a.appendTimeMs || b.offset - a.offset
  );
  const [newest] = versions;
  if (newest === undefined) throw missing;
  if (versions.length > 1 && found.length > 0) {
    printNotice(
      "error" in newest
        ? "an older record of this key has another schema, so the topic treats it as a different key and keeps it"
        : "this key was written with several schemas, which the topic treats as different keys: this is the newest record",
    );
  }
  if ("error" in newest) throw newest.error;
  return newest;
}

/** The position of a tombstone, and the error of the lookup that has found it. */
interface Tombstone extends Pick<LogRecord, "offset" | "appendTimeMs"> {
  readonly error: ProglogError;
}

/** Reads a tombstone from an error. */
function toTombstone(error: ProglogError): Tombstone {
  const { offset, append_time_ms: appendTimeMs } = error.details;
  return { offset: Number(offset), appendTimeMs: Number(appendTimeMs), error };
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
