/**
 * Makes the copy of a Durable Stream independent of its source. The last state header
 * of each append becomes a full state, which every version can read, and which needs
 * none of the earlier records (core/cluster/streams/producers.ts).
 */
import { concatBytes } from "../../../core/bytes/bytes.ts";
import {
  combineStates,
  decodeProducers,
  EMPTY_DELTA,
  mergeProducers,
  readProducers,
  type StreamProducers,
  toProducerFields,
} from "../../../core/cluster/streams/producers.ts";
import {
  listStateHeaders,
  type RecordReader,
  STATE_HEADER,
  type StateHeader,
} from "../../../core/cluster/streams/state_headers.ts";
import { isProglogError, ProglogError } from "../../../core/errors.ts";
import { encodeRecords } from "../../../core/log/record/record.ts";
import {
  decodeRecord,
  skipRecords,
} from "../../../core/log/record/record_walk.ts";
import type { ConsumeBatch } from "../../../net/client/mod.ts";
import type { CopySide } from "./copy_side.ts";

/** Follows the producers of a stream through consecutive batches. */
export class DeltaExpander {
  readonly #getInitial: () => StreamProducers | Promise<StreamProducers>;
  #state = EMPTY_DELTA;

  /** `getInitial` returns the producers before the first batch. It is called on demand. */
  constructor(getInitial: () => StreamProducers | Promise<StreamProducers>) {
    this.#getInitial = getInitial;
  }

  /** Returns the next batches, with a full state in their last state header. */
  async expand(
    batches: readonly ConsumeBatch[],
  ): Promise<readonly ConsumeBatch[]> {
    let lastDelta: { index: number; header: StateHeader } | undefined;
    for (const [index, batch] of batches.entries()) {
      for (const header of listStateHeaders(batch)) {
        const state = decodeProducers(header.value);
        if (state === undefined) continue;
        this.#state = combineStates(this.#state, state);
        lastDelta = state.isDelta ? { index, header } : undefined;
      }
    }
    if (lastDelta === undefined) return batches;
    if (this.#state.isDelta) {
      const initial = await this.#getInitial();
      this.#state = {
        producers: mergeProducers(initial, this.#state.producers),
      };
    }
    const { index, header } = lastDelta;
    return batches.with(
      index,
      withFullState(batches[index]!, header, this.#state.producers),
    );
  }
}

function withFullState(
  batch: ConsumeBatch,
  { value, position }: StateHeader,
  producers: StreamProducers,
): ConsumeBatch {
  const text = JSON.stringify({
    ...JSON.parse(new TextDecoder().decode(value)),
    ...toProducerFields({ producers }),
  });
  const full = { name: STATE_HEADER, value: new TextEncoder().encode(text) };
  const record = decodeRecord(batch.records, position);
  const headers = record.headers.map((header) =>
    header.name === STATE_HEADER ? full : header
  );
  const records = concatBytes([
    batch.records.subarray(0, position),
    encodeRecords([{ ...record, headers }]),
    batch.records.subarray(skipRecords(batch.records, position, 1)),
  ]);
  return { ...batch, records };
}

/** Reads the producers that the source of a copy had before an offset. */
export async function readSourceProducers(
  { client, log }: CopySide,
  end: number,
): Promise<StreamProducers> {
  const read: RecordReader = async ({ from, bytesMax }) => {
    const batches = client.consume({
      log,
      offset: from,
      batchBytesMax: bytesMax,
      allowMissedDeletions: true,
      consistency: "linearizable",
    });
    for await (const batch of batches) return batch;
    return undefined;
  };
  // The producers are those of the base, which summarizes the trimmed records, and
  // those of the remaining records. A concurrent trim makes the read start again.
  let previousFrom: number | undefined;
  for (;;) {
    const { lowestOffset: from, state } = await client.logs.getStreamBase(log);
    if (from > end) {
      throw new ProglogError(
        "offset_out_of_range",
        `Cannot read offset ${end}: the topic starts at ${from}`,
      );
    }
    const base = decodeProducers(state)?.producers ?? [];
    try {
      return await readProducers(read, { from, end, base });
    } catch (error) {
      if (!isProglogError(error, "offset_out_of_range")) throw error;
      // The base has not moved since the last attempt, so no trim is the cause.
      if (from === previousFrom) throw error;
      previousFrom = from;
    }
  }
}
