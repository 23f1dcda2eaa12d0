import assert from "node:assert/strict";
import { openObjectStore } from "../../net/store/open.ts";
import { checkContract, patternBytes } from "../net/store/contract.ts";
import { KMS_KEY, MINIO, startMinio } from "../support/minio.ts";
import { testWith } from "../support/requirements.ts";

testWith(MINIO, "S3Store works with MinIO", async (context) => {
  await using minio = await startMinio({ region: "eu-west-1" });
  const open = ({ address = {}, env = {}, options = {} }) => {
    const store = openObjectStore(
      { ...minio.address("p"), ...address },
      { getEnv: (name) => ({ ...minio.env, ...env })[name], ...options },
    );
    return Object.assign(store, { [Symbol.dispose]: () => store.close() });
  };

  await checkContract(
    context,
    (name) => open({ address: minio.address(`contract/${name}`) }),
  );

  await context.step("errors name their cause", async () => {
    const clock = {
      wallMs: () => Date.now() - 3_600_000,
      monotonicMs: () => 0,
    };
    const cases = [
      [
        { address: { url: "s3://absent" } },
        "invalid_argument",
        /bucket absent does not exist/,
      ],
      [
        { address: { region: "us-west-2" } },
        "invalid_argument",
        /region eu-west-1, not us-west-2/,
      ],
      [
        { env: { AWS_ACCESS_KEY_ID: "other" } },
        "permission_denied",
        /access key ID is unknown/,
      ],
      [
        { env: { AWS_SECRET_ACCESS_KEY: "other" } },
        "permission_denied",
        /secret access key is wrong/,
      ],
      [
        { env: { AWS_SESSION_TOKEN: "other" } },
        "permission_denied",
        /session token is invalid/,
      ],
      [{ options: { clock } }, "unavailable", /clock is 3\d{3} s behind/],
    ] as const;
    for (const [changes, code, message] of cases) {
      using store = open(changes);
      await assert.rejects(store.put("a", patternBytes(1)), { code, message });
      await assert.rejects(store.get("a"), { code, message });
      await assert.rejects(store.list(""), { code, message });
      await assert.rejects(store.delete("a"), { code, message });
    }
  });

  await context.step("put() requests server-side encryption", async () => {
    using reader = open({});
    for (
      const encryption of [
        { algorithm: "AES256" },
        { algorithm: "aws:kms", kmsKey: KMS_KEY },
      ]
    ) {
      using writer = open({ options: { encryption } });
      await writer.put("secret", patternBytes(100));
      assert.deepEqual(await reader.get("secret"), patternBytes(100));
      const { headers } = await minio.request(
        "HEAD",
        `/${minio.bucket}/p/secret`,
      );
      assert.equal(
        headers.get("x-amz-server-side-encryption"),
        encryption.algorithm,
      );
    }
  });

  await context.step(
    "requests time out while the server is frozen",
    async () => {
      using impatient = open({ options: { stallTimeoutMs: 50 } });
      using patient = open({});
      await minio.freeze();
      const put = patient.put("frozen", patternBytes(10));
      try {
        await assert.rejects(impatient.get("a"), {
          code: "unavailable",
          message: /timed out/,
        });
      } finally {
        minio.thaw();
      }
      await put;
      assert.deepEqual(await patient.get("frozen"), patternBytes(10));
    },
  );

  await context.step(
    "delete() warns once about a versioned bucket",
    async () => {
      const warnings: string[] = [];
      const onWarning = (message: string) => warnings.push(message);
      using store = open({ options: { onWarning } });
      await store.delete("frozen");
      assert.equal(warnings.length, 0);
      const response = await minio.request(
        "PUT",
        `/${minio.bucket}?versioning`,
        "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>",
      );
      assert.equal(await response.text(), "");
      for (const key of ["a", "b"]) {
        await store.put(key, patternBytes(1));
        await store.delete(key);
      }
      assert.equal(warnings.length, 1);
      assert.match(warnings.join(), /is versioned/);
    },
  );
});
