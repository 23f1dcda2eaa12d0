/**
 * The entrance of a shared console. A person logs in with a password or token, and the
 * browser keeps the cluster's session in a cookie that scripts cannot read. The console
 * has no credential of its own, and stores nothing.
 *
 *     GET /session      returns {subject}, or fails with `unauthenticated`
 *     POST /session     logs in with {subject, secret}, or renews the session with {}
 *     DELETE /session   logs out
 */
import type { X509Certificate } from "node:crypto";
import type { Clock, Scheduler } from "../../core/env.ts";
import { isProglogError, ProglogError } from "../../core/errors.ts";
import { LOGIN_BYTES_MAX } from "../../core/limits.ts";
import { quoteName } from "../../core/names.ts";
import { getHeader, textRoute } from "../../net/protocol/http/response.ts";
import type { HttpHead, HttpRoute } from "../../net/protocol/http/types.ts";
import type { LogInResponse } from "../../net/rpc/gen/proglog/v1/access_pb.ts";
import { SESSION_PREFIX } from "../../net/token_hash.ts";
import type { ClientPool } from "./client_pool.ts";
import {
  type Entrance,
  type EntranceOptions,
  formatBrowserAddress,
  rejectionRoute,
} from "./entrance.ts";
import {
  findCookie,
  isCrossOriginFetch,
  type JsonResponse,
  jsonRoute,
} from "./http.ts";
import { LoginLimiter } from "./login_limiter.ts";
import {
  findVisitorAddress,
  lacksTls,
  type ProxyChain,
} from "./proxy_headers.ts";
import { SessionClients } from "./session_clients.ts";

/** The settings of a `LoginEntrance`. */
export interface LoginEntranceOptions extends EntranceOptions {
  /** The CA file that verifies the nodes. */
  readonly caFile: string;
  /** The proxies that end TLS, if any. */
  readonly proxies: ProxyChain | undefined;
  /** The certificate that the console presents, unless a proxy ends TLS. */
  readonly certificate: X509Certificate | undefined;
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  /** Called with a line for each login, failed login and logout. */
  readonly onEvent: (line: string) => void;
}

/** Admits the requests of people who have logged in. */
export class LoginEntrance implements Entrance {
  readonly url: string;
  readonly #options: LoginEntranceOptions;
  readonly #sessions: SessionClients;
  readonly #limiter: LoginLimiter;

  constructor(options: LoginEntranceOptions) {
    this.#options = options;
    this.#sessions = new SessionClients(options);
    this.#limiter = new LoginLimiter(options.clock);
    this.url = options.proxies?.url.href ??
      `https://${formatBrowserAddress(options, options.certificate)}/`;
  }

  route(head: HttpHead): HttpRoute | undefined {
    const origin = getHeader(head, "origin");
    const isForeign = origin !== undefined && origin !== this.#getOrigin(head);
    if (isForeign || isCrossOriginFetch(head)) {
      const header = isForeign ? "Origin" : "Sec-Fetch-Site";
      return rejectionRoute(
        `it accepts requests only from pages of ${
          this.#getOrigin(head)
        }, but the header ${header} names another site`,
      );
    }
    if (lacksTls(head)) {
      return rejectionRoute(
        `logins need TLS, but the header X-Forwarded-Proto says "http"; use ${this.url}`,
      );
    }
    if (head.path === "/session") return this.#routeSession(head);
    if (head.path === "/" || this.findSession(head) !== "") return undefined;
    // Without a cookie, do not even read the body.
    return jsonRoute(head, 0, () => Promise.reject(loginRequiredError()));
  }

  /** Returns the session in the cookie. Any other text could bypass the limit on logins. */
  findSession(head: HttpHead): string {
    const text = findCookie(head, this.#getCookieName(head));
    const isSession = text.startsWith(SESSION_PREFIX) &&
      text.length < LOGIN_BYTES_MAX && /^[\w.-]+$/.test(text);
    return isSession ? text : "";
  }

  useClients<T>(
    session: string,
    use: (clients: ClientPool) => Promise<T>,
  ): Promise<T> {
    return this.#sessions.use(session, use);
  }

  close(): Promise<void> {
    return this.#sessions.close();
  }

  #routeSession(head: HttpHead): HttpRoute {
    switch (head.method) {
      case "GET":
        return jsonRoute(head, 0, async () => {
          const { subject } = await this.#renew(head);
          return { json: JSON.stringify({ subject }) };
        });
      case "POST":
        return jsonRoute(head, LOGIN_BYTES_MAX, async (body) => {
          const login = parseLogin(body);
          const { subject, session } = login === undefined
            ? await this.#renew(head)
            : await this.#logIn(head, login);
          return this.#respond(head, { fields: { subject }, session });
        });
      case "DELETE":
        return jsonRoute(head, 0, () => this.#logOut(head));
      default:
        return textRoute(405, "Method not allowed", [
          ["allow", "GET, POST, DELETE"],
        ]);
    }
  }

  async #renew(head: HttpHead): Promise<LogInResponse> {
    const secret = this.#requireSession(head);
    return await this.#sessions.logIn({ subject: "", secret });
  }

  #logIn(head: HttpHead, login: Login): Promise<LogInResponse> {
    const { onEvent, proxies } = this.#options;
    const { host, source } = findVisitorAddress(head, proxies);
    return this.#limiter.run(
      { host, source, name: login.subject },
      async () => {
        try {
          const response = await this.#sessions.logIn(login);
          onEvent(`${quoteName(response.subject)} logged in from ${host}`);
          return response;
        } catch (error) {
          if (!isProglogError(error)) throw error;
          // The name is omitted, because it may be a mistyped secret.
          onEvent(`a login from ${host} failed: ${error.code}`);
          throw error;
        }
      },
    );
  }

  /** Logs out. The browser loses its cookie even if the cluster cannot record that. */
  async #logOut(head: HttpHead): Promise<JsonResponse> {
    let failure: string | undefined;
    try {
      await this.#sessions.logOut(this.#requireSession(head));
    } catch (error) {
      if (!isProglogError(error)) throw error;
      if (error.code !== "unauthenticated") failure = error.message;
    }
    if (failure !== undefined) {
      this.#options.onEvent(`cannot record a logout: ${failure}`);
    }
    return this.#respond(head, { fields: { failure }, session: "" });
  }

  /** Returns a response that sets the cookie, or deletes it if `session` is empty. */
  #respond(
    head: HttpHead,
    { fields, session }: { readonly fields: object; readonly session: string },
  ): JsonResponse {
    const attributes = [
      `${this.#getCookieName(head)}=${session}`,
      `Path=${this.#path}`,
      "Secure; HttpOnly; SameSite=Strict",
      ...session === "" ? ["Max-Age=0"] : [],
    ];
    const cookie = ["set-cookie", attributes.join("; ")] as const;
    return { json: JSON.stringify(fields), headers: [cookie] };
  }

  #requireSession(head: HttpHead): string {
    const session = this.findSession(head);
    if (session === "") throw loginRequiredError();
    return session;
  }

  get #path(): string {
    return this.#options.proxies?.url.pathname ?? "/";
  }

  /** Returns the origin at which the browser sees the console. */
  #getOrigin(head: HttpHead): string {
    return this.#options.proxies?.url.origin ??
      `https://${getHeader(head, ":authority")}`;
  }

  /**
   * Returns the name of the cookie. It has the public port, because browsers share cookies
   * between the ports of a host. The prefix `__Host-` keeps subdomains from setting the
   * cookie, but requires the path "/".
   */
  #getCookieName(head: HttpHead): string {
    const [, port = "443"] = /:(\d+)$/.exec(this.#getOrigin(head)) ?? [];
    return `__${this.#path === "/" ? "Host" : "Secure"}-proglog-${port}`;
  }
}

/** The fields of the login form. */
interface Login {
  readonly subject: string;
  readonly secret: string;
}

/** Returns the login of a request, or undefined for a renewal. */
function parseLogin(body: unknown): Login | undefined {
  const { subject = "", secret } = Object(body) as Record<string, unknown>;
  if (secret === undefined && subject === "") return undefined;
  if (typeof subject === "string" && typeof secret === "string") {
    return { subject: subject.trim(), secret };
  }
  throw new ProglogError(
    "invalid_argument",
    'Cannot log in: "subject" and "secret" must be strings',
  );
}

function loginRequiredError(): ProglogError {
  return new ProglogError("unauthenticated", "Log in first");
}
