import assert from "node:assert/strict";
import { parseArchiveAddress } from "../../../net/store/address.ts";
import { openObjectStore } from "../../../net/store/open.ts";

Deno.test("parseArchiveAddress() normalizes a URL, and is idempotent", () => {
  const cases = [
    [" S3://logs/a/b//\n", "s3://logs/a/b"],
    ["s3://logs/", "s3://logs"],
    ["s3://logs/team@eu/12:00 %41", "s3://logs/team@eu/12:00 %41"],
    ["file:///mnt//my archive/", "file:///mnt/my%20archive"],
    ["file://localhost/mnt/a/../b", "file:///mnt/b"],
    ["file:/mnt/a@b", "file:///mnt/a@b"],
    [`s3://logs/${"a".repeat(245)}`, `s3://logs/${"a".repeat(245)}`],
  ] as const;
  for (const [input, url] of cases) {
    const address = parseArchiveAddress({ url: input });
    assert.deepEqual(address, { url, endpoint: "", region: "" });
    assert.deepEqual(parseArchiveAddress(address), address);
  }
});

Deno.test("parseArchiveAddress() normalizes an endpoint", () => {
  const cases = [
    ["HTTPS://S3.Test:443/", "https://s3.test"],
    ["http://[::1]:9000/storage/s3/", "http://[::1]:9000/storage/s3"],
  ] as const;
  for (const [endpoint, expected] of cases) {
    const address = parseArchiveAddress({ url: "s3://logs", endpoint });
    assert.equal(address.endpoint, expected);
  }
});

Deno.test("parseArchiveAddress() names the cause of an error, and repeats no secret", () => {
  const url = "s3://logs";
  const cases = [
    [{ url: "" }, /expected s3:\/\/BUCKET/],
    [{ url: "/mnt/a" }, /use file:\/\/\/mnt\/a/],
    [{ url: "https://s3.test/logs" }, /as the endpoint/],
    [{ url: "s3://s3.test:9000/logs" }, /as the endpoint/],
    [{ url: "s3:///a" }, /bucket name is missing/],
    [{ url: "s3://my logs" }, /not a valid bucket name/],
    [{ url: "s3://xn--a" }, /not a valid bucket name/],
    [{ url: "s3://logs/a/../b" }, /segment/],
    [{ url: "s3://id:hunter2/x+y@logs/a" }, /credentials/],
    [{ url: "s3://logs?key=hunter2" }, /"\?"/],
    [{ url: `s3://logs/${"é".repeat(123)}` }, /256 bytes/],
    [{ url: "file://mnt/a" }, /three slashes/],
    [{ url: "file:///" }, /directory is missing/],
    [{ url: "file:///100%" }, /percent-encoding/],
    [{ url: "file:///a", region: "eu" }, /only to an s3/],
    [{ url, endpoint: "s3.test:9000" }, /must start with https/],
    [{ url, endpoint: "https://http://s3.test" }, /host or port/],
    [{ url, endpoint: "http://s3.test:99999" }, /host or port/],
    [{ url, endpoint: "https://id:hunter2@s3.test" }, /credentials/],
    [{ url, endpoint: "id:/hunter2@s3.test" }, /must start with https/],
    [{ url, region: "eu.test/" }, /such as eu-west-1/],
  ] as const;
  for (const [input, message] of cases) {
    const parse = () => parseArchiveAddress(input);
    assert.throws(parse, { code: "invalid_argument", message });
    assert.throws(parse, (error) => !String(error).includes("hunter2"));
  }
});

Deno.test("openObjectStore() reports an invalid address on the first request", async () => {
  const address = { url: "ftp://logs", endpoint: "", region: "" };
  const store = openObjectStore(address, { getEnv: () => undefined });
  await assert.rejects(store.get("a"), { code: "invalid_argument" });
});
