/**
 * Verifies the passwords of logins, in every protocol. A name without a password gets
 * a decoy credential, so its login takes the same steps and fails with the same error.
 */
import type {
  AccessView,
  Password,
} from "../../../core/cluster/access/types.ts";
import { ProglogError } from "../../../core/errors.ts";
import { normalizeName, quoteName } from "../../../core/names.ts";
import {
  findClientKey,
  hmac,
  ITERATIONS_MIN,
  SCRAM_MECHANISMS,
  type ScramMechanism,
  toSalt,
  verifyProof,
} from "../../passwords.ts";
import { TOKEN_PREFIX } from "../../token_hash.ts";
import {
  type LoginAttempt,
  LoginThrottle,
  type LoginThrottleOptions,
  tooManyLoginsError,
} from "./login_throttle.ts";

/** Maximum number of passwords that are queued for hashing. */
const QUEUED_HASHES_MAX = 256;
/** The number of stored credentials from which a decoy takes its iterations. */
const SAMPLE_SIZE = 16;
/** The key of a decoy. It is empty, so no hash equals it. */
const NO_KEY = new Uint8Array(0);

/** The dependencies of a `PasswordVerifier`. */
export interface PasswordVerifierOptions extends LoginThrottleOptions {
  readonly getAccess: () => AccessView;
  /**
   * Returns the secret from which the salts of decoys are derived. Real salts are the
   * same on all nodes and after a restart, so the secret must be too.
   */
  readonly getDecoyKey: () => Uint8Array;
}

/** A stored credential, and the ClientKey of RFC 5802 that proves its password. */
export interface PasswordMatch {
  readonly password: Password;
  readonly clientKey: Uint8Array;
}

/** The password checks of all connections of a node. */
export class PasswordVerifier {
  readonly #options: PasswordVerifierOptions;
  readonly #throttle: LoginThrottle;
  #lastHash: Promise<unknown> = Promise.resolve();
  #queuedHashCount = 0;

  constructor(options: PasswordVerifierOptions) {
    this.#options = options;
    this.#throttle = new LoginThrottle(options);
  }

  /** Returns a user's credential for a mechanism, or else a decoy. */
  find(user: string, mechanism: ScramMechanism): Password {
    const access = this.#options.getAccess();
    const subject = normalizeName(user);
    const seed = hmac(
      mechanism,
      this.#options.getDecoyKey(),
      `SCRAM decoy ${subject}`,
    );
    const sample = Iterator.from(access.scan("password")).take(SAMPLE_SIZE)
      .map(([entry]) => entry).filter((entry) => entry.mechanism === mechanism)
      .toArray();
    const decoy: Password = {
      kind: "password",
      subject,
      mechanism,
      iterations: sample[seed[0]! % sample.length]?.iterations ??
        ITERATIONS_MIN,
      salt: toSalt(seed),
      storedKey: NO_KEY,
      serverKey: NO_KEY,
      createdBy: "",
    };
    return access.find(decoy) ?? decoy;
  }

  /** Verifies a SCRAM proof. Rejects with `unauthenticated`, or like `LoginThrottle`. */
  async checkProof(
    attempt: LoginAttempt,
    password: Password,
    { proof, authMessage }: {
      readonly proof: Uint8Array;
      readonly authMessage: string;
    },
  ): Promise<void> {
    const verify = (): boolean => verifyProof(proof, authMessage, password);
    if (await this.#throttle.run(attempt, verify)) return;
    throw loginError(
      attempt,
      `the user name or the ${password.mechanism} password is wrong`,
    );
  }

  /** Returns the credential that a password matches. Rejects like `checkProof`. */
  async checkText(attempt: LoginAttempt, text: string): Promise<PasswordMatch> {
    let match: PasswordMatch | undefined;
    await this.#throttle.run(attempt, async () => {
      if (this.#options.getAccess().count("password") === 0) return false;
      for (const mechanism of SCRAM_MECHANISMS) {
        const password = this.find(attempt.user, mechanism);
        const clientKey = await this.#hash(text, password);
        if (clientKey === undefined) continue;
        match = { password, clientKey };
        return true;
      }
      return false;
    });
    if (match !== undefined) return match;
    // Some clients also send their token as the user name, and people mistake the fields.
    const isSecret = attempt.user === text ||
      attempt.user.startsWith(TOKEN_PREFIX);
    const user = isSecret ? "" : attempt.user;
    throw loginError(
      { ...attempt, user },
      "the user name or password is wrong, or the token is unknown, expired or revoked",
    );
  }

  /** Hashes one password at a time, because the disk uses the same thread pool. */
  #hash(text: string, password: Password): Promise<Uint8Array | undefined> {
    if (this.#queuedHashCount >= QUEUED_HASHES_MAX) throw tooManyLoginsError();
    this.#queuedHashCount += 1;
    const verify = () => findClientKey(text, password);
    const result = this.#lastHash.then(verify, verify).finally(() =>
      this.#queuedHashCount -= 1
    );
    this.#lastHash = result;
    return result;
  }
}

function loginError({ user }: LoginAttempt, reason: string): ProglogError {
  const name = user === "" ? "" : ` as ${quoteName(user)}`;
  return new ProglogError(
    "unauthenticated",
    `Cannot log in${name}: ${reason}`,
  );
}
