/** Tests gossip encryption, key rotation and the key files. */
import assert from "node:assert/strict";
import { Keyring, openKeyring } from "../../../net/gossip/keyring.ts";
import {
  openSealedPacket,
  openSealedStream,
  sealPacket,
  sealStream,
} from "../../../core/swim/wire/seal.ts";

const ONE = key(1, 32);
const TWO = key(2, 16);
const MESSAGE = new TextEncoder().encode("a message");
const LABEL = new TextEncoder().encode("label");
const NONE = new Uint8Array(0);

function key(fill: number, length: number): string {
  return new Uint8Array(length).fill(fill).toBase64();
}

Deno.test("openSealedPacket() decrypts only with the same key and label", () => {
  const cipher = new Keyring([ONE]);
  const sealed = sealPacket(MESSAGE, { cipher, label: LABEL });
  assert.equal(sealed.length, MESSAGE.length + 29);
  assert.deepEqual(openSealedPacket(sealed, { cipher, label: LABEL }), MESSAGE);
  assert.equal(openSealedPacket(sealed, { cipher, label: NONE }), undefined);
  const other = new Keyring([TWO]);
  assert.equal(
    openSealedPacket(sealed, { cipher: other, label: LABEL }),
    undefined,
  );
});

Deno.test("openSealedPacket() rejects a modified or truncated packet", () => {
  const cipher = new Keyring([ONE]);
  const sealed = sealPacket(MESSAGE, { cipher, label: NONE });
  for (let i = 0; i < sealed.length; i++) {
    const changed = sealed.slice();
    changed[i]! ^= 0x80;
    const truncated = sealed.subarray(0, i);
    const options = { cipher, label: NONE };
    assert.equal(openSealedPacket(changed, options), undefined, `byte ${i}`);
    assert.equal(
      openSealedPacket(truncated, options),
      undefined,
      `length ${i}`,
    );
  }
});

Deno.test("openSealedStream() waits for the complete message and rejects an oversized one", () => {
  const options = { cipher: new Keyring([ONE]), label: NONE };
  const sealed = sealStream(MESSAGE, options);
  assert.equal(
    openSealedStream(sealed.subarray(0, sealed.length - 1), options).kind,
    "incomplete",
  );
  assert.deepEqual(openSealedStream(sealed, options), {
    kind: "opened",
    message: MESSAGE,
  });
  const huge = Uint8Array.fromHex("0affffffff");
  assert.equal(openSealedStream(huge, options).kind, "rejected");
});

Deno.test("keyrings can communicate throughout a key rotation", async () => {
  const [left, right] = [new Keyring([ONE]), new Keyring([ONE])];
  const canDecrypt = (from: Keyring, by: Keyring) =>
    openSealedPacket(sealPacket(MESSAGE, { cipher: from, label: NONE }), {
      cipher: by,
      label: NONE,
    }) !== undefined;
  await left.add(TWO);
  await right.add(TWO);
  await left.use(TWO);
  assert.ok(canDecrypt(left, right) && canDecrypt(right, left));
  await right.use(TWO);
  await left.remove(ONE);
  assert.ok(canDecrypt(left, right) && canDecrypt(right, left));
  await right.remove(ONE);
  assert.deepEqual(left.list(), [TWO]);
  assert.ok(!canDecrypt(new Keyring([ONE]), left));
});

Deno.test("Keyring rejects removing the primary key, unknown or invalid keys, and an empty key list", async () => {
  const ring = new Keyring([ONE]);
  await assert.rejects(ring.remove(ONE), { code: "invalid_argument" });
  await assert.rejects(ring.use(TWO), { code: "not_found" });
  await assert.rejects(ring.add("c2hvcnQ="), { code: "invalid_argument" });
  assert.throws(() => new Keyring([]), { code: "invalid_argument" });
});

Deno.test("openKeyring() starts from the key file, then prefers the keyring file that it saves", async () => {
  const directory = await Deno.makeTempDir();
  try {
    const keyFile = `${directory}/gossip.key`;
    const keyringFile = `${directory}/keyring.json`;
    const open = () => openKeyring({ keyFile, keyringFile });
    assert.throws(open, { code: "not_found" });
    await Deno.writeTextFile(keyFile, `${ONE}\n`);
    const { keyring } = open();
    assert.deepEqual(keyring.list(), [ONE]);
    await keyring.add(TWO);
    await keyring.use(TWO);
    const stored = await Deno.readTextFile(keyringFile);
    assert.deepEqual(JSON.parse(stored), [TWO, ONE]);
    assert.equal((await Deno.stat(keyringFile)).mode! & 0o777, 0o600);
    const again = open();
    assert.deepEqual(again.keyring.list(), [TWO, ONE]);
    assert.equal(again.isKeyFileIgnored, false);
    await Deno.writeTextFile(keyFile, key(3, 32));
    assert.equal(open().isKeyFileIgnored, true);
    await Deno.remove(keyFile);
    assert.equal(open().isKeyFileIgnored, false);
    await Deno.writeTextFile(keyringFile, "{");
    assert.throws(open, { code: "corrupt" });
  } finally {
    await Deno.remove(directory, { recursive: true });
  }
});

Deno.test("openKeyring() accepts common variations of the key file and rejects malformed ones", async () => {
  const directory = await Deno.makeTempDir();
  try {
    const keyFile = `${directory}/gossip.key`;
    const keyringFile = `${directory}/keyring.json`;
    const open = () => openKeyring({ keyFile, keyringFile }).keyring.list();
    const rows: Record<string, string[]> = {
      [`\ufeff${ONE}\r\n`]: [ONE],
      [`# of the cluster\n"${ONE}" \n`]: [ONE],
      [JSON.stringify([TWO, ONE])]: [TWO, ONE],
      [`${TWO}\n${ONE}\n`]: [TWO, ONE],
    };
    for (const [text, keys] of Object.entries(rows)) {
      await Deno.writeTextFile(keyFile, text);
      assert.deepEqual(open(), keys, text);
    }
    for (const text of ["", `key: ${ONE}`, '["a"', '[{"key": 1}]']) {
      await Deno.writeTextFile(keyFile, text);
      assert.throws(open, { code: "corrupt" }, text);
    }
    const utf16 = [...`\ufeff${ONE}`].flatMap((character) => {
      const unit = character.charCodeAt(0);
      return [unit & 0xff, unit >> 8];
    });
    await Deno.writeFile(keyFile, Uint8Array.from(utf16));
    assert.throws(open, (error) => error.details.line === 1);
  } finally {
    await Deno.remove(directory, { recursive: true });
  }
});
