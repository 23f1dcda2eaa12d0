/** A reader that meets damage waits for its repair. */
import assert from "node:assert/strict";
import { ProglogError } from "../../../core/errors.ts";
import type { ServedLog } from "../../../net/service/replica.ts";
import { readWithReservation } from "../../../net/service/records/fetch.ts";
import type { ServerCall } from "../../../net/protocol/grpc/types.ts";

const call = {} as ServerCall;

function damaged(): never {
  throw new ProglogError("corrupt", "it is damaged");
}

Deno.test("readWithReservation() reads damage once more when it was tried to be repaired", async () => {
  let isWhole = false;
  const log = {
    repairDamage: () => {
      isWhole = true;
      return Promise.resolve();
    },
  } as Partial<ServedLog> as ServedLog;
  const read = () => isWhole ? "record" : damaged();
  assert.equal(
    await readWithReservation({ log, bytesMax: 1, call }, read),
    "record",
  );
});

Deno.test("readWithReservation() gives a reader the error where nobody could repair it", async () => {
  const log = {
    repairDamage: () => Promise.resolve(),
  } as Partial<ServedLog> as ServedLog;
  const reading = readWithReservation({ log, bytesMax: 1, call }, damaged);
  await assert.rejects(reading, { code: "corrupt" });
});
