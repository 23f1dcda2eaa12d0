/** Tests the logins of `proglog console --login` over HTTP, with real agents. */
import assert from "node:assert/strict";
import { startConsole } from "../../cli/console/console.ts";
import { freePort } from "../support/free_port.ts";
import { Cluster } from "./support/cluster.ts";
import { until, Workspace } from "./support/process.ts";
import {
  createPerson,
  startSharedConsole,
  Visitor,
} from "./support/shared_console.ts";

const PRODUCE = "log.v1.Log/Produce";
const GET_SERVERS = "log.v1.Log/GetServers";
const CREATE = "proglog.v1.Logs/Create";
const ADA = { json: { subject: "ada", secret: "ada's pass phrase" } };
const record = (log: string) => ({ json: { log, record: { value: "eA==" } } });

Deno.test("two consoles share sessions, which have only their user's grants", (t) =>
  Workspace.use(async (workspace) => {
    const auditFile = workspace.path("audit.jsonl");
    const cluster = await Cluster.start(workspace, {
      args: () => ["--audit-file", auditFile],
    });
    const leader = await cluster.leader();
    const [follower] = cluster.others(leader);
    const port = await freePort();
    await using own = await startSharedConsole(
      cluster,
      cluster.agent(leader).address,
    );
    await using _proxied = await startSharedConsole(cluster, [
      ...cluster.agent(follower).address,
      ...["--port", `${port}`, "--behind-proxy", "https://tools.test/p"],
    ]);
    const proxied = `http://127.0.0.1:${port}/p/`;
    using ada = new Visitor(cluster);
    const status = async (url, options) =>
      (await ada.send(url, options)).status;
    /** Returns the options with which the other console gets the same session. */
    const viaProxy = (cookie = ada.cookie) => ({
      json: {},
      headers: { cookie: cookie.replace(/^[^=]+/, "__Secure-proglog-443") },
    });

    await t.step("a cluster without passwords or tokens says so", async () => {
      const { text } = await ada.send(`${own.url}session`, ADA);
      assert.match(text, /no user has a password or token/);
    });
    const token = await createPerson(cluster, "ada", ["all:ada-*"]);

    await t.step("the console's own certificate grants nothing", async () => {
      for (const cookie of ["", "__Host-proglog-1=x"]) {
        ada.cookie = cookie;
        assert.equal(await status(own.url + GET_SERVERS, { json: {} }), 401);
        assert.equal(await status(`${own.url}findings`), 401);
        assert.equal(await status(`${own.url}explain`), 401);
      }
      const grpc = await ada.send(own.url + GET_SERVERS, {
        json: {},
        headers: { "content-type": "application/grpc", te: "trailers" },
      });
      assert.match(grpc.headers.get("grpc-message"), /does not serve gRPC/);
      assert.equal(await status(`${own.url}healthz`), 200);
    });

    await t.step("calls are authorized and audited as the user", async () => {
      const { headers, text } = await ada.send(`${own.url}session`, ADA);
      assert.equal(text, '{"subject":"ada"}');
      assert.match(
        headers.get("set-cookie"),
        /^__Host-proglog-\d+=[^;]+; Path=\/; Secure; HttpOnly; SameSite=Strict$/,
      );
      const json = { name: "ada-notes" };
      assert.equal(await status(own.url + CREATE, { json }), 200);
      assert.equal(await status(own.url + PRODUCE, record("ada-notes")), 200);
      assert.equal(await status(own.url + PRODUCE, record("default")), 403);
      assert.equal(await status(proxied + GET_SERVERS, viaProxy()), 200);
      const audit = Deno.readTextFileSync(auditFile);
      assert.match(audit, /"act":"Access.LogIn","user":"ada"/);
      assert.match(audit, /"act":"Logs.Create".*"subject":"ada"/);
      assert.match(audit, /"kind":"denied".*Produce","subject":"ada"/);
      assert.doesNotMatch(audit, /pass phrase|proglog_session/);
    });

    await t.step("other sites can neither call nor frame it", async () => {
      for (
        const headers of [
          { origin: "https://other.test" },
          { origin: "null" },
          { origin: new URL(own.url).origin.replace("https", "http") },
          { "sec-fetch-site": "same-site" },
          { "x-forwarded-proto": "http" },
        ]
      ) {
        for (const path of [GET_SERVERS, "session"]) {
          assert.equal(
            await status(own.url + path, { json: {}, headers }),
            403,
          );
        }
      }
      const form = { ...ADA, headers: { "content-type": "text/plain" } };
      assert.equal(await status(`${own.url}session`, form), 400);
      assert.equal(await status(`${own.url}proglog.v1.Access/LogIn`, ADA), 404);
      const link = { headers: { "sec-fetch-site": "cross-site" } };
      const { headers } = await ada.send(own.url, link);
      const policy = headers.get("content-security-policy");
      assert.match(policy, /script-src 'sha256-.*frame-ancestors 'none'/);
      assert.equal(headers.get("cache-control"), "no-store");
    });

    await t.step(
      "a logout ends copies, renewals and streams everywhere",
      async () => {
        const first = ada.cookie;
        const stream = await ada.fetch(`${proxied}log.v1.Log/ConsumeStream`, {
          ...viaProxy(),
          json: { log: "ada-notes" },
        });
        assert.equal(await status(`${own.url}session`, { json: {} }), 200);
        const renewed = ada.cookie;
        assert.notEqual(renewed, first);
        const { text } = await ada.send(`${own.url}session`, {
          method: "DELETE",
        });
        assert.equal(text, "{}");
        assert.match(await stream.text(), /unauthenticated.*logout/);
        for (const cookie of [first, renewed]) {
          assert.equal(
            await status(proxied + GET_SERVERS, viaProxy(cookie)),
            401,
          );
          assert.equal(
            await status(`${proxied}session`, viaProxy(cookie)),
            401,
          );
        }
        const listed = await cluster.run("users", "token", "list", "ada");
        assert.equal(listed.trim().split("\n").length, 2, listed);
      },
    );

    await t.step("failed logins are throttled for each visitor", async () => {
      using visitor = new Visitor(cluster);
      const logIn = async (host, secret) =>
        (await visitor.send(`${proxied}session`, {
          json: { subject: "ada", secret },
          headers: { "x-forwarded-for": `10.9.9.9, ${host}` },
        })).status;
      const statuses = await Promise.all(
        Array.from({ length: 7 }, () => logIn("10.0.0.1", "guess")),
      );
      assert.deepEqual(statuses.sort(), [401, 401, 401, 401, 401, 429, 429]);
      assert.equal(await logIn("10.0.0.1", ADA.json.secret), 429);
      assert.equal(await logIn("10.0.0.2", ADA.json.secret), 200);
    });

    await t.step(
      "the anonymous console has only that subject's grants",
      async () => {
        await cluster.run("access", "grant", "*anonymous", "produce:ada-notes");
        const files = ["peer.pem", "peer-key.pem", "ca.pem"];
        const [certFile, keyFile, caFile] = files.map((name) =>
          workspace.path(`config/${name}`)
        );
        const served = await startConsole({
          visitors: { kind: "anonymous", hosts: [] },
          connection: {
            addrs: [cluster.agent(follower).address[1]],
            tls: { certFile, keyFile, caFile },
          },
          host: "127.0.0.1",
          port: 0,
          isReadOnly: false,
        });
        try {
          const { url } = served;
          assert.equal(await status(url + PRODUCE, record("ada-notes")), 200);
          assert.equal(await status(url + PRODUCE, record("default")), 403);
          const recover = {
            json: {
              subject: "eve",
              credential: {
                kind: "token",
                subject: "eve",
                secret: "e".repeat(40),
              },
            },
          };
          assert.equal(
            await status(`${url}proglog.v1.Access/Recover`, recover),
            403,
          );
          const foreign = {
            json: {},
            headers: { origin: "http://other.test" },
          };
          assert.equal(await status(url + GET_SERVERS, foreign), 403);
        } finally {
          await served.close();
        }
      },
    );

    await t.step(
      "people log in after the console's only --addr has failed",
      async () => {
        await cluster.agent(leader).stop("SIGKILL");
        const login = { json: { secret: ` ${token}\n` } };
        assert.equal(await status(`${own.url}session`, login), 200);
        await cluster.leader(cluster.others(leader));
        assert.equal(await status(own.url + PRODUCE, record("ada-notes")), 200);
      },
    );

    await t.step(
      "without a majority, people log in and see the nodes",
      async () => {
        const [, other] = cluster.others(leader);
        await cluster.agent(other).stop("SIGKILL");
        assert.equal(await status(`${own.url}session`, ADA), 200);
        await until(
          "the remaining node responds",
          async () => await status(own.url + GET_SERVERS, { json: {} }) === 200,
        );
      },
    );
  }));
