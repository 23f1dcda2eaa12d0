/** Opens the schema registry of a command. Without one, it loads no library for schemas. */
import { isTerminal } from "../../../net/os/terminal.ts";
import {
  readRegistryOptions,
  type RegistryCommand,
} from "../../options/registry_options.ts";
import { HEADER_NAMES } from "../../schemas/framing.ts";
import type { RecordField, Schemas } from "../../schemas/types.ts";
import { printNotice } from "../../terminal/output.ts";

/** The size of the zero byte and the schema ID that precede an encoded key or value. */
export const PREFIX_BYTES = 5;

/** Calls `use` with the schemas of the command's registry, or undefined if it has none. */
export async function withSchemas<T>(
  command: RegistryCommand,
  use: (schemas: Schemas | undefined) => Promise<T>,
): Promise<T> {
  const options = readRegistryOptions(command);
  if (options === undefined) return await use(undefined);
  const { openSchemas } = await import("../../schemas/schemas.ts");
  const schemas = openSchemas(options);
  try {
    return await use(schemas);
  } finally {
    schemas.close();
  }
}

/** Reports whether a key or value seems to name a schema, in its bytes or in a header. */
export function looksEncoded({ role, bytes, headers }: RecordField): boolean {
  // IDs are positive and small, which excludes most other binary data.
  const hasPrefix = bytes.length >= PREFIX_BYTES && bytes[0] === 0 &&
    bytes[1] === 0 && bytes.subarray(2, PREFIX_BYTES).some(Boolean);
  return hasPrefix ||
    headers.some(({ name }) => name === HEADER_NAMES[role]);
}

/** Suggests --schema-registry once, if a terminal shows values that seem to need it. */
export class RegistryHint {
  #isPending: boolean;

  constructor(command: RegistryCommand) {
    this.#isPending = command.opts().schemaRegistry === undefined &&
      isTerminal("stdout");
  }

  /** Whether `check` may still print the hint. */
  get isPending(): boolean {
    return this.#isPending;
  }

  /** Prints the hint if it is pending and the value of a record looks encoded. */
  check(
    { value, headers }: Pick<RecordField, "headers"> & { value: Uint8Array },
  ): void {
    if (!this.#isPending) return;
    if (!looksEncoded({ role: "value", bytes: value, headers })) return;
    this.#isPending = false;
    printNotice(
      "these values seem to have a schema: to decode them, pass --schema-registry URL, or add it to the context",
    );
  }
}
