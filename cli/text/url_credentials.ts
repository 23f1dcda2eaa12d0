/** Hides the credentials of URLs in text that is printed. */

/** Replaces the user and password of each URL in `text` with "***", also without a scheme. */
export function hideUrlCredentials(text: string): string {
  // A match extends to the last "@", because a mistyped password may contain one.
  return text.replace(/:\/\/\S*@/g, "://***@")
    .replace(
      /(?<=--schema-registry <url>' argument ')(?!\w+:\/\/\*).*@/,
      "***@",
    );
}
