/** Opens the schema registry of a command. Without one, it loads no library for schemas. */
import { isTerminal } from "../../../net/os/terminal.ts";
import {
  readRegistryOptions,
  type RegistryCommand,
} from "../../options/registry_options.ts";
import { looksEncoded } from "../../schemas/framing.ts";
import type { Schemas, StoredField } from "../../schemas/types.ts";
import { printNotice } from "../../terminal/output.ts";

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
    { value, headers }: Pick<StoredField, "headers"> & { value: Uint8Array },
  ): void {
    if (!this.#isPending) return;
    if (!looksEncoded({ role: "value", bytes: value, headers })) return;
    this.#isPending = false;
    printNotice(
      "these values seem to have a schema: to decode them, pass --schema-registry URL, or add it to the context",
    );
  }
}
