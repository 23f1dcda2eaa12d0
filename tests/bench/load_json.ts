/** Reads the results of `proglog cluster bench` for the benchmark scripts. */

/**
 * Parses the output of `proglog cluster bench --json` and converts its keys to camel
 * case.
 */
export function parseLoad<T>(text: string): T {
  return JSON.parse(
    text,
    (_, value) =>
      typeof value === "object" && value !== null && !Array.isArray(value)
        ? Object.fromEntries(
          Object.entries(value).map((
            [name, field],
          ) => [camelCase(name), field]),
        )
        : value,
  );
}

function camelCase(name: string): string {
  return name.replace(/_([a-z0-9])/g, (_, letter) => letter.toUpperCase());
}
