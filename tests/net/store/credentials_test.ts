import assert from "node:assert/strict";
import { setTimeout } from "node:timers/promises";
import {
  fetchCredentials,
  getMetadataUrl,
  isTrustedContainerUrl,
} from "../../../net/store/s3/credential_sources.ts";
import { VirtualTime } from "../../support/virtual_time.ts";
import {
  type Handler,
  openMockStore,
  type ReceivedRequest,
  respond,
  respondError,
  startMock,
  STATIC_KEYS,
} from "./mock_server.ts";

const MINUTE_MS = 60_000;

function formatJson(id: number, expiration = "2100-01-01T00:00:00Z") {
  return JSON.stringify({
    AccessKeyId: `id${id}`,
    SecretAccessKey: "secret",
    Token: `session${id}`,
    Expiration: expiration,
  });
}

/** The two flows that exchange a token for temporary credentials. */
const FLOWS = {
  "IRSA": {
    env: (url: string, path: string) => ({
      AWS_ENDPOINT_URL_STS: url,
      AWS_ROLE_ARN: "arn:aws:iam::1:role/proglog",
      AWS_WEB_IDENTITY_TOKEN_FILE: path,
    }),
    readToken({ body }: ReceivedRequest) {
      const form = new URLSearchParams(body);
      assert.equal(form.get("Action"), "AssumeRoleWithWebIdentity");
      assert.equal(form.get("RoleArn"), "arn:aws:iam::1:role/proglog");
      return form.get("WebIdentityToken");
    },
    format: (
      id: number,
      expiration: string,
    ) => `<Credentials><AccessKeyId>id${id}</AccessKeyId>
      <SecretAccessKey>secret</SecretAccessKey>
      <SessionToken>session${id}</SessionToken>
      <Expiration>${expiration}</Expiration></Credentials>`,
  },
  "Pod Identity": {
    env: (url: string, path: string) => ({
      AWS_CONTAINER_CREDENTIALS_FULL_URI: `${url}/v1/credentials`,
      AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE: path,
    }),
    readToken: ({ headers }: ReceivedRequest) => headers.authorization,
    format: formatJson,
  },
};

/** Starts a bucket, and an issuer whose credentials are valid for an hour. */
async function setUp(flow: typeof FLOWS[keyof typeof FLOWS]) {
  const [s3, issuer] = [await startMock(), await startMock()];
  const clock = new VirtualTime();
  const tokenPath = Deno.makeTempFileSync();
  Deno.writeTextFileSync(tokenPath, "\ufefftoken-1\r\n");
  let issuedCount = 0;
  const issue: Handler = (response) => {
    const expiration = new Date(clock.wallMs() + 60 * MINUTE_MS).toISOString();
    response.end(flow.format(++issuedCount, expiration));
  };
  issuer.script(issue);
  const warnings: string[] = [];
  const store = openMockStore(s3.url, flow.env(issuer.url, tokenPath), {
    clock,
    onWarning: (message) => warnings.push(message),
  });
  return {
    ...{ s3, issuer, issue, clock, tokenPath, store, warnings },
    /** Sends a request, and returns the session token that it carried. */
    async getSession() {
      await store.get("a");
      return s3.requests.at(-1)?.headers["x-amz-security-token"];
    },
    async [Symbol.asyncDispose]() {
      store.close();
      await s3[Symbol.asyncDispose]();
      await issuer[Symbol.asyncDispose]();
      Deno.removeSync(tokenPath);
    },
  };
}

async function waitFor(isDone: () => boolean | Promise<boolean>) {
  for (let attempt = 0; !await isDone(); attempt++) {
    assert.ok(attempt < 10_000, `Timed out waiting for ${isDone}`);
    await setTimeout(1);
  }
}

for (const [name, flow] of Object.entries(FLOWS)) {
  Deno.test(`S3Store with ${name} refreshes once before expiry, with the current token`, async () => {
    await using fixture = await setUp(flow);
    const { issuer, clock, getSession } = fixture;
    await Promise.all([getSession(), getSession(), getSession()]);
    clock.advance(45 * MINUTE_MS);
    assert.equal(await getSession(), "session1");

    Deno.writeTextFileSync(fixture.tokenPath, "token-2");
    clock.advance(10 * MINUTE_MS);
    assert.equal(await getSession(), "session1");
    await waitFor(async () => await getSession() === "session2");
    assert.deepEqual(issuer.requests.map(flow.readToken), [
      "token-1",
      "token-2",
    ]);

    clock.advance(120 * MINUTE_MS);
    assert.equal(await getSession(), "session3");
  });

  Deno.test(`S3Store with ${name} uses its credentials until expiry while refreshes fail`, async () => {
    await using fixture = await setUp(flow);
    const { issuer, clock, warnings, getSession } = fixture;
    await getSession();
    issuer.script(respondError(500, "InternalFailure"));
    clock.advance(55 * MINUTE_MS);
    await getSession();
    await waitFor(() => warnings.length === 1);
    assert.equal(await getSession(), "session1");
    assert.equal(issuer.requests.length, 1);

    clock.advance(5 * MINUTE_MS);
    await assert.rejects(getSession(), { code: "unavailable" });
    issuer.script(fixture.issue);
    assert.equal(await getSession(), "session2");
  });

  Deno.test(`S3Store with ${name} replaces rejected credentials once per request`, async () => {
    await using fixture = await setUp(flow);
    const { s3, getSession } = fixture;
    s3.script(respondError(400, "ExpiredToken"), respond(200));
    assert.equal(await getSession(), "session2");
    s3.script(respondError(400, "ExpiredToken"));
    await assert.rejects(getSession(), { code: "permission_denied" });
    assert.equal(s3.requests.length, 2);
  });

  Deno.test(`S3Store with ${name} names the cause of a failure without secrets`, async () => {
    await using fixture = await setUp(flow);
    const { issuer, getSession } = fixture;
    issuer.script(respondError(403, "AccessDenied", "token-1 is not trusted"));
    await assert.rejects(getSession(), {
      code: "permission_denied",
      message: /AccessDenied.*\[redacted\] is not trusted/,
    });
    issuer.script(respond(200, flow.format(1, "soon")));
    await assert.rejects(getSession(), { message: /no valid Expiration$/ });
    Deno.writeTextFileSync(fixture.tokenPath, "\n");
    await assert.rejects(getSession(), { message: /TOKEN_FILE\) is empty$/ });
    assert.equal(fixture.s3.requests.length, 0);
  });
}

Deno.test("S3Store rejects missing or malformed credentials without a request", async () => {
  await using s3 = await startMock();
  const cases = [
    [{}, /no credentials were found/],
    [{ AWS_ACCESS_KEY_ID: "id" }, /AWS_SECRET_ACCESS_KEY is not set$/],
    [
      { ...STATIC_KEYS, AWS_SESSION_TOKEN: "a\nb" },
      /printable ASCII characters$/,
    ],
    [FLOWS.IRSA.env(s3.url, "/missing/token"), /token .* does not exist$/],
    [FLOWS.IRSA.env(s3.url, "/"), /it is not a regular file$/],
    [{ AWS_CONTAINER_CREDENTIALS_RELATIVE_URI: "v2" }, /start with "\/"$/],
  ] as const;
  for (const [env, message] of cases) {
    using store = openMockStore(s3.url, env);
    await assert.rejects(store.get("a"), {
      code: "permission_denied",
      message,
    });
  }
  assert.equal(s3.requests.length, 0);
});

Deno.test("S3Store prefers static keys, and trims them", async () => {
  await using s3 = await startMock();
  using store = openMockStore(s3.url, {
    ...FLOWS.IRSA.env(s3.url, "/missing/token"),
    ...STATIC_KEYS,
    AWS_ACCESS_KEY_ID: "key-id\n",
  });
  await store.get("a");
  assert.match(
    `${s3.requests[0]?.headers.authorization}`,
    /Credential=key-id\//,
  );
});

Deno.test("isTrustedContainerUrl() requires TLS for a remote host", () => {
  const isTrusted = (url: string) => isTrustedContainerUrl(new URL(url));
  assert.equal(isTrusted("http://127.0.0.1:1/v1"), true);
  assert.equal(isTrusted("https://issuer.test/v1"), true);
  assert.equal(isTrusted("http://issuer.test/v1"), false);
  assert.equal(isTrusted("http://127.0.0.1.issuer.test/v1"), false);
});

Deno.test("fetchCredentials() asks STS in the region of the process, not of the bucket", async () => {
  const path = Deno.makeTempFileSync();
  using _ = { [Symbol.dispose]: () => Deno.removeSync(path) };
  Deno.writeTextFileSync(path, "token");
  const rows = [
    [{ AWS_REGION: "eu-north-1", AWS_DEFAULT_REGION: "x" }, "eu-north-1"],
    [{ AWS_DEFAULT_REGION: "eu-north-1" }, "eu-north-1"],
    [{ AWS_REGION: "not a region" }, "us-west-2"],
    [{}, "us-west-2"],
  ] as const;
  for (const [variables, region] of rows) {
    const env = { ...FLOWS.IRSA.env("", path), ...variables };
    const context = {
      getEnv: (name: string) => env[name],
      scheduler: new VirtualTime(),
      stallTimeoutMs: 1000,
      signal: new AbortController().signal,
    };
    const http = { send: ({ url }) => Promise.reject(new Error(url.origin)) };
    await assert.rejects(
      fetchCredentials({ context, http, region: "us-west-2" }),
      { message: `https://sts.${region}.amazonaws.com` },
    );
  }
});

Deno.test("S3Store uses the task role of ECS, and refreshes it", async () => {
  await using s3 = await startMock();
  await using agent = await startMock();
  const clock = new VirtualTime();
  const expiration = new Date(clock.wallMs() + 60 * MINUTE_MS).toISOString();
  agent.script(
    respond(200, formatJson(1, expiration)),
    respond(200, formatJson(2)),
  );
  const env = {
    AWS_CONTAINER_CREDENTIALS_RELATIVE_URI: "/v2/credentials/a",
    AWS_CONTAINER_CREDENTIALS_FULL_URI: `${agent.url}/ignored`,
  };
  using store = openMockStore(s3.url, env, {
    clock,
    ecsAgentOrigin: agent.url,
  });
  await store.get("a");
  clock.advance(60 * MINUTE_MS);
  await store.get("a");
  assert.deepEqual(
    s3.requests.map(({ headers }) => headers["x-amz-security-token"]),
    ["session1", "session2"],
  );
  assert.equal(agent.requests[0]?.url.pathname, "/v2/credentials/a");
});

Deno.test("S3Store uses the role of an EC2 instance only if it is selected", async () => {
  await using s3 = await startMock();
  await using metadata = await startMock();
  metadata.script(
    respond(200, "imds-token"),
    respond(200, "my-role\n"),
    respond(200, formatJson(1)),
  );
  const env = { AWS_EC2_METADATA_SERVICE_ENDPOINT: metadata.url };
  using unselected = openMockStore(s3.url, env);
  await assert.rejects(unselected.get("a"), {
    message: /no credentials were found.*--s3-credentials ec2$/,
  });
  assert.equal(metadata.requests.length, 0);

  using selected = openMockStore(
    s3.url,
    { ...env, ...STATIC_KEYS },
    { usesInstanceRole: true },
  );
  await selected.get("a");
  assert.equal(s3.requests[0]?.headers["x-amz-security-token"], "session1");
  const roles = "/latest/meta-data/iam/security-credentials/";
  assert.deepEqual(
    metadata.requests.map(({ method, url, headers }) => [
      `${method} ${url.pathname}`,
      headers["x-aws-ec2-metadata-token"],
      headers["x-aws-ec2-metadata-token-ttl-seconds"],
    ]),
    [
      ["PUT /latest/api/token", undefined, "300"],
      [`GET ${roles}`, "imds-token", undefined],
      [`GET ${roles}my-role`, "imds-token", undefined],
    ],
  );
});

Deno.test("S3Store names the reason why an EC2 instance has no credentials", async () => {
  await using s3 = await startMock();
  await using metadata = await startMock();
  const env = { AWS_EC2_METADATA_SERVICE_ENDPOINT: metadata.url };
  const token = respond(200, "imds-token");
  const rows: [Handler[], RegExp][] = [
    [[respond(200, "imds\ntoken")], /printable ASCII characters$/],
    [[token, respond(404)], /this EC2 instance has no IAM role$/],
    [[respond(403, "Forbidden")], /no credentials \(HTTP 403: Forbidden\)$/],
    [[token, respond(401, "imds-token")], /HTTP 401: \[redacted\]/],
    [[(response) => void response.destroy()], /hop limit of 2$/],
  ];
  for (const [handlers, message] of rows) {
    metadata.script(...handlers);
    using store = openMockStore(s3.url, env, { usesInstanceRole: true });
    await assert.rejects(store.get("a"), { message });
  }
  assert.equal(s3.requests.length, 0);
});

Deno.test("getMetadataUrl() follows the variables of the AWS SDKs", () => {
  const getOrigin = (env: Record<string, string>) =>
    getMetadataUrl({ getEnv: (name: string) => env[name] }).origin;
  assert.equal(getOrigin({}), "http://169.254.169.254");
  assert.equal(
    getOrigin({ AWS_EC2_METADATA_SERVICE_ENDPOINT_MODE: "IPv6" }),
    "http://[fd00:ec2::254]",
  );
  assert.throws(() => getOrigin({ AWS_EC2_METADATA_DISABLED: "True" }), {
    message: /AWS_EC2_METADATA_DISABLED forbids/,
  });
});
