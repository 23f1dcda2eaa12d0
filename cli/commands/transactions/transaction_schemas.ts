/** Encodes the records, jobs and key conditions of a transaction with registered schemas. */
import { DEFAULT_LOG } from "../../../core/names.ts";
import type {
  ProglogClient,
  Transaction,
  TransactionAppend,
} from "../../../net/client/mod.ts";
import type { Schemas } from "../../schemas/types.ts";
import type { InputRecord } from "../records/input_schemas.ts";
import {
  findTopicOfLog,
  isTombstone,
  RecordEncoder,
} from "../records/record_encoder.ts";

/** The lists of an append whose items have a key or a value. */
const RECORD_LISTS = ["records", "newJobs", "expectKeys"] as const;

/** Encodes a result of `parseTransaction`, with the subjects of each append's topic. */
export async function encodeTransaction(
  transaction: Transaction,
  { client, schemas }: {
    readonly client: ProglogClient;
    readonly schemas: Schemas;
  },
): Promise<Transaction> {
  const encoders = new Map<string, RecordEncoder>();
  const appends: TransactionAppend[] = [];
  for (const [n, append] of (transaction.appends ?? []).entries()) {
    // The client rejects a name that is not a string.
    const topic = `${append.topic ?? ""}` ||
      await findTopicOfLog(client, `${append.log || DEFAULT_LOG}`);
    const encoder = encoders.get(topic) ??
      await RecordEncoder.open(client, topic, { schemas });
    encoders.set(topic, encoder);
    appends.push(await encodeAppend(append, encoder, `appends[${n}]`));
  }
  return { ...transaction, appends };
}

async function encodeAppend(
  append: TransactionAppend,
  encoder: RecordEncoder,
  path: string,
): Promise<TransactionAppend> {
  const encoded: Record<string, unknown> = { ...append };
  for (const name of RECORD_LISTS) {
    const items: unknown = append[name];
    if (!Array.isArray(items)) continue;
    const lists = await Array.fromAsync(items, async (item: InputRecord, n) => {
      const subject = `${path}.${name}[${n}]`;
      if (name === "expectKeys") {
        return await encodeCondition(item, encoder, subject);
      }
      return name === "records" && isTombstone(item)
        ? await encoder.encodeForEachKeyVersion(item, subject)
        : [await encoder.encode(item, subject)];
    });
    encoded[name] = lists.flat();
  }
  return encoded;
}

/** Encodes the key of a condition. A key is absent only if no version of its schema has it. */
async function encodeCondition(
  item: InputRecord & { readonly absent?: unknown },
  encoder: RecordEncoder,
  subject: string,
): Promise<object[]> {
  const { origins, ...condition } = item;
  const input: InputRecord = {
    ...item,
    value: new Uint8Array(),
    origins: { ...origins, value: "bytes" },
  };
  const records = item.absent === true
    ? await encoder.encodeForEachKeyVersion(input, subject)
    : [await encoder.encode(input, subject)];
  return records.map(({ key }) => ({ ...condition, key }));
}
