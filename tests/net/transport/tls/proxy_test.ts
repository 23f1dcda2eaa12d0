/** Tests the selection of a proxy, and HTTPS requests through one. */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { decodeCertificates, formatBlock } from "../../../../certs/pem.ts";
import { isProxied, parseProxy } from "../../../../net/transport/proxy.ts";
import { respond, startMock } from "../../store/mock_server.ts";
import { callCollector, callS3, withProxy } from "./clients.ts";
import { VALID_MATERIAL } from "./endpoints.ts";

const parse = (url: string, exceptions?: string) =>
  parseProxy({ name: "HTTPS_PROXY", url, exceptions });

Deno.test("isProxied() follows each form of NO_PROXY", () => {
  const rows = [
    [undefined, "s3.example.net", true],
    ["*", "s3.example.net", false],
    ["other.net, Example.NET", "s3.example.net", false],
    [".example.net", "example.net", false],
    ["*.example.net", "s3.example.net", false],
    ["example.net", "badexample.net", true],
    ["my-host:443", "my-host", false],
    ["example.net:9000", "example.net", true],
    ["::1", "::1", false],
    ["[::1]:443", "::1", false],
    ["127.0.0.0/8", "127.1.2.3", false],
    ["127.0.0.0/24", "127.1.2.3", true],
    ["127.0.0.1-127.0.0.9", "127.0.0.5", false],
    ["127.0.0.9-127.0.0.1,127.0.0.0/99,,", "127.0.0.5", true],
  ];
  for (const [exceptions, host, expected] of rows) {
    const proxy = parse("proxy:3128", exceptions);
    assert.equal(isProxied(proxy, { host, port: 443 }), expected, exceptions);
  }
});

Deno.test("parseProxy() decodes a login, and quotes no invalid URL", () => {
  assert.deepEqual(parse("https://a:p%40ss@[::1]"), {
    host: "::1",
    port: 443,
    isSecure: true,
    authorization: `Basic ${btoa("a:p@ss")}`,
    exceptions: [],
  });
  assert.throws(() => parse("socks5://a:secret@proxy"), {
    message: /^HTTPS_PROXY [\w ]+http:\/\/ or https:\/\/ URL$/,
  });
});

Deno.test("HttpsAgent completes requests through a proxy, with its login", async () => {
  const caFile = Deno.makeTempFileSync();
  Deno.writeTextFileSync(caFile, VALID_MATERIAL.ca);
  await using server = await startMock(VALID_MATERIAL);
  server.script(respond(200, "{}"));
  const port = Number(new URL(server.url).port);
  await withProxy(port, async (url, requests) => {
    const HTTPS_PROXY = url.replace("//", "//a:b@");
    const s3 = { AWS_CA_BUNDLE: caFile, HTTPS_PROXY };
    const traces = { OTEL_EXPORTER_OTLP_CERTIFICATE: caFile, HTTPS_PROXY };
    assert.equal(await callS3(port, s3), "no failure");
    const endpoint = `https://localhost:${port}`;
    assert.equal(await callCollector(endpoint, traces), "no failure");
    assert.equal(await callS3(port, { ...s3, NO_PROXY: "*" }), "no failure");
    const tunnel = [`localhost:${port}`, `Basic ${btoa("a:b")}`];
    assert.deepEqual(
      requests.map(({ url, headers }) => [url, headers["proxy-authorization"]]),
      [tunnel, tunnel],
    );
  });
  assert.equal(server.requests.length, 3);
  Deno.removeSync(caFile);
});

Deno.test("the exporter of traces sends plain HTTP to its proxy, after verifying it", async () => {
  await using collector = await startMock();
  await using plain = await startMock();
  await using untrusted = await startMock(VALID_MATERIAL);
  const targets = [];
  plain.server.removeAllListeners("request").on(
    "request",
    (request, response) => {
      targets.push(request.url);
      request.resume().on("end", () => response.end("{}"));
    },
  );
  const call = (HTTP_PROXY) => callCollector(collector.url, { HTTP_PROXY });
  assert.equal(await call(plain.url), "no failure");
  assert.deepEqual(targets, [`${collector.url}/v1/traces`]);
  assert.match(await call(untrusted.url), /certificate/);
  assert.deepEqual([...untrusted.requests, ...collector.requests], []);
});

Deno.test("HttpsAgent names the proxy whose certificate it rejects", async () => {
  await using proxy = await startMock(VALID_MATERIAL);
  const { port } = new URL(proxy.url);
  assert.match(
    await callS3(1, { HTTPS_PROXY: proxy.url }),
    new RegExp(
      `cannot connect to the proxy 127.0.0.1:${port}: the certificate`,
    ),
  );
});

Deno.test("the exporter of traces reads a CA file in any saved form, or names it", async () => {
  await using collector = await startMock(VALID_MATERIAL);
  const path = Deno.makeTempFileSync();
  const call = (content: Uint8Array) => {
    Deno.writeFileSync(path, content);
    const endpoint = collector.url.replace("127.0.0.1", "localhost");
    return callCollector(endpoint, { OTEL_EXPORTER_OTLP_CERTIFICATE: path });
  };
  const [der] = decodeCertificates(VALID_MATERIAL.ca);
  const windows = VALID_MATERIAL.ca.replaceAll("\n", "\r\n")
    .replaceAll("-----BEGIN", "\ufeff-----BEGIN");
  const withTrust = Buffer.concat([der, Buffer.of(0x30, 0)]).toString("base64");
  for (const text of [windows, formatBlock("TRUSTED CERTIFICATE", withTrust)]) {
    assert.equal(await call(Buffer.from(text)), "no failure");
  }
  assert.match(await call(der), new RegExp(`${path} is in binary form`));
  Deno.removeSync(path);
});
