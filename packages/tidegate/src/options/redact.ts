// Removes passwords from URLs, for error messages.

/** A word with "://", or with a colon before an "@", as in "user:password@host". */
const MAY_BE_URL = /^[^:]*:.*@|:\/\//;

/** A single colon with the text after it, unless that is a port number or the "//" of the scheme. */
const FALSE_PORT = /([^:[]):(?!\d{1,5}(?:[,/?#]|$)|\/\/)[^,/\][]+/g;

/** A "password=" outside the query of a URL, or the option of redis-cli for a password, with all that follows it. */
const NAMED_PASSWORD = /((?<![?&])password=|\s-a\s|\s--pass\s).*/is;

/**
 * Returns a URL that is safe for messages and logs: `redis://***@host:6379/0`, without user, password and
 * parameters. It hides too much rather than too little, because the URL may be malformed.
 */
export function redactUrl(text: string): string {
  const url = hideNamedPassword(text);
  const schemeEnd = url.indexOf(":") + 1;
  const slashes = url.slice(schemeEnd).search(/[^/]|$/);
  const userStart = schemeEnd + slashes;

  const userEnd = url.lastIndexOf("@");
  if (userEnd < 0) return hideFalsePorts(hideParameters(url));

  // The "@" may be in the value of a parameter, such as a password. Then the text after it is secret too.
  const queryStart = url.indexOf("?", userStart);
  const mayBeInParameter = queryStart >= 0 && url.lastIndexOf("=", userEnd) > queryStart;
  if (mayBeInParameter) return `${url.slice(0, userStart)}***`;

  // In "password@host:6379", the first colon belongs to the port, and there is no scheme to keep.
  const scheme = userStart <= userEnd ? url.slice(0, userStart) : "";
  return hideParameters(`${scheme}***${url.slice(userEnd)}`);
}

/** Redacts each word of a message that may be a URL. */
export function redactText(text: string): string {
  return text.replace(/[^\s"']+/g, (word) => (MAY_BE_URL.test(word) ? redactUrl(word) : word));
}

/** Hides the rest of a connection string that is no URL, such as Azure's "host:6380,password=…,ssl=True". */
export function hideNamedPassword(text: string): string {
  return text.replace(NAMED_PASSWORD, "$1***");
}

function hideParameters(url: string): string {
  const start = url.search(/[?#]/);
  return start < 0 ? url : `${url.slice(0, start + 1)}***`;
}

/** If the "@host" was forgotten, as in "redis://user:password", the password stands in the place of a port. */
function hideFalsePorts(url: string): string {
  return url.replace(FALSE_PORT, "$1:***");
}
