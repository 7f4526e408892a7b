// Warns of a likely mistake: overrides take patterns such as "vip-*", but `reset` and `block` take one exact key. It is
// only a warning, because an application's callers can choose such a key, and their requests must not fail.

/** The message leaves out the key, which may be secret or personal. */
export const EXACT_KEY_WARNING = {
  code: "TIDEGATE_EXACT_KEY",
  message:
    'reset() and block() do not support "*" patterns or IP ranges, so only the key with exactly that name was ' +
    "changed. To reset many keys, include a version number in them and increase it. To block many, use an " +
    "override.",
};

const WILDCARD = /\*/;
/** Such as "10.0.0.0/8". */
const IPV4_RANGE = /^(\d+\.){3}\d+\/\d+$/;

/** An IPv6 network does not count as a pattern, because it is the usual key of one client. */
export function looksLikePattern(key: string): boolean {
  return WILDCARD.test(key) || IPV4_RANGE.test(key);
}
