/** Tests logins, sessions and logouts on three replicas in virtual time. */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { CREDENTIAL_LOGOUTS_MAX } from "../../../../core/cluster/access/logouts.ts";
import { derivePassword, findClientKey } from "../../../../net/passwords.ts";
import {
  formatSession,
  startSession,
} from "../../../../net/service/access/sessions.ts";
import { fc } from "../../../support/property.ts";
import { createTestCall } from "../../../support/test_service.ts";
import { callAs, put, remove, token, user, withChanges } from "./changes.ts";
import { TOKEN as FILE_TOKEN, toPeer } from "./cluster.ts";
import { encodeAccessCommand } from "../../../../core/cluster/access/access_state.ts";

const HOUR_MS = 3_600_000;
const REJECTED = { code: "unauthenticated" };
const ANN_TOKEN = "proglog_token_of_ann";

/** Runs a test with the user "ann", who has a token. Requests go to a follower. */
function withSessions(test) {
  return withChanges(async (change, cluster) => {
    await change([put(token("ann", ANN_TOKEN)), put(token("cy"))]);
    const { time } = cluster.world;
    const { service } = cluster.follower;
    const peer = toPeer(undefined);
    const admit = (session, node = cluster.follower) =>
      node.service.authenticator.admitToken(peer, session, "current");
    const logIn = async (secret, subject = "") =>
      (await cluster.settled(
        service.sessions.logIn(createTestCall({ peer }), { subject, secret }),
      )).session;
    const logOut = (session, as = session) =>
      cluster.settled(
        service.sessions.logOut(createTestCall({ peer: admit(as) }), {
          session,
        }),
      );
    const wallMs = time.wallMs.bind(time);
    let offsetMs = 0;
    time.wallMs = () => wallMs() + offsetMs;
    const skip = (ms) => offsetMs += ms;
    await test({ change, cluster, admit, logIn, logOut, skip });
  });
}

Deno.test("logIn() stores nothing, and its session works on every node until the token is revoked", () =>
  withSessions(async ({ change, cluster, admit, logIn }) => {
    const { revision } = cluster.leader.replica.access;
    const session = await logIn(ANN_TOKEN);
    assert.equal(cluster.leader.replica.access.revision, revision);
    const caller = admit(session, cluster.leader);
    assert.equal(caller.subject, "ann");
    await change([remove(token("ann", ANN_TOKEN))]);
    assert.throws(caller.verify, REJECTED);
    await assert.rejects(logIn(session), REJECTED);
    await assert.rejects(logIn(ANN_TOKEN), REJECTED);
  }));

Deno.test("logIn() rejects a disabled user, another name, and a token of a file", () =>
  withSessions(async ({ change, logIn }) => {
    await assert.rejects(logIn(ANN_TOKEN, "cy"), /belongs to "ann"/);
    await assert.rejects(logIn(FILE_TOKEN), /node's file/);
    await assert.rejects(logIn("unknown"), REJECTED);
    // The audit log has the message, which must not repeat a token in the wrong field.
    await assert.rejects(logIn("ann", ANN_TOKEN), {
      message: /^Cannot log in: /,
    });
    await change([put(user("ann", "disabled"))]);
    await assert.rejects(logIn(ANN_TOKEN), /disabled/);
  }));

Deno.test("the session of a password needs a gossip key, and ends when the password is set again", () =>
  withSessions(async ({ change, cluster, admit }) => {
    // Hashing takes real time, so the hashes are computed outside the virtual time.
    const parameters = { mechanism: "SCRAM-SHA-512" };
    const hashes = [
      await derivePassword("the same text", parameters),
      await derivePassword("the same text", parameters),
    ];
    const set = (hash) =>
      change([put({ kind: "password", subject: "ann", ...hash })]);
    await set(hashes[0]);
    const [stored] = cluster.leader.replica.access.listOf("password", "ann");
    const secret = await findClientKey("the same text", stored);
    const nowMs = Math.floor(cluster.world.time.wallMs());
    const [session, guessed] = ["key", undefined].map((gossipKey) =>
      formatSession(
        startSession({ stored, secret, gossipKey }, { id: "a", nowMs }),
      )
    );
    // A client that knows the salt could otherwise test passwords without a throttle.
    assert.throws(() => admit(guessed), REJECTED);
    cluster.gossipKeys = ["next", "key"];
    const caller = admit(session);
    await set(hashes[1]);
    assert.throws(caller.verify, REJECTED);
    assert.throws(() => admit(session), REJECTED);
  }));

Deno.test("a session lasts an hour, and renewals at most twelve", () =>
  withSessions(async ({ cluster, admit, logIn, skip }) => {
    const first = await logIn(ANN_TOKEN);
    const caller = admit(first);
    const { authenticator } = cluster.follower.service;
    const { generation } = authenticator;
    skip(0.9 * HOUR_MS);
    let session = await logIn(first);
    skip(0.2 * HOUR_MS);
    // The watchers of idle streams check their callers only if this counter changes.
    assert.ok(authenticator.generation > generation);
    assert.throws(caller.verify, /session has expired/);
    await assert.rejects(logIn(first), /session has expired/);
    for (let step = 0; step < 21; step++) {
      skip(0.5 * HOUR_MS);
      session = await logIn(session);
    }
    skip(0.5 * HOUR_MS);
    assert.throws(() => admit(session), /session has expired/);
  }));

Deno.test("a session cannot be altered, nor created from a stored hash", () =>
  withSessions(async ({ cluster, admit, logIn }) => {
    const session = await logIn(ANN_TOKEN);
    const [prefix, claimsText, proof] = session.split(".");
    assert.ok(!Buffer.from(proof, "base64url").includes(ANN_TOKEN));
    const claims = JSON.parse(Buffer.from(claimsText, "base64url"));
    const field = fc.constantFrom(...Object.keys(claims));
    const value = fc.oneof(
      fc.jsonValue(),
      fc.constantFrom("cy", 1e300, claims.endMs + 1),
    );
    fc.assert(fc.property(field, value, (name, value) => {
      const altered = Buffer.from(JSON.stringify({ ...claims, [name]: value }));
      const text = [prefix, altered.toString("base64url"), proof].join(".");
      assert.throws(() => admit(text), REJECTED);
    }));
    fc.assert(fc.property(fc.string(), (text) => {
      assert.throws(() => admit(`${prefix}.${text}`), REJECTED);
      assert.throws(() => admit(`${prefix}.${claimsText}.${text}`), REJECTED);
    }));
    const [stored] = cluster.leader.replica.access.listOf("token", "ann");
    const login = { stored, secret: Buffer.from(stored.hash, "hex") };
    const forged = startSession(login, { id: "a", nowMs: claims.untilMs });
    assert.throws(() => admit(formatSession(forged)), REJECTED);
  }));

Deno.test("logOut() ends one session of the caller, and listings omit it", () =>
  withSessions(async ({ cluster, admit, logIn, logOut }) => {
    const [session, other] = [await logIn(ANN_TOKEN), await logIn(ANN_TOKEN)];
    await assert.rejects(logOut(session, "cy"), { code: "permission_denied" });
    const caller = admit(session, cluster.leader);
    const { revision } = cluster.leader.replica.access;
    await logOut(session);
    assert.equal(cluster.leader.replica.access.revision, revision);
    assert.throws(caller.verify, /logout/);
    await logOut(session, other);
    assert.equal(admit(other).subject, "ann");
    const { entries } = await cluster.settled(
      cluster.leader.service.access.list(callAs("bob"), { kinds: ["token"] }),
    );
    assert.equal(entries.length, 2);
  }));

Deno.test("logOut() fails on a deposed leader", () =>
  withSessions(async ({ cluster, admit, logIn }) => {
    const session = await logIn(ANN_TOKEN);
    const error = await cluster.withDeposedLeader((node) =>
      node.service.sessions.logOut(
        createTestCall({ peer: admit(session, node) }),
        { session },
      )
        .then(() => undefined, (error) => error)
    );
    assert.match(error.code, /unavailable|not_leader/);
  }));

Deno.test("logOut() ends the oldest sessions of a credential instead of failing at the limit", () =>
  withSessions(async ({ admit, logIn, logOut, skip }) => {
    const [oldest, foreign] = [await logIn(ANN_TOKEN), await logIn("cy")];
    const ended = [];
    for (let n = 0; n <= CREDENTIAL_LOGOUTS_MAX; n++) {
      skip(1);
      ended.push(await logIn(ANN_TOKEN));
    }
    const newest = await logIn(ANN_TOKEN);
    for (const session of ended) await logOut(session);
    for (const session of [oldest, ...ended]) {
      assert.throws(() => admit(session), REJECTED);
    }
    assert.equal(admit(newest).subject, "ann");
    assert.equal(admit(foreign).subject, "cy");
  }));

Deno.test("a logout that is stored as a token ends its session, and listings omit it", () =>
  withSessions(async ({ cluster, admit, logIn }) => {
    const { replica, service } = cluster.leader;
    const session = await logIn(ANN_TOKEN);
    const entry = {
      ...token("ann"),
      hash: service.authenticator.openSession(session).logoutHash,
      untilMs: cluster.world.time.wallMs(),
      createdBy: "*logout",
    };
    const { revision } = replica.access;
    const command = encodeAccessCommand({ revision, changes: [put(entry)] });
    assert.ok((await cluster.settled(replica.execute(command))).ok);
    await cluster.world.converge();
    assert.throws(() => admit(session), REJECTED);
    assert.ok(replica.access.logouts.isEmpty);
    const { entries } = await cluster.settled(
      service.access.list(callAs("bob"), { kinds: ["token"] }),
    );
    assert.equal(entries.length, 2);
  }));
