/** Tests the generator of docs/calls.md, and that the page is current. */
import assert from "node:assert/strict";
import { JsonCodec } from "../../net/rpc/json_codec.ts";
import {
  generateCallsPage,
  parseProto,
  readCallsPage,
} from "../../scripts/gen/calls_page.ts";

Deno.test("docs/calls.md matches the protos (to update: deno task gen)", async () => {
  assert.equal(readCallsPage(), await generateCallsPage());
});

Deno.test("docs/calls.md has every service and call that an agent serves", () => {
  const sections = readCallsPage().split(/^## /m);
  const methods = new JsonCodec().methods();
  assert.ok(methods.some(({ path }) => path.includes("Queues")));
  for (const { path } of methods) {
    const [, service, call] = path.split("/");
    const section = sections.find((text) => text.startsWith(`${service}\n`));
    assert.ok(section?.includes(`- \`${call}\``), `${path} is missing`);
  }
});

Deno.test("parseProto() attaches comments to their declarations, including in a oneof", () => {
  const { comment, packageName, declarations } = parseProto(`// A file.
syntax = "proto3";
package a.v1;

service S {
  // Does it.
  rpc Do(stream X) returns (X);
}
// Some X.
message X {
  // One of these.
  oneof which {
    uint32 n = 1;
  }
  map<string, string> labels = 2;
  message Empty {}
}
`);
  assert.equal(`${comment} ${packageName}`, "A file. a.v1");
  const [service, message] = declarations;
  assert.deepEqual(service?.members, [
    { name: "Do", type: "stream X → X", comment: "Does it." },
  ]);
  assert.equal(message?.comment, "Some X.");
  assert.deepEqual(message?.members, [
    { name: "n", type: "uint32", comment: "One of these." },
    { name: "labels", type: "map&lt;string, string>", comment: "" },
  ]);
  assert.deepEqual(message?.inner.map(({ name }) => name), ["Empty"]);
});
