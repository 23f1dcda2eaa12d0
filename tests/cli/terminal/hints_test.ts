/** Tests that a hint fits the cause of its error. */
import assert from "node:assert/strict";
import { findHint } from "../../../cli/terminal/hints.ts";
import { ProglogError } from "../../../core/errors.ts";
import { chooseError } from "../../../net/client/connections.ts";
import { toConnectError } from "../../../net/transport/connector.ts";

const connectError = (message: string, code?: string) =>
  toConnectError(
    { host: "h", port: 1 },
    Object.assign(new Error(message), { code }),
  );

Deno.test("findHint() blames the part that has failed", () => {
  const unknown = new ProglogError("outcome_unknown", "a");
  const archive = { details: { archive: "s3://a" } };
  const acl = { details: { kind: "acl" } };
  const rows = [
    [
      "status",
      connectError("the certificate has expired"),
      /server's certificate/,
    ],
    ["status", connectError("", "CERT_SIGNATURE_FAILURE"), /--tls-ca-file/],
    ["status", connectError("", "ECONNRESET"), /agent logs why/],
    [
      "users password set",
      new ProglogError("permission_denied", "a", {
        details: { grant: "a alter:cluster" },
      }),
      /administrator or the user's creator/,
    ],
    [
      "backup restore",
      new ProglogError("unavailable", "a", archive),
      /archive's address/,
    ],
    ["agent", new ProglogError("not_found", "a", acl), /model.conf/],
    ["produce", unknown, /records were appended/],
    [
      "produce",
      new ProglogError("invalid_argument", "a", {
        details: { kind: "missing_key" },
      }),
      /In JSON input.*jq -c/,
    ],
    ["cluster transfer-leader", unknown, /whether the command took effect/],
  ];
  for (const [command, error, expected] of rows) {
    assert.match(findHint(error, command), expected);
  }
});

Deno.test("chooseError() reports a closed handshake rather than a stopped node, in any order", () => {
  const closed = connectError("", "ECONNRESET");
  const refused = connectError("", "ECONNREFUSED");
  assert.equal(chooseError(closed, refused), closed);
  assert.equal(chooseError(refused, closed), closed);
});

Deno.test("findHint() points to the clock if a token has expired only on the node", () => {
  const hint = (until: string) =>
    findHint(
      new ProglogError(
        "unauthenticated",
        `The token has expired: that of "a" was valid until ${until}, and this node's time is 2999-02-01T00:00:00.000Z`,
      ),
    );
  assert.match(hint("2999-01-01T00:00:00.000Z"), /the node's clock is wrong/);
  assert.match(hint("2001-01-01T00:00:00.000Z"), /or a valid token/);
});

Deno.test("findHint() does not send a restore from a damaged archive to a data directory", () => {
  for (const details of [{}, { pack: "p" }]) {
    const error = new ProglogError("corrupt", "a", { details });
    assert.match(findHint(error, "backup restore"), /`proglog backup /);
  }
});

Deno.test("findHint() suggests a repair of a damaged archive before a restore that gives up records", () => {
  const hint = (code, kind?: string) =>
    findHint(
      new ProglogError(code, "a", { details: kind ? { kind } : {} }),
      "backup restore",
    );
  const repair = /^If .* still runs, run `proglog backup verify --deep`/;
  for (
    const kind of [
      "restore_time",
      "restore_packs",
      "restore_nothing",
      undefined,
    ]
  ) {
    assert.match(hint("corrupt", kind), repair);
  }
  assert.match(hint("corrupt", "restore_time"), /Otherwise.* --to$/);
  // No repair makes an archive reach further back.
  assert.doesNotMatch(hint("not_found", "restore_time"), repair);
});

Deno.test("findHint() does not promise that a deleted queue or cursor resumes", () => {
  const error = new ProglogError("fenced", 'Queue "mail" was deleted');
  assert.match(findHint(error, "work"), /repeats all jobs/);
  assert.match(findHint(error, "consume"), /unless the cursor was deleted/);
});
