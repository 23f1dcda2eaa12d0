/** Compares normalized responses, and matches their differences against the table. */
import { includesVersion, type Message } from "./codec.ts";
import type { IntendedDifference } from "../../../scripts/gen/kafka_differences.ts";

/** A field that has different values in the responses of the two brokers. */
export interface FieldDifference {
  /** The path of the field, such as "topics[$t].partitions[0].errorCode". */
  readonly path: string;
  readonly kafka: string;
  readonly proglog: string;
}

/** A difference, with the case that showed it. */
export interface Difference extends FieldDifference {
  readonly api: string;
  readonly version: number;
  readonly name: string;
  readonly hasKafkaDefaults: boolean;
}

/** The fields that identify an element of an array, by priority. Kafka's arrays have no defined order. */
const KEYS = [
  "name",
  "topic",
  "topicName",
  "topicId",
  "partitionIndex",
  "partition",
  "partitionId",
  "index",
  "groupId",
  "memberId",
  "transactionalId",
  "producerId",
  "resourceName",
  "apiKey",
  "offset",
  "key",
];

/** Lists the differing fields. If the error codes of a structure differ, it lists only those. */
export function compare(
  kafka: Message,
  proglog: Message,
  path = "",
): FieldDifference[] {
  if (
    !isComposite(kafka) || !isComposite(proglog) || isScalarList(kafka) ||
    isScalarList(proglog)
  ) {
    const difference = { path, kafka: format(kafka), proglog: format(proglog) };
    return difference.kafka === difference.proglog ? [] : [difference];
  }
  const [left, right] = [listChildren(kafka), listChildren(proglog)];
  const keys = kafka.errorCode === proglog.errorCode
    ? new Set([...left.keys(), ...right.keys()])
    : [".errorCode"];
  return [...keys].flatMap((key) =>
    compare(left.get(key), right.get(key), (path + key).replace(/^\./, ""))
  );
}

/** Returns the APIs, cases and fields of a row. Each must match a difference. */
export function listClaims(row: IntendedDifference): string[] {
  return [...row.apis, ...row.cases, ...Object.keys(row.fields)];
}

/** Returns the claims of a row that a difference confirms, or none if the row does not apply. */
export function matchRow(
  row: IntendedDifference,
  difference: Difference,
): string[] {
  if (
    !row.apis.includes(difference.api) ||
    !includesVersion(row.versions ?? "0+", difference.version)
  ) return [];
  if (row.unlessKafkaDefaults && difference.hasKafkaDefaults) return [];
  const name = row.cases.find((pattern) => matches(pattern, difference.name));
  const field = Object.entries(row.fields).find(([path, [kafka, proglog]]) =>
    matches(`*.(${path})`, `.${difference.path}`) &&
    matches(String(kafka), difference.kafka) &&
    matches(String(proglog), difference.proglog)
  );
  return name !== undefined && field ? [difference.api, name, field[0]] : [];
}

/** Formats differences, with one line for all cases and versions that differ in the same way. */
export function formatDifferences(
  differences: readonly Difference[],
): string[] {
  const groups = Map.groupBy(differences, ({ api, path, kafka, proglog }) => {
    const field = path.replace(/\[(-?\d+|[$<][^\]]*)\]/g, "[*]").split(
      /(?<=\])\./,
    ).slice(-2).join(".");
    return `${api} ${field.slice(-120)}: ${kafka.slice(0, 60)} / ${
      proglog.slice(0, 60)
    }`.replaceAll("\0", "\\0");
  });
  return [...groups].map(([title, group]) => {
    const versions = group.map(({ version }) => version);
    const names = [...new Set(group.map(({ name }) => `"${name}"`))];
    const more = names.length > 6 ? ` and ${names.length - 6} more` : "";
    const mode = group.every((one) => one.hasKafkaDefaults)
      ? " with --kafka-defaults"
      : "";
    return `${title} in v${Math.min(...versions)}-${
      Math.max(...versions)
    }${mode} ${names.slice(0, 6).join(", ")}${more}`;
  }).sort();
}

function matches(pattern: string, text: string): boolean {
  const source = pattern.replace(/[$^.+?[\]\\]/g, "\\$&").replaceAll("*", ".*");
  return new RegExp(`^(${source})$`, "s").test(text);
}

function listChildren(value: Message): Map<string, Message> {
  if (!Array.isArray(value)) {
    return new Map(
      Object.entries(value).map(([key, child]) => [`.${key}`, child]),
    );
  }
  const children = new Map<string, Message>();
  for (const [index, child] of value.entries()) {
    let key =
      KEYS.map((field) => child[field]).find((key) =>
        key !== undefined && key !== null
      ) ?? index;
    while (children.has(`[${key}]`)) {
      key += " again";
    }
    children.set(`[${key}]`, child);
  }
  return children;
}

function format(value: Message): string {
  if (value === undefined) return "absent";
  if (Array.isArray(value)) return `[${value.map(format).sort()}]`;
  if (value === "") return "empty";
  return isComposite(value) ? "present" : String(value);
}

function isComposite(value: Message): boolean {
  return typeof value === "object" && value !== null;
}

function isScalarList(value: Message): boolean {
  return Array.isArray(value) && !value.every(isComposite);
}
