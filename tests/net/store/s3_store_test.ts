import assert from "node:assert/strict";
import { listObjects } from "../../../core/object_store.ts";
import { getBucketUrl } from "../../../net/store/s3/s3_store.ts";
import { makeTestCertificates } from "../../support/test_certificates.ts";
import { VirtualTime } from "../../support/virtual_time.ts";
import {
  type Handler,
  openMockStore,
  respond,
  respondError,
  startMock,
  STATIC_KEYS,
} from "./mock_server.ts";

const ABC = new TextEncoder().encode("abc");

function listing(content: string) {
  return respond(
    200,
    `<ListBucketResult xmlns="x">${content}</ListBucketResult>`,
  );
}

function contents(key: string) {
  return `<Contents><Key>${key}</Key><Size>7</Size></Contents>`;
}

function nextPage(token: string) {
  return `<IsTruncated>true</IsTruncated><NextContinuationToken>${token}</NextContinuationToken>`;
}

Deno.test("getBucketUrl() uses virtual-hosted style only for Amazon S3", () => {
  const cases = [
    ["logs", "", "eu-west-1", "https://logs.s3.eu-west-1.amazonaws.com"],
    ["a.b", "", "eu-west-1", "https://s3.eu-west-1.amazonaws.com/a.b"],
    ["logs", "", "cn-north-1", "https://logs.s3.cn-north-1.amazonaws.com.cn"],
    ["b.c", "", "eusc-de-east-1", "https://s3.eusc-de-east-1.amazonaws.eu/b.c"],
    ["logs", "https://s3.test/v1", "auto", "https://s3.test/v1/logs"],
  ] as const;
  for (const [bucket, endpoint, region, url] of cases) {
    assert.equal(getBucketUrl({ bucket, prefix: "", endpoint, region }), url);
  }
});

Deno.test("S3Store.put() sends a signed Content-MD5 and retries transient failures", async () => {
  await using s3 = await startMock();
  using store = openMockStore(s3.url);
  s3.script(
    (response) => void response.destroy(),
    respondError(503, "SlowDown"),
    respondError(400, "BadDigest"),
    respond(200, "", { etag: "x" }),
  );
  await store.put("a", ABC);
  assert.deepEqual(store.stats.put, {
    requests: 1,
    retries: 3,
    failures: 0,
    bytes: 3,
  });
  for (const { url, headers, body } of s3.requests) {
    assert.deepEqual([url.pathname, body], ["/bucket/root/a", "abc"]);
    // The digest of "abc" from RFC 1321.
    assert.equal(headers["content-md5"], "kAFQmDzST7DWlj99KOF/cg==");
    assert.match(`${headers.authorization}`, /SignedHeaders=content-md5;/);
  }
});

Deno.test("S3Store.get() names the cause of a failure and bounds its retries", async () => {
  await using s3 = await startMock();
  using store = openMockStore(s3.url);
  const moved = { "x-amz-bucket-region": "eu-west-1" };
  const cases = [
    [respondError(503, "SlowDown"), "unavailable", /throttling/, 9],
    [respond(429, ""), "unavailable", /throttling/, 9],
    [respondError(500, "InternalError"), "unavailable", /server failed/, 4],
    [respondError(403, "AccessDenied"), "permission_denied", /s3:GetObject/, 1],
    [respondError(412, "PreconditionFailed"), "already_exists", /exists/, 1],
    [respondError(507, "XMinioStorageFull"), "unavailable", /is full/, 1],
    [respondError(403, "QuotaExceeded"), "unavailable", /is full/, 1],
    [
      respond(
        403,
        "<Error><Code>AccessDenied</Code><Message>Bucket size quota is reached</Message></Error>",
      ),
      "unavailable",
      /is full/,
      1,
    ],
    [respondError(404, "NoSuchKey"), "not_found", /does not exist/, 1],
    [respondError(404, "NoSuchBucket"), "invalid_argument", /bucket/, 1],
    [respond(404, "no route"), "unavailable", /not from an S3 API/, 1],
    [respond(301, "", moved), "invalid_argument", /region eu-west-1/, 1],
    [respond(400, "", moved), "invalid_argument", /region eu-west-1/, 1],
    [
      respond(307, "", { location: `${s3.url}/b` }),
      "invalid_argument",
      /redirect/,
      1,
    ],
    [
      respond(200, "<p>", { "content-type": "text/html" }),
      "unavailable",
      /web page/,
      1,
    ],
  ] as const;
  for (const [handler, code, message, attempts] of cases) {
    s3.script(handler);
    await assert.rejects(store.get("a"), { code, message });
    assert.equal(s3.requests.length, attempts);
  }
});

Deno.test("S3Store.get() never returns bytes other than the range", async () => {
  await using s3 = await startMock();
  using store = openMockStore(s3.url);
  const partial = (body: string, range: string) =>
    respond(206, body, { "content-range": `bytes ${range}` });
  const truncated: Handler = (response) => {
    const headers = { "content-length": 3, "content-range": "bytes 1-3/9" };
    response.writeHead(206, headers).write("b", () => response.destroy());
  };
  const cases = [
    [respond(200, "abc"), "unavailable"],
    [respond(200, "abcdefghi"), "unavailable"],
    [partial("abc", "0-2/9"), "unavailable"],
    [partial("bc", "1-2/9"), "unavailable"],
    [partial("bc", "1-2/4"), "unavailable"],
    [truncated, "unavailable"],
    [partial("bc", "1-2/3"), "corrupt"],
  ] as const;
  for (const [handler, code] of cases) {
    s3.script(handler);
    await assert.rejects(store.get("a", { position: 1, length: 3 }), { code });
  }
});

Deno.test("S3Store.get() stops reading a chunked response that exceeds its range", async () => {
  await using s3 = await startMock();
  using store = openMockStore(s3.url);
  s3.script((response) => {
    response.writeHead(206, { "content-range": "bytes 1-3/9" }).write("bcd");
    response.end("e");
  });
  await assert.rejects(store.get("a", { position: 1, length: 3 }), {
    message: /has more than 3 bytes/,
  });
});

Deno.test("S3Store.get() reports a skewed clock if the server sends no date", async () => {
  await using s3 = await startMock();
  using store = openMockStore(s3.url);
  const body = "<Error><Code>RequestTimeTooSkewed</Code></Error>";
  s3.script(respond(403, body, { date: "unknown" }));
  await assert.rejects(store.get("a"), { message: /clock differs from/ });
});

Deno.test("S3Store.put() and delete() do not take a web page for success", async () => {
  await using s3 = await startMock();
  using store = openMockStore(s3.url);
  s3.script(respond(200, "<html></html>"));
  await assert.rejects(store.put("a", ABC), { code: "unavailable" });
  await assert.rejects(store.delete("a"), { code: "unavailable" });
});

Deno.test("S3Store.get() times out on a stalled body", async () => {
  await using s3 = await startMock();
  const time = new VirtualTime();
  using store = openMockStore(s3.url, STATIC_KEYS, {
    clock: time,
    scheduler: {
      after(delayMs, callback) {
        if (delayMs > 1000) return time.after(delayMs, callback);
        const timer = setTimeout(callback);
        return () => clearTimeout(timer);
      },
    },
  });
  s3.script((response) => {
    response.writeHead(200, { "content-length": 3 })
      .write("a", () => time.advance(10_000));
  });
  await assert.rejects(store.get("a"), {
    code: "unavailable",
    message: /timed out after waiting 10 s/,
  });
  assert.equal(s3.requests.length, 2);
  assert.equal(time.timerCount, 0);
});

Deno.test("S3Store.put() waits for an upload that is still in the send buffer", async () => {
  await using s3 = await startMock();
  const time = new VirtualTime();
  using store = openMockStore(s3.url, STATIC_KEYS, {
    clock: time,
    scheduler: time,
  });
  const respondAfter = (delayMs: number): Handler => (response) => {
    time.advance(delayMs);
    response.writeHead(200, { etag: "e" }).end();
  };
  const body = new Uint8Array(6 * 1024 * 1024);
  // A link of 1 Mbit/s takes 34 seconds for a full buffer.
  s3.script(respondAfter(34_000));
  await store.put("a", body);
  s3.script(respondAfter(50_000));
  await assert.rejects(store.put("a", body), { message: /waiting 50 s/ });
});

Deno.test("S3Store.put() signs its request for server-side encryption", async () => {
  await using s3 = await startMock();
  s3.script(respond(200, "", { etag: "e" }));
  const encryption = { algorithm: "aws:kms", kmsKey: "alias/logs" } as const;
  using encrypting = openMockStore(s3.url, STATIC_KEYS, { encryption });
  using plain = openMockStore(s3.url);
  await encrypting.put("a", ABC);
  // Amazon S3 rejects a read that has these headers.
  await encrypting.get("a");
  await plain.put("a", ABC);
  const name = "x-amz-server-side-encryption";
  assert.deepEqual(
    s3.requests.map(({ headers }) => [
      headers[name],
      headers[`${name}-aws-kms-key-id`],
      headers.authorization?.includes(`${name};${name}-aws-kms-key-id`),
    ]),
    [
      ["aws:kms", "alias/logs", true],
      [undefined, undefined, false],
      [undefined, undefined, false],
    ],
  );
});

Deno.test("S3Store.close() ends a request that is in flight", async () => {
  await using s3 = await startMock();
  using store = openMockStore(s3.url);
  s3.script(() => store.close());
  await assert.rejects(store.get("a"), {
    code: "unavailable",
    message: /closed/,
  });
  assert.equal(s3.requests.length, 1);
});

Deno.test("S3Store.list() follows continuation tokens across an empty page", async () => {
  await using s3 = await startMock();
  using store = openMockStore(s3.url);
  s3.script(
    listing(
      contents("root/") + contents("root/a&amp;&#x42;&#67;") + nextPage("1+/="),
    ),
    listing(nextPage("2")),
    listing(contents("root/b") + nextPage("").replace("true", "false")),
  );
  assert.deepEqual(await Array.fromAsync(listObjects(store, "")), [
    { key: "a&BC", sizeBytes: 7 },
    { key: "b", sizeBytes: 7 },
  ]);
  assert.deepEqual(
    s3.requests.map(({ url }) => url.searchParams.get("continuation-token")),
    [null, "1+/=", "2"],
  );
});

Deno.test("S3Store.list() rejects a listing that is incomplete or never ends", async () => {
  await using s3 = await startMock();
  using store = openMockStore(s3.url);
  const cases = [
    [listing("<IsTruncated>true</IsTruncated>"), /no continuation token/],
    [listing(nextPage("same")), /repeats the continuation token/],
    [listing(contents("other/a")), /outside the prefix/],
    [
      listing("<Contents><Key>root/a</Key></Contents>"),
      /without a key or a size/,
    ],
    [respond(200, `<ListBucketResult>${contents("root/a")}`), /not a listing/],
  ] as const;
  for (const [handler, message] of cases) {
    s3.script(handler);
    const objects = Array.fromAsync(listObjects(store, ""));
    await assert.rejects(objects, { code: "unavailable", message });
  }
});

Deno.test("S3Store removes secrets that the server repeats in an error", async () => {
  await using s3 = await startMock();
  const env = { ...STATIC_KEYS, AWS_SESSION_TOKEN: "token/1" };
  using store = openMockStore(s3.url, env);
  s3.script(
    respondError(400, "InvalidToken", "token/1 token%2F1\nsecret/key+1"),
  );
  await assert.rejects(store.get("a"), {
    code: "permission_denied",
    message: /InvalidToken, \[redacted\] \[redacted\] \[redacted\]\)$/,
  });
});

Deno.test("S3Store trusts a private CA only through AWS_CA_BUNDLE", async () => {
  const certificates = makeTestCertificates();
  using _ = { [Symbol.dispose]: certificates.remove };
  const { cert, key } = certificates.server;
  await using s3 = await startMock({ cert, key });
  s3.script(respond(200, "abc"));
  const withBundle = (name: string) =>
    openMockStore(s3.url, {
      ...STATIC_KEYS,
      AWS_CA_BUNDLE: `${certificates.directory}/${name}`,
    });

  using untrusting = openMockStore(s3.url);
  await assert.rejects(untrusting.get("a"), { message: /set AWS_CA_BUNDLE/ });
  using misconfigured = withBundle("ca-key.pem");
  await assert.rejects(misconfigured.get("a"), {
    message: /no PEM certificate/,
  });
  assert.equal(s3.requests.length, 0);
  using trusting = withBundle("ca.pem");
  assert.deepEqual(await trusting.get("a"), ABC);
});

Deno.test("S3Store reads AWS_CA_BUNDLE again after a failed handshake", async () => {
  const [old, next] = [makeTestCertificates(), makeTestCertificates()];
  using _ = {
    [Symbol.dispose]: () => [old, next].forEach((it) => it.remove()),
  };
  await using s3 = await startMock({
    cert: next.server.cert,
    key: next.server.key,
  });
  s3.script(respond(200, "abc"));
  const AWS_CA_BUNDLE = `${old.directory}/ca.pem`;
  using store = openMockStore(s3.url, { ...STATIC_KEYS, AWS_CA_BUNDLE });
  await assert.rejects(store.get("a"), { message: /not signed by/ });
  Deno.writeTextFileSync(AWS_CA_BUNDLE, next.server.ca, { append: true });
  assert.deepEqual(await store.get("a"), ABC);
});

Deno.test("S3Store uses HTTPS_PROXY for TLS only, and hides its password", async () => {
  await using s3 = await startMock();
  await using proxy = await startMock();
  const targets: string[] = [];
  proxy.server.on("connect", (request, socket) => {
    targets.push(`http://${request.url}`);
    socket.end("HTTP/1.1 407 Proxy Authentication Required\r\n\r\n");
  });
  const HTTPS_PROXY = proxy.url.replace("http://", "user:hunter2@");
  const env = { ...STATIC_KEYS, HTTPS_PROXY };
  using plain = openMockStore(s3.url, env);
  await plain.get("a");
  assert.equal(s3.requests.length, 1);

  using secure = openMockStore(s3.url.replace("http", "https"), env);
  await assert.rejects(secure.get("a"), { message: /^(?!.*hunter2).* 407 / });
  assert.deepEqual(new Set(targets), new Set([s3.url]));
});
