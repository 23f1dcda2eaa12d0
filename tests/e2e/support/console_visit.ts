/** Builds shell scripts that use a console with curl, as its page does. */

/** The login of the administrator that the deployment files tell users to create. */
export const ADMIN = { subject: "admin", secret: "correct horse battery" };

const CURL =
  "curl -sS --fail-with-body --noproxy '*' --max-time 30 -H 'content-type: application/json'";

/** The way to a console. */
export interface Visit {
  /** The console's URL, without a trailing slash. */
  readonly url: string;
  /** Further arguments of curl, such as the CA. */
  readonly flags?: string;
  /** The origin of the page. Defaults to `url`. */
  readonly origin?: string;
  /** The person who logs in first. */
  readonly login?: typeof ADMIN;
}

/** Returns a script that calls a method, such as "Topics/List", and prints the response. */
export function createCallScript(
  { url, flags = "", origin = url, login }: Visit,
  method: string,
  request: Record<string, unknown> = {},
): string {
  const curl = `${CURL} -H 'origin: ${origin}' ${flags}`;
  const call = `-d '${JSON.stringify(request)}' ${url}/proglog.v1.${method}`;
  if (login === undefined) return `${curl} ${call}`;
  return `set -e
    response=$(${curl} -i -d '${JSON.stringify(login)}' ${url}/session) ||
      { echo "$response"; exit 1; }
    cookie=$(echo "$response" | sed -n 's/^set-cookie: \\([^;]*\\).*/\\1/Ip')
    ${curl} -H "cookie: $cookie" ${call}`;
}

/** Returns a script that runs the `proglog users create` of some instructions for ADMIN. */
export function createAdminScript(instructions: string): string {
  const text = instructions.replaceAll(/\\\n#?/g, "");
  const [command] = /proglog users create admin .*/.exec(text)!;
  return `echo '${ADMIN.secret}' | ${command}`;
}
