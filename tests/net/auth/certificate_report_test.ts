/** Tests which certificate of a file the reports describe. */
import assert from "node:assert/strict";
import { join } from "node:path";
import { createCertificate } from "../../../certs/x509.ts";
import { describeCertificates } from "../../../net/auth/certificate_report.ts";

const NOW = Date.parse("2026-01-01T00:00:00Z");
const DAY_MS = 86_400_000;

function issue(commonName: string, days: number, issuer?) {
  return createCertificate({
    commonName,
    use: issuer ? { kind: "leaf", server: true, client: true } : { kind: "ca" },
    hosts: [],
    uris: [],
    notBeforeMs: NOW - 100 * DAY_MS,
    notAfterMs: NOW + days * DAY_MS,
  }, issuer);
}

Deno.test("describeCertificates() reports the CA of a bundle that is in use", () => {
  const bundle = [issue("ca", -5), issue("ca", 400), issue("ca", 9)];
  const directory = Deno.makeTempDirSync();
  const write = (name: string, ...issued) => {
    const pem = issued.map(({ certificatePem }) => certificatePem).join("");
    Deno.writeTextFileSync(join(directory, name), pem);
  };
  const getDaysLeft = () => describeCertificates(directory, NOW)[0].daysLeft;
  write("ca.pem", ...bundle);
  assert.equal(getDaysLeft(), 400);
  write("server.pem", issue("server", 5, bundle[2]));
  assert.equal(getDaysLeft(), 9);
  Deno.removeSync(directory, { recursive: true });
});

Deno.test("describeCertificates() marks a certificate whose CA has been replaced", () => {
  const [former, current] = [issue("ca", 400), issue("ca", 400)];
  const directory = Deno.makeTempDirSync();
  const files = {
    "ca.pem": [current],
    "chain.pem": [issue("chain", 90, former), former],
    "new.pem": [issue("new", 90, current), current],
    "old.pem": [issue("old", 90, issue("ca", 400))],
  };
  for (const [name, issued] of Object.entries(files)) {
    const pem = issued.map(({ certificatePem }) => certificatePem).join("");
    Deno.writeTextFileSync(join(directory, name), pem);
  }
  assert.deepEqual(
    describeCertificates(directory, NOW).filter((it) => it.isUntrusted)
      .map(({ file }) => file),
    ["chain.pem", "old.pem"],
  );
  Deno.removeSync(directory, { recursive: true });
});
