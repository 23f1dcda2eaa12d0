/** The login form of a shared console, and the account in its header. */
import type { ComponentChildren } from "preact";
import { useEffect, useState } from "preact/hooks";
import { errorMessage } from "./format.ts";
import {
  getSubject,
  hasLogins,
  logIn,
  logOut,
  resumeSession,
  type SessionResult,
  takeNotice,
} from "./session.ts";
import { html, renderFailure, renderInlineCode } from "./view.ts";

/** The pause before the page asks again while the cluster cannot check the session. */
const RETRY_DELAY_MS = 2_000;

/** Renders its children once the person has logged in, or at once without logins. */
export function WithLogin(
  { children }: { readonly children: ComponentChildren },
) {
  const [result, setResult] = useState<SessionResult>();
  useEffect(() => {
    if (!hasLogins() || result !== undefined && result.kind !== "failed") {
      return;
    }
    const timer = setTimeout(
      async () => setResult(await resumeSession()),
      result === undefined ? 0 : RETRY_DELAY_MS,
    );
    return () => clearTimeout(timer);
  }, [result]);
  if (!hasLogins() || result?.kind === "valid") return children;
  if (result === undefined && location.protocol === "https:") return null;
  const outage = result?.kind === "failed" ? result.message : "";
  return html`
    <main class="login">
      <h1>proglog</h1>
      ${location.protocol === "https:"
        ? html`<${LoginForm} outage=${outage} />`
        : renderFailure(
          "Logins need TLS. Open the https address of this console.",
        )}
    </main>
  `;
}

/** Renders the form. `outage` is the reason why an existing session cannot be checked. */
function LoginForm({ outage }: { readonly outage: string }) {
  const [notice] = useState(takeNotice);
  const [failure, setFailure] = useState("");
  const [isWaiting, setWaiting] = useState(false);
  const handleSubmit = async (event: SubmitEvent) => {
    event.preventDefault();
    const fields = new FormData(event.target as HTMLFormElement);
    setFailure("");
    setWaiting(true);
    const message = await logIn({
      subject: `${fields.get("subject")}`,
      secret: `${fields.get("secret")}`,
    });
    if (message === undefined) return;
    setFailure(message);
    setWaiting(false);
  };
  const error = failure || outage;
  return html`
    <form class="card" method="post" onSubmit=${handleSubmit}>
      <h2>Log in</h2>
      ${notice !== "" && error === "" &&
        html`<p class="notice info" role="status">${notice}</p>`}
      <label class="field">User <input name="subject" autofocus
        autocomplete="username" autocapitalize="none" spellcheck="false" /></label>
      <label class="field">Password or token <input name="secret" type="password"
        required autocomplete="current-password" /></label>
      ${error !== "" &&
        html`<p class="notice bad" role="alert">${renderInlineCode(error)}</p>`}
      <button class="main" disabled=${isWaiting}>Log in</button>
      <p class="quiet">A token needs no user name. An administrator creates users
        under “Access”, or with <code>proglog users create</code>.</p>
    </form>
  `;
}

/** Renders the name of the user and the button that logs out, or nothing without logins. */
export function Account() {
  const [isWaiting, setWaiting] = useState(false);
  const subject = getSubject();
  if (subject === undefined) return null;
  const handleClick = async () => {
    setWaiting(true);
    try {
      await logOut();
    } catch (error) {
      setWaiting(false);
      alert(
        `Cannot log out, so you are still logged in: ${errorMessage(error)}`,
      );
    }
  };
  return html`
    <p class="account"><span title=${subject}>${subject}</span>
      <button disabled=${isWaiting} onClick=${handleClick}>Log out</button></p>
  `;
}
