// Removes passwords from the URLs in a string. If in doubt, it removes too much.

// Both match to the end of a word, and from the last letter of a scheme. Otherwise a long word takes quadratic time.
const AFTER_SCHEME = /([a-z][\d+.-]*:\/{0,2})([^\s"']*)/gi;
const PARAMETERS = /([a-z][\d+.-]*:\/\/[^\s"'?#]*[?#]?)([^\s"']*)/gi;
/** The text after such an "@" may be the end of a password. */
const AT_IN_PARAMETER = /^[^?]*\?[^=]*=.*@/;

/** Replaces user, password and parameters of each URL in the text with `***`. */
export function redactText(text: string): string {
  return text
    .replace(
      AFTER_SCHEME,
      (_, scheme, rest) =>
        scheme + (AT_IN_PARAMETER.test(rest) ? "***" : rest.replace(/^.*@/, "***@")),
    )
    .replace(PARAMETERS, (url, start, parameters) => (parameters ? `${start}***` : url));
}
