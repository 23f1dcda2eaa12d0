/** Tests the response body of a JSON stream. */
import assert from "node:assert/strict";
import { joinMessages } from "../../../../net/gateway/streams/bodies.ts";
import { fc } from "../../../support/property.ts";

function join(messages: readonly Uint8Array[]): string {
  return new TextDecoder("utf-8", { fatal: true }).decode(
    joinMessages(messages, "application/json"),
  );
}

Deno.test("joinMessages() quotes the records that are not JSON", () => {
  const texts = ['{"a": 1.0}', "not json", "", "1,2", "\ufeff[3]"];
  assert.equal(
    join(texts.map((text) => new TextEncoder().encode(text))),
    '[{"a": 1.0},"not json",null,"1,2",[3]]',
  );
});

Deno.test("joinMessages() returns one JSON element for any record", async () => {
  await fc.assert(fc.property(fc.array(fc.uint8Array()), (messages) => {
    assert.equal(JSON.parse(join(messages)).length, messages.length);
  }));
});
