/** Tests that a read of damaged records waits for their repair. */
import assert from "node:assert/strict";
import { ProglogError } from "../../../../core/errors.ts";
import type { ServedLog } from "../../../../net/service/replica.ts";
import { readWithReservation } from "../../../../net/service/records/fetch.ts";
import type { ServerCall } from "../../../../net/protocol/grpc/types.ts";

const call = {} as ServerCall;

function damaged(): never {
  throw new ProglogError("corrupt", "it is damaged");
}

Deno.test("readWithReservation() reads again after a repair", async () => {
  let isRepaired = false;
  const log = {
    repairDamage: () => {
      isRepaired = true;
      return Promise.resolve();
    },
  } as Partial<ServedLog> as ServedLog;
  const read = () => isRepaired ? "record" : damaged();
  assert.equal(
    await readWithReservation({ log, bytesMax: 1, call }, read),
    "record",
  );
});

Deno.test("readWithReservation() throws if the repair failed", async () => {
  const log = {
    repairDamage: () => Promise.resolve(),
  } as Partial<ServedLog> as ServedLog;
  const reading = readWithReservation({ log, bytesMax: 1, call }, damaged);
  await assert.rejects(reading, { code: "corrupt" });
});
