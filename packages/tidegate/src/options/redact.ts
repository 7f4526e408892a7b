// Removes passwords from URLs, for error messages.

/**
 * Returns a URL that is safe for messages and logs: `redis://***@host:6379/0`, without user, password and
 * parameters. It hides too much rather than too little, because the URL may be malformed.
 */
export function redactUrl(url: string): string {
  const schemeEnd = url.indexOf(":") + 1;
  const from = schemeEnd + /^\/*/.exec(url.slice(schemeEnd))![0].length;
  const at = url.lastIndexOf("@");
  // The "@" may be in the value of a parameter, such as a password.
  const query = url.indexOf("?", from);
  if (query >= 0 && url.lastIndexOf("=", at) > query) return `${url.slice(0, from)}***`;
  const shown = at < 0 ? url : `${url.slice(0, Math.min(from, at))}***${url.slice(at)}`;
  const parameters = shown.search(/[?#]/);
  const bare = parameters < 0 ? shown : `${shown.slice(0, parameters + 1)}***`;
  // "redis://:password" and "redis://host:password" lack the "@host". So text in place of a port is hidden unless it is
  // a port number.
  return at < 0 ? bare.replace(/([^:[]):(?!\d{1,5}(?:[,/?#]|$)|\/\/)[^,/\][]+/g, "$1:***") : bare;
}

/** Redacts each word of a message that may be a URL. */
export function redactText(text: string): string {
  return text.replace(/[^\s"']+/g, (word) =>
    /^[^:]*:.*@|:\/\//.test(word) ? redactUrl(word) : word,
  );
}
