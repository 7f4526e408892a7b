// Overrides take patterns, but `reset` and `block` take one exact key. A key that looks like a pattern gets a warning
// and no error, because callers can choose such a key, and their requests must not fail.

/** Without the key, which may be secret or personal. */
export const EXACT_KEY_WARNING = {
  code: "TIDEGATE_EXACT_KEY",
  message:
    'reset() and block() do not support "*" patterns or IP ranges, so only the key with exactly that name was ' +
    "changed. To reset many keys, include a version number in them and increase it. To block many, use an " +
    "override.",
};

/** An IPv6 network is left out, because it is the usual key of one client. */
export function looksLikePattern(key: string): boolean {
  return /\*|^(\d+\.){3}\d+\/\d+$/.test(key);
}
